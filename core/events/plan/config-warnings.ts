/**
 * Warns of valid configurations that are probably unintended: topics that nothing reads, operators without a
 * destination, events that circulate for ever, dead letters that return to their own pipeline, unknown topics, ports that are
 * used twice, state by a field that the topic is not partitioned by.
 *
 * In: the pipelines. Out: warnings, by code and pipeline, each with the setting and what to do. What custom handlers emit and
 * programs publish is unknown here, and the messages say so. If the configuration alone proves a mistake, it is sure, and a start refuses it.
 */

import { BUILT_IN_FLOWS } from './built-in-flows.ts';
import {
  type FlowShape,
  fieldOf,
  flowOf,
  inputsOf,
  isReader,
  outputsOf,
  type PipelineShape,
  type StepShape,
  sideOutputsOf,
  topicsOf,
} from './config-shape.ts';
import { type IdWarning, idWarnings } from './id-warnings.ts';
import { type OrderWarning, orderWarnings } from './order-warnings.ts';
import { definedSteps } from './outline.ts';
import { resultWarnings } from './window-results.ts';

type WarningCode =
  | 'unread-topic'
  | 'unknown-topic'
  | 'no-output'
  | 'endless-circle'
  | 'dead-letter-circle'
  | 'not-partitioned'
  | 'filtered-table'
  | OrderWarning['code']
  | IdWarning['code']
  | 'taken-port';

interface ConfigWarning {
  readonly code: WarningCode;
  /** The setting's full key. */
  readonly key: string;
  readonly message: string;
  /** No events and no code of the user can make it right. */
  readonly isSure?: boolean;
}

export function flowWarnings(
  pipelines: readonly PipelineShape[],
  declared: FlowShape['topics'] = {},
): readonly ConfigWarning[] {
  const topics = topicsOf({ pipelines, topics: declared });
  return [
    ...unread(pipelines, topics),
    ...unknown(pipelines, topics),
    ...withoutOutput(pipelines),
    ...circles(pipelines, 'endless-circle'),
    ...circles(pipelines, 'dead-letter-circle'),
    ...pipelines.flatMap((pipeline) => notPartitioned(pipeline, pipelines)),
    ...orderWarnings(pipelines),
    ...resultWarnings(pipelines),
    ...idWarnings({ pipelines, topics: declared }),
    ...filteredTables(pipelines, topics),
  ];
}

function filteredTables(pipelines: readonly PipelineShape[], topics: ReadonlyMap<string, StepShape>): ConfigWarning[] {
  return pipelines.flatMap(({ name, operators }, index) =>
    operators
      .flatMap((step) => flowOf(step).undecidedFilters ?? [])
      .filter(({ topic }) => isCompacted(topics.get(topic)?.options))
      .map(({ refusal }) => ({
        code: 'filtered-table' as const,
        key: `pipelines[${index}]`,
        message: `pipeline ${name} ${refusal}`,
        isSure: true,
      })),
  );
}

/** By the options of `log`, or of `kafka`. */
function isCompacted(options: unknown): boolean {
  const policy = fieldOf(options, 'cleanup') ?? fieldOf(fieldOf(options, 'settings'), 'cleanup.policy');
  return /compact|both/.test(String(policy));
}

/**
 * Each partition has its own state, so events that must meet need the same key. Warns only where the configuration shows that they
 * may not have it; the operators themselves warn when they see it happen.
 */
