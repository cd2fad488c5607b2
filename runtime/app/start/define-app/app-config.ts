/**
 * The configuration of an app: the rc file, with a pipeline for each handler, and with an app's defaults where nothing is set.
 */

import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { isRecord } from '../../../../core/events/envelope/envelope.ts';
import type { PipelineOutline } from '../../../../core/events/plan/outline.ts';
import type { Plugin } from '../../../../core/hooks/define.ts';
import type { StepKind } from '../../../../core/hooks/plugin-hooks.ts';
import { sectionOfTables, type TableDefinition } from '../../../../core/hooks/table-definition.ts';
import { PluginError } from '../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { replicasIn } from '../../../ensemble/replicas.ts';
import { createLog } from '../../../kit/logger.ts';
import { reportingImport } from '../../../kit/plugin-phases.ts';
import { hasHandlerFile, isPlugin } from '../../../pipelines/base/plugins/is-plugin.ts';
import { importCode, readCode, setRole } from '../../../pipelines/base/plugins/plugin-code.ts';
import { type Definition, withDefinitions } from '../../config/definitions.ts';
import { type Adjust, inspectConfig, type LoadedConfig, type LoadOptions } from '../../config/load.ts';
import { isOfApp, listedHandlers, listedPlugins, listFolderOf } from '../../data/directory/handler-list.ts';

const IDLE_MS = 10_000;
/** Fewer wake-ups in an idle process. */
const HEARTBEAT = { heartbeatMs: 1000, heartbeatTimeoutMs: 10_000 };
/**
 * A placeholder `file` for a handler that only the rc file names. The real definition may have a `file`, so a `threads` setting must
 * not be reported as a mistake.
 */
const UNKNOWN_FILE = 'file:///';
const ALL_KINDS = ['generator', 'operator', 'handler'] as const;

export interface AppHandler {
  readonly name: string;
  readonly topic: string;
  readonly use: string | Plugin;
  /** Set if it is from `definePipeline`. */
  readonly outline?: PipelineOutline | undefined;
}

/** What a program adds to its configuration. */
export interface AppParts {
  readonly handlers: readonly AppHandler[];
  readonly plugins: readonly (readonly [plugin: Plugin, options?: unknown])[];
  readonly tables?: readonly TableDefinition[] | undefined;
}

/** @param given  the option `plugins` @throws TypeError */
export function readPlugins(given: unknown = []): AppParts['plugins'] {
  if (!Array.isArray(given)) throw new TypeError('defineApp: expected a list as plugins');
  return given.map((entry: unknown, index) => {
    const [plugin, options]: readonly unknown[] = Array.isArray(entry) ? entry : [entry];
    if (isPlugin(plugin)) return [plugin, options];
    const expected = 'what definePlugin or defineGenerator returns (paths and packages belong in the rc file)';
    throw new TypeError(`defineApp: plugins[${index}]: expected ${expected}, found ${typeof plugin}`);
  });
}

/** A file is imported for its name and topic. @throws PluginError */
export async function readHandler(
  given: Plugin | string | URL,
  directory: string,
  log = createLog('runtime'),
): Promise<AppHandler> {
  if (isPlugin(given))
    return { name: given.name, topic: given.readsTopic ?? given.name, use: given, outline: given.outline };
  const path = String(given);
  const url = path.startsWith('file:') ? path : pathToFileURL(resolve(directory, path)).href;
  setRole(url, 'entry');
  try {
    const exported = await reportingImport(path, importCode(readCode(url)), (text) => log('warn', text));
    const plugin: unknown = typeof exported === 'function' ? exported(undefined) : exported;
    if (!isPlugin(plugin)) throw new TypeError('expected a default export from defineHandler or defineWorkflow');
    return { ...(await readHandler(plugin, directory)), use: url };
  } catch (cause) {
    throw new PluginError(path, 'load', cause);
  }
}

/**
 * What is malformed stays as it is, for the usual checks.
 * @param plain  the configuration without the app
 */
