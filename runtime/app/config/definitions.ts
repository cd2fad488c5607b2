/**
 * Turns each pipeline from `definePipeline` into an ordinary entry of `pipelines`, and declares its topics. An entry with its name gives
 * it settings. A stored configuration has the result, and gets it again from the current code. What is malformed stays as it is.
 */

import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { isRecord } from '../../../core/events/envelope/envelope.ts';
import { definedSteps, mergedTopicOf, type PipelineOutline } from '../../../core/events/plan/outline.ts';
import type { Plugin } from '../../../core/hooks/define.ts';
import { ConfigError, type ConfigProblem, messageOf } from '../../../core/kit/errors.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { isPlugin } from '../../pipelines/base/plugins/is-plugin.ts';
import { withoutKeepHandler } from './old-keep-settings.ts';
import { type Environment, fillVariables } from './variables.ts';

export interface Definition {
  readonly name: string;
  /** The plugin, or the path of its module. */
  readonly use: string | Plugin;
  readonly outline: PipelineOutline;
}

type Entry = Readonly<Record<string, unknown>>;

/** @throws ConfigError for a setting that the definition makes itself */
export function withDefinitions(content: unknown, definitions: readonly Definition[], origin = 'the program'): unknown {
  const { pipelines = [], topics = {} } = propertiesOf(content);
  if (definitions.length === 0 || !isRecord(content) || !Array.isArray(pipelines) || !isRecord(topics)) return content;
  const [entries, declared] = [[...pipelines], { ...topics }];
  for (const definition of definitions) {
    const { name, outline } = definition;
    const found = entries.findIndex((entry, at) => propertiesOf(entry).name === name && entry === pipelines[at]);
    const at = found < 0 ? entries.length : found;
    const settings = settingsIn(propertiesOf(entries[at]));
    const taken = ['topic', 'operators', 'to', 'handler', ...(outline.isMerged ? ['generator'] : [])];
    const problems = taken.flatMap((key) => {
      const expected = `nothing, because the definition of ${name} sets that. Its settings for failures belong in handling`;
      return settings[key] === undefined ? [] : { origin, key: `pipelines[${at}].${key}`, expected, found: null };
    });
    if (problems.length > 0) throw new ConfigError(problems);
    entries[at] = entryOf(definition, settings);
    for (const topic of [...outline.inputs, ...outline.outputs]) declared[topic] ??= {};
    const merged = mergedTopicOf(name);
    if (outline.isMerged) declared[merged] = { ...propertiesOf(declared[merged]), partitions: 1 };
  }
  return { ...content, pipelines: entries, topics: declared };
}

function entryOf({ name, use, outline }: Definition, settings: Entry): Entry {
  const { inputs, isMerged, steps } = outline;
  return {
    ...settings,
    name,
    topic: isMerged ? mergedTopicOf(name) : inputs[0],
    ...(isMerged && { generator: { use } }),
    operators: [{ use, options: { pipelineSteps: steps } }],
  };
}

/** Undoes `entryOf`. */
function settingsIn(entry: Entry): Entry {
  if (definedSteps(entry) === null) return entry;
  const { topic, operators: _, generator, ...settings } = withoutKeepHandler(entry);
  const isOwnGenerator = topic === mergedTopicOf(String(entry.name));
  return {
    ...(generator !== undefined && !isOwnGenerator && { generator }),
    ...settings,
  };
}

const LOADABLE = 'an entry, or the path of a module whose default export is from definePipeline';

/** Whether the problem is that a listed definition did not load. */
export function isUnloadedDefinition({ expected }: ConfigProblem): boolean {
  return expected === LOADABLE;
}

interface Place {
  readonly origin: string;
  readonly directory: string;
  readonly env: Environment;
  readonly problems: ConfigProblem[];
}

/** For the definitions that `pipelines` lists, by their path or as objects. It imports their modules. */
export async function withListedDefinitions(content: unknown, place: Place): Promise<unknown> {
  const { origin, problems } = place;
  const { pipelines } = propertiesOf(content);
  if (!Array.isArray(pipelines) || pipelines.every((entry) => useIn(entry) === null)) return content;
  const definitions: Definition[] = [];
  for (const [at, entry] of pipelines.entries()) {
    const use = useIn(entry);
    try {
      if (use !== null) definitions.push(await definitionOf(use, place));
    } catch (error) {
      problems.push({ origin, key: `pipelines[${at}]`, expected: LOADABLE, found: `${use} (${messageOf(error)})` });
    }
  }
  const hasSettings = (name: string) =>
    pipelines.some((entry) => !isListed(entry) && propertiesOf(entry).name === name);
  const names = new Map(definitions.map(({ use, name }) => [use, name]));
  // Each takes its place in the list, unless an entry has its settings.
  const entries = pipelines.flatMap((entry) => {
    const name = names.get(entry);
    if (!isListed(entry)) return [entry];
    return name === undefined || hasSettings(name) ? [] : [{ name }];
  });
  return withDefinitions({ ...propertiesOf(content), pipelines: entries }, definitions, origin);
}

function isListed(entry: unknown): entry is string | Plugin {
  return typeof entry === 'string'
    ? /^(\.{0,2}[/\\]|file:|\w:[/\\])/.test(entry)
    : isPlugin(entry) && 'outline' in entry;
}

/** Null for an ordinary entry, and for one of an app's `handlers`. */
function useIn(entry: unknown): string | Plugin | null {
  if (isListed(entry)) return entry;
  const { operators } = propertiesOf(entry);
  const { use } = propertiesOf(definedSteps(entry) !== null && Array.isArray(operators) ? operators[0] : null);
  return typeof use === 'string' && isListed(use) ? use : null;
}

async function definitionOf(use: string | Plugin, place: Place): Promise<Definition> {
  const plugin = typeof use === 'string' ? await importDefinition(use, place) : use;
  if (isPlugin(plugin) && plugin.outline !== undefined) return { name: plugin.name, use, outline: plugin.outline };
  const entry = isPlugin(plugin) && typeof use === 'string' && `{ "name": …, "topic": …, "handler": "${use}" }`;
  const advice = entry ? `. List a job, a workflow or a handler as ${entry}` : '';
  throw new TypeError(`its default export is something else${advice}`);
}

/** The entry keeps the path as it is written, so that the value of a variable is not stored. */
async function importDefinition(written: string, { directory, env }: Place): Promise<unknown> {
  const { content, problems } = fillVariables(written, env);
  if (problems[0] !== undefined) throw new Error(`expected ${problems[0].expected}, found ${problems[0].found}`);
  const path = String(content);
  const { importCode, readCode, setRole } = await import('../../pipelines/base/plugins/plugin-code.ts');
  const url = path.startsWith('file:') ? path : pathToFileURL(resolve(directory, path)).href;
  setRole(url, 'entry');
  return await importCode(readCode(url));
}