function notPartitioned(pipeline: PipelineShape, pipelines: readonly PipelineShape[]): readonly ConfigWarning[] {
  const { topic, operators, propagator } = pipeline;
  const partitions = fieldOf(propagator.options, 'partitions');
  if (typeof partitions !== 'number' || partitions < 2) return [];
  const feeders = pipelines.filter((one) => one.topic === topic);
  const keys = feeders.map(({ generator }) => flowOf(generator).keyedBy).filter((key) => key !== undefined);
  return operators.flatMap((operator, index): ConfigWarning[] => {
    const by: readonly unknown[] = flowOf(operator).stateBy ?? [];
    if (by.length === 0 || by.includes('partitionkey')) return [];
    // After these, a part may have another name than it has in the topic.
    if (operators.slice(0, index).some((before) => flowOf(before).reshapes)) return [];
    // `replay` names its key as a column of the data.
    if (keys.every((key) => by.includes(key) || by.includes(`data.${key}`))) return [];
    const message =
      `topic ${topic} has ${partitions} partitions, and its generator does not key events by ${by.join(' or ')}: ` +
      `${operator.use} sees only a share of them in each partition. Set the generator's key to that part, or use one partition`;
    return [{ code: 'not-partitioned', key: `${keyOf(pipelines, pipeline)}.operators[${index}].options.by`, message }];
  });
}

function unread(pipelines: readonly PipelineShape[], topics: ReadonlyMap<string, StepShape>): readonly ConfigWarning[] {
  const read = new Set(pipelines.filter((pipeline) => isReader(pipeline)).map(({ topic }) => topic));
  for (const topic of pipelines.flatMap(inputsOf)) read.add(topic);
  const warn = (topic: string | null, key: string): ConfigWarning[] => {
    if (topic === null || read.has(topic)) return [];
    read.add(topic);
    const loss = topics.get(topic)?.use === 'memory' ? ', and a topic in memory keeps nothing for them' : '';
    const message = `no pipeline reads topic ${topic}: only programs can${loss}`;
    return [{ code: 'unread-topic', key, message }];
  };
  return pipelines.flatMap((pipeline) => {
    const key = keyOf(pipelines, pipeline);
    return [...warn(pipeline.topic, `${key}.topic`), ...warn(pipeline.to, `${key}.to`)];
  });
}

function unknown(
  pipelines: readonly PipelineShape[],
  topics: ReadonlyMap<string, StepShape>,
): readonly ConfigWarning[] {
  return pipelines.flatMap((pipeline) =>
    [...outputsOf(pipeline), ...sideOutputsOf(pipeline)].flatMap(({ topic, key }): ConfigWarning[] => {
      if (topics.has(topic)) return [];
      const message = `no pipeline has topic ${topic}: sending events to it fails until you add it to topics`;
      return [{ code: 'unknown-topic', key: `${keyOf(pipelines, pipeline)}.${key}`, message }];
    }),
  );
}

/** Operators are useless if their output goes neither to a handler nor to a topic. */
function withoutOutput(pipelines: readonly PipelineShape[]): readonly ConfigWarning[] {
  return pipelines.flatMap((pipeline, index): ConfigWarning[] => {
    if (pipeline.operators.length === 0 || pipeline.handler !== null || outputsOf(pipeline).length > 0) return [];
    // Each of its branches ends in `to` or `keep`.
    if (definedSteps(pipeline) !== null || pipeline.operators.at(-1)?.use === 'keep') return [];
    const message = 'the output of these operators has no destination: set a topic in `to`, or add a handler';
    // An operator of the user may do its work itself.
    const isBuiltIn = ({ use, inline, flow }: StepShape) => (inline ?? flow) === undefined && BUILT_IN_FLOWS.has(use);
    const isSure = pipeline.operators.every(isBuiltIn) && sideOutputsOf(pipeline).length === 0;
    return [{ code: 'no-output', key: `pipelines[${index}].operators`, message, isSure }];
  });
}