export function adjustFor({ handlers, plugins, tables = [] }: AppParts, plain: LoadedConfig): Adjust {
  const defaults = ensembleDefaults(plain);
  return (content) => {
    const { propagator = 'log', ensemble = {}, pipelines = [], ...others } = propertiesOf(content);
    if (!isRecord(content) || !isRecord(ensemble) || !Array.isArray(pipelines)) return content;
    // A process without handlers may share its rc file with the worker.
    const isProducer = handlers.length === 0 && pipelines.every(isOnlyOptions);
    const own = pipelines.filter((entry) => !isOfOtherPool(entry, handlers, plain));
    const adjusted = {
      ...others,
      propagator,
      ensemble: { ...ensemble, ...missingIn(ensemble, defaults) },
      pipelines: isProducer ? [] : withHandlers(own, handlers).map(withIdleThreads),
      ...(tables.length > 0 && { tables: { ...propertiesOf(others.tables), ...sectionOfTables(tables, 'defineApp') } }),
      ...(plugins.length > 0 && { plugins: withPlugins(others.plugins ?? [], plugins) }),
    };
    return withDefinitions(adjusted, definitionsAmong(handlers), plain.file ?? undefined);
  };
}

/** On an external ensemble, pools with different handlers may share their rc file. */
function isOfOtherPool(entry: unknown, handlers: readonly AppHandler[], { config }: LoadedConfig): boolean {
  const { name } = propertiesOf(entry);
  return config.ensemble.connect !== null && isOnlyOptions(entry) && !handlers.some((one) => one.name === name);
}

/** A misspelled name looks like another pool's, so a worker says which entries it leaves out. */
export function otherPoolWarnings(content: unknown, handlers: readonly AppHandler[], plain: LoadedConfig): string[] {
  const entries = [propertiesOf(content).pipelines].flat().filter((entry) => isOfOtherPool(entry, handlers, plain));
  if (handlers.length === 0 || entries.length === 0) return [];
  const names = entries.map((entry) => propertiesOf(entry).name).join(', ');
  return [`pipelines: the settings of ${names} have no effect in this process, which has no such handler`];
}

/** Whether the entry is incomplete without the handler of its name. */
function isOnlyOptions(entry: unknown): boolean {
  const { name, topic, handler } = propertiesOf(entry);
  if (typeof name !== 'string') return false;
  return handler === undefined
    ? topic === undefined
    : isRecord(handler) && !isPlugin(handler) && handler.use === undefined;
}

function missingIn(given: Readonly<Record<string, unknown>>, defaults: object): object {
  return Object.fromEntries(Object.entries(defaults).filter(([key]) => given[key] === undefined));
}

function ensembleDefaults({ config: { ensemble }, origins }: LoadedConfig): object {
  if (ensemble.connect !== null) return {};
  const isSet = (key: string): boolean => origins[`ensemble.${key}`] !== 'default';
  const stored = ensemble.inMemory ? 0 : replicasIn(ensemble.dataDir).length;
  return {
    clientPort: null,
    ...(isSet('servers') ? {} : { replicas: Math.max(1, stored) }),
    ...(Object.keys(HEARTBEAT).some(isSet) ? {} : HEARTBEAT),
  };
}

export function definitionsAmong(handlers: readonly AppHandler[]): readonly Definition[] {
  return handlers.flatMap(({ name, use, outline }) => (outline === undefined ? [] : { name, use, outline }));
}

/** An entry with a handler's name gives that pipeline its options. Entries keep their index, which error messages name. */
export function withHandlers(entries: readonly unknown[], handlers: readonly AppHandler[]): readonly unknown[] {
  const all = [...entries];
  for (const { name, topic: own, use, outline } of handlers) {
    if (outline !== undefined) continue;
    const at = entries.findIndex((entry, index) => propertiesOf(entry).name === name && all[index] === entry);
    const { topic = own, handler, ...others } = propertiesOf(entries[at]);
    const settings = isRecord(handler) && !isPlugin(handler) ? handler : {};
    all[at < 0 ? all.length : at] = { ...others, name, topic, handler: { ...settings, use } };
  }
  return all;
}

/**
 * Adds the app's plugins to the rc file's `plugins`. If an entry there has a plugin's name, the plugin takes that entry's position and
 * options. A stored configuration has such entries too.
 */
function withPlugins(entries: unknown, plugins: AppParts['plugins']): unknown {
  if (!Array.isArray(entries)) return entries;
  const all: unknown[] = [...entries];
  for (const [plugin, own] of plugins) {
    const at = entries.findIndex((entry) => [entry].flat()[0] === plugin.name);
    const [, options = own]: readonly unknown[] = Array.isArray(entries[at]) ? entries[at] : [];
    all[at < 0 ? all.length : at] = options === undefined ? plugin : [plugin, options];
  }
  return all;
}

function withIdleThreads(entry: unknown): unknown {
  const pipeline = propertiesOf(entry);
  const handler = propertiesOf(typeof pipeline.handler === 'string' ? { use: pipeline.handler } : pipeline.handler);
  const isTuned = [handler.threads, handler.memoryMiB, handler.idleMs].some((value) => value !== undefined);
  const hasThreads = typeof handler.use === 'string' || (isPlugin(handler.use) && hasHandlerFile(handler.use));
  return hasThreads && !isTuned ? { ...pipeline, handler: { ...handler, idleMs: IDLE_MS } } : entry;
}

export interface CommandOptions extends LoadOptions {
  /** The handlers that only the file names, because the app has not started here. It may have others. */
  readonly assumed: readonly string[];
  /** The names of the handlers and plugins whose code only the app has. */
  readonly standIns: readonly string[];
}

/** How a command loads its configuration: as the app does, if it belongs to one. @throws ConfigError for an unreadable file */
export async function commandOptions(file: LoadOptions['file']): Promise<CommandOptions> {
  const options = { file, env: process.env, cwd: process.cwd(), assumed: [], standIns: [] };
  let content: unknown;
  const { loaded } = await inspectConfig({ ...options, adjust: (found) => (content = found) });
  const folder = listFolderOf(loaded.config.ensemble);
  if (isOfApp(folder)) {
    const handlers = listedHandlers(folder).map(({ name, topic, file, handlerFile, outline }) => ({
      name,
      topic,
      use: file ?? standIn(name, handlerFile, outline === null ? ['handler'] : ALL_KINDS),
      outline: outline ?? undefined,
    }));
    const plugins = listedPlugins(folder).map((name) => [standIn(name, null, ALL_KINDS)] as const);
    const standIns = [...handlers.map(({ use }) => use), ...plugins.flat()].filter(isPlugin).map(({ name }) => name);
    return { ...options, standIns, adjust: adjustFor({ handlers, plugins }, loaded) };
  }
  const handlers = handlersNamedIn(content);
  const assumed = handlers.map(({ name }) => name);
  return assumed.length === 0
    ? options
    : { ...options, assumed, standIns: assumed, adjust: adjustFor({ handlers, plugins: [] }, loaded) };
}

/** The entries that have settings or a schedule, and no handler. Only an app can complete one that has no topic either. */
function handlersNamedIn(content: unknown): readonly AppHandler[] {
  const { pipelines } = propertiesOf(content);
  const open = (Array.isArray(pipelines) ? pipelines.map(propertiesOf) : []).filter(isOnlyOptions);
  if (open.every(({ topic }) => topic !== undefined)) return [];
  return open.flatMap(({ name, handler, handling }): AppHandler | [] => {
    // Only a definition's entry has `handling` and no operators.
    if (typeof name === 'string' && handling !== undefined) {
      const outline = { inputs: [name], outputs: [], isMerged: false, keeps: false, steps: [] };
      return { name, topic: name, use: standIn(name, null, ALL_KINDS), outline };
    }
    const file = propertiesOf(handler).threads === undefined ? null : UNKNOWN_FILE;
    return typeof name === 'string' ? { name, topic: name, use: standIn(name, file) } : [];
  });
}

/** For a handler or a plugin that only the program has. It accepts all options, and commands never create it. */
function standIn(name: string, handlerFile: string | null, kinds: readonly StepKind[] = ['handler']): Plugin {
  const options = {
    '~standard': { version: 1, vendor: 'threadkeeper', validate: (value: unknown) => ({ value }) },
  } as const;
  const create = (): never => {
    throw new Error(`${name} runs only in its app`);
  };
  const apply: Plugin['apply'] = ({ hooks }) => {
    for (const kind of kinds) hooks[kind].for(name).tap(() => ({ options, create }));
  };
  return handlerFile === null ? { name, apply } : { name, apply, handlerFile };
}