/** Reports each cycle once, at its first pipeline by name. */
function circles(pipelines: readonly PipelineShape[], code: 'endless-circle' | 'dead-letter-circle'): ConfigWarning[] {
  const warnings: ConfigWarning[] = [];
  const reported = new Set<string>();
  for (const start of [...pipelines].sort((a, b) => (a.name < b.name ? -1 : 1))) {
    if (reported.has(start.name) || !isReader(start)) continue;
    const letters = start.handling.deadLetter?.topic;
    const first = code === 'endless-circle' ? mustTopics(start) : letters === undefined ? [] : [letters];
    const way = wayBack(pipelines, start, first);
    if (way === null) continue;
    for (const name of way) reported.add(name);
    warnings.push({
      code,
      key: keyOf(pipelines, start),
      message: `${describe(code)}: ${[...way, start.name].join(' → ')}`,
      // A handler may expect its own dead letters.
      isSure: code === 'endless-circle' && !pipelines.some((one) => way.includes(one.name) && mayDrop(one)),
    });
  }
  return warnings;
}

/** Whether its topic may drop an event that returns. A custom propagator may do anything. */
function mayDrop({ propagator: { use, options } }: PipelineShape): boolean {
  return !['log', 'kafka', 'memory'].includes(use) || fieldOf(options, 'dedupeMs') != null;
}

function describe(code: 'endless-circle' | 'dead-letter-circle'): string {
  return code === 'endless-circle'
    ? 'events circulate for ever, because nothing in the cycle removes them (filter, dedupe, a handler)'
    : 'the dead letters of this pipeline return to it as events, and may become dead letters again without end';
}

/** The pipelines from `start` back to its own topic, along outputs that every event takes; null if there is no such path. */
function wayBack(
  pipelines: readonly PipelineShape[],
  start: PipelineShape,
  first: readonly string[],
): readonly string[] | null {
  const ways: { readonly topic: string; readonly way: readonly string[] }[] = first.map((topic) => {
    return { topic, way: [start.name] };
  });
  const seen = new Set<string>();
  for (let next = ways.shift(); next !== undefined; next = ways.shift()) {
    const { topic, way } = next;
    if (topic === start.topic) return way;
    if (seen.has(topic)) continue;
    seen.add(topic);
    for (const reader of pipelines.filter((one) => one.topic === topic && isReader(one))) {
      ways.push(...mustTopics(reader).map((to) => ({ topic: to, way: [...way, reader.name] })));
    }
  }
  return null;
}

function mustTopics(pipeline: PipelineShape): readonly string[] {
  return outputsOf(pipeline).flatMap(({ topic, must }) => (must ? [topic] : []));
}

function keyOf(pipelines: readonly PipelineShape[], pipeline: PipelineShape): string {
  return `pipelines[${pipelines.indexOf(pipeline)}]`;
}

export interface UsedPort {
  /** What uses it: `client port of replica 1`. */
  readonly use: string;
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
}

/** A port used on these addresses is taken on every other address too. */
const EVERY_INTERFACE: ReadonlySet<string> = new Set(['0.0.0.0', '::']);

/**
 * Warns of ports that are used twice: by the generators of two pipelines, or by a generator and the ensemble. The process
 * would start, but the generator would wait for its port for ever.
 * @param ensemble  ports of the replicas
 */
export function portWarnings(
  pipelines: readonly PipelineShape[],
  ensemble: readonly UsedPort[],
): readonly ConfigWarning[] {
  const taken = [...ensemble];
  return pipelines.flatMap(({ name, generator }, index): ConfigWarning[] => {
    const wanted = flowOf(generator).listens;
    if (wanted === undefined || wanted.port === 0) return [];
    const other = taken.find((one) => one.port === wanted.port && isSameHost(one.host, wanted.host));
    taken.push({ use: `generator of pipeline ${name}`, ...wanted });
    if (other === undefined) return [];
    const message = `port ${wanted.port} of ${wanted.host} is already used by the ${other.use}: choose another port, or this generator will never start`;
    return [{ code: 'taken-port', key: `pipelines[${index}].generator.options.port`, message }];
  });
}

function isSameHost(one: string, other: string): boolean {
  const [first, second] = [one, other].map((host) => (host === 'localhost' ? '127.0.0.1' : host));
  return first === second || EVERY_INTERFACE.has(one) || EVERY_INTERFACE.has(other);
}
