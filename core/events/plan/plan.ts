/**
 * Plans the steps from the running pipelines to the wanted ones: in order, and no more than needed.
 *
 *     running, wanted ─▶ refusals (then nothing is done) │ steps, in order │ what needs a restart │ untouched pipelines
 *
 * The order of pipelines, topics and keys in a file does not matter; equal input gives equal plans. A pipeline has two stages
 * that can be replaced separately: the source (its generator) and the sink (operators and handler).
 */

import {
  type ConfigShape,
  inFlowOrder,
  type NeededTopic,
  neededTopics,
  type PipelineShape,
  type StepShape,
  topicsOf,
} from './config-shape.ts';
import { differences, isPlain, isSame } from './differences.ts';
import { definedSteps, isMergedStream } from './outline.ts';
import { onlyDropsLimits } from './topic-limits.ts';

export type PlanStep =
  | { readonly type: 'set-strict'; readonly strict: boolean }
  | { readonly type: 'set-timeline'; readonly keepMs: number }
  | { readonly type: 'set-limiter' | 'drop-limiter'; readonly limiter: string }
  | { readonly type: 'add-table' | 'change-table' | 'drop-table'; readonly table: string }
  | { readonly type: 'load-plugin'; readonly plugin: string }
  | { readonly type: 'create-znode'; readonly path: string }
  | { readonly type: 'open-topic'; readonly topic: string }
  /** New options for its propagator, which keeps running. */
  | { readonly type: 'change-topic'; readonly topic: string; readonly keys: readonly string[] }
  | { readonly type: 'set-schema'; readonly topic: string }
  | { readonly type: 'drop-schema'; readonly topic: string }
  | { readonly type: 'remove-pipeline'; readonly pipeline: string }
  | ({ readonly type: 'change-pipeline' } & PipelineChange)
  | { readonly type: 'add-pipeline'; readonly pipeline: string }
  | { readonly type: 'close-topic'; readonly topic: string };

export interface PipelineChange {
  readonly pipeline: string;
  /** Its running name, if it is renamed. */
  readonly formerly?: string;
  /** The stages to replace. Any other stage keeps running. */
  readonly stages: readonly Stage[];
  /** True if its handler keeps running, and gets a new `concurrency` or new `limits`. Otherwise absent. */
  readonly setsLimits?: boolean;
  /** Whether it will read a different topic. */
  readonly moves: boolean;
  readonly keys: readonly string[];
  /** Only in the plan for a stream: what changes in its steps, such as `adds table site/days`. */
  readonly definition?: readonly string[];
}

export type Stage = 'source' | 'sink';

/** A change that is impossible while the pipelines run. A plan with a refusal does nothing. */
interface PlanRefusal {
  readonly key: string;
  readonly expected: string;
  readonly found: string;
}

export interface Plan {
  readonly refusals: readonly PlanRefusal[];
  readonly steps: readonly PlanStep[];
  /** Keys that take effect at the next start. */
  readonly restart: readonly string[];
  /** Pipelines that do not change. */
  readonly untouched: readonly string[];
  /**
   * What it would repeat or leave behind, which `strict` refuses, and what it would do to the open state of operators. Absent if
   * nothing.
   */
  readonly warnings?: readonly string[];
}

interface PlanInput {
  readonly running: ConfigShape;
  readonly wanted: ConfigShape;
  /** Propagators, by `use`, that accept new options while they run. */
  readonly changeable: ReadonlySet<string>;
  /** Generators, operators and handlers, by `use`, whose code has changed. */
  readonly edited: ReadonlySet<string>;
  /** How many partitions an open topic has now. It may have grown since it was configured. */
  readonly partitionCountOf?: (topic: string) => number | null;
}

/** How a plan names the code of a plugin among the keys that differ. */
export function codeOf(use: string): string {
  return `the code of ${use}`;
}

const SOURCE_KEYS = ['generator', 'overflow', 'overflowMax', 'overflowBytesMax'] as const;
const SINK_KEYS = ['operators', 'to', 'handler', 'handling', 'inFlightMax', 'threads', 'stepTimeoutMs'] as const;
/** The keys of a sink that change in place. */
const LIMIT_KEY = /^handler\.(concurrency|limits)\b/;

export function plan(question: PlanInput): Plan {
  const { running, wanted } = question;
  const before = byIdentity(running.pipelines);
  const after = byIdentity(wanted.pipelines);
  const removed = inFlowOrder(running.pipelines.filter((pipeline) => !after.has(identityOf(pipeline))));
  const added = inFlowOrder(wanted.pipelines.filter((pipeline) => !before.has(identityOf(pipeline))));
  const changes = inFlowOrder(wanted.pipelines).flatMap((pipeline) => {
    const old = before.get(identityOf(pipeline));
    return old === undefined ? [] : (changeOf(old, pipeline, question.edited) ?? []);
  });
  const topics = topicSteps(question);
  const plugins = pluginSteps(running.plugins, wanted.plugins);
  const changed = new Set([...changes.map(({ pipeline }) => pipeline), ...added.map(({ name }) => name)]);
  const { strict = false } = wanted;
  const keepMs = wanted.timeline?.keepMs ?? 0;
  return {
    refusals: topics.refusals,
    steps: [
      ...(strict === (running.strict ?? false) ? [] : [{ type: 'set-strict', strict } as const]),
      ...(keepMs === (running.timeline?.keepMs ?? 0) ? [] : [{ type: 'set-timeline', keepMs } as const]),
      ...limiterSteps(running, wanted),
      ...plugins.steps,
      ...znodeSteps(running, wanted),
      ...schemaSteps(running, wanted),
      ...topics.steps,
      ...removed.map(({ name }): PlanStep => ({ type: 'remove-pipeline', pipeline: name })),
      ...changes.map((change): PlanStep => ({ type: 'change-pipeline', ...change })),
      ...added.map(({ name }): PlanStep => ({ type: 'add-pipeline', pipeline: name })),
      ...tableSteps(running, wanted),
      ...topics.closing,
    ],
    // That setting is a function, which is a new one each time its file is loaded.
    restart: [
      ...differences(running.ensemble, wanted.ensemble, 'ensemble').filter(
        (key) => key !== 'ensemble.backup.credentials',
      ),
      ...plugins.restart,
    ],
    untouched: wanted.pipelines.flatMap(({ name }) => (changed.has(name) ? [] : name)).sort(),
  };
}

function limiterSteps({ limiters: before = {} }: ConfigShape, { limiters: after = {} }: ConfigShape): PlanStep[] {
  return Object.keys({ ...before, ...after })
    .filter((limiter) => !isSame(before[limiter], after[limiter]))
    .map((limiter) => ({ type: Object.hasOwn(after, limiter) ? 'set-limiter' : 'drop-limiter', limiter }));
}

function tableSteps({ tables: before = {} }: ConfigShape, { tables: after = {} }: ConfigShape): PlanStep[] {
  const changed = Object.keys({ ...before, ...after }).filter((table) => !isSame(before[table], after[table]));
  return changed.sort().map((table) => {
    if (!Object.hasOwn(after, table)) return { type: 'drop-table', table };
    return { type: Object.hasOwn(before, table) ? 'change-table' : 'add-table', table };
  });
}

function changeOf(old: PipelineShape, wanted: PipelineShape, edited: ReadonlySet<string>): PipelineChange | null {
  const differing = (keys: readonly (keyof PipelineShape)[]) =>
    keys.flatMap((key) => differences(withoutCode(old[key]), withoutCode(wanted[key]), key));
  const codes = (steps: readonly (StepShape | null)[]) =>
    steps.flatMap((step) => (step !== null && edited.has(step.use) ? codeOf(step.use) : []));
  const source = [...differing(SOURCE_KEYS), ...codes([wanted.generator])];
  const inSink = [...differing(SINK_KEYS), ...codes([...wanted.operators, wanted.handler])];
  // A handler's handling settings appear under both keys.
  const sink = inSink.filter(
    (key) => !inSink.includes(key.replace(/^handling\b/, 'handler')) || !/^handling\b/.test(key),
  );
  const moves = old.topic !== wanted.topic;
  const isRenamed = old.name !== wanted.name;
  const all = [...(isRenamed ? ['name'] : []), ...(moves ? ['topic'] : []), ...source, ...sink];
  const keys = withoutDerivedKeys(all, old, wanted);
  if (keys.length === 0) return null;
  const stages: Stage[] = [];
  if (isRenamed || moves || source.length > 0) stages.push('source');
  if (isRenamed || moves || !sink.every((key) => LIMIT_KEY.test(key))) stages.push('sink');
  const inPlace = sink.length > 0 && !stages.includes('sink') ? { setsLimits: true } : {};
  return { pipeline: wanted.name, ...(isRenamed ? { formerly: old.name } : {}), stages, ...inPlace, moves, keys };
}

/** A stream sets some keys of its entry itself. Its user knows only its steps. */
function withoutDerivedKeys(keys: readonly string[], old: PipelineShape, wanted: PipelineShape): readonly string[] {
  if (definedSteps(old) === null || definedSteps(wanted) === null) return keys;
  const derived = [old, wanted].some(isMergedStream) ? /^(operators|topic|generator)\b/ : /^(operators|topic)\b/;
  return [...new Set(keys.map((key) => (derived.test(key) ? 'steps' : key)))];
}

/** Leaves out plugins written inline, and what plugins declare: `edited` reports their changes, as it does for modules. */
export function withoutCode(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutCode);
  return isPlain(value) ? { ...value, inline: undefined, flow: undefined } : value;
}

interface TopicSteps {
  readonly refusals: readonly PlanRefusal[];
  readonly steps: readonly PlanStep[];
  readonly closing: readonly PlanStep[];
}

function topicSteps({ running, wanted, changeable, partitionCountOf }: PlanInput): TopicSteps {
  const before = topicsOf(running);
  const after = new Map(neededTopics(wanted).map((needed) => [needed.name, needed]));
  const refusals: PlanRefusal[] = [];
  const steps: PlanStep[] = [];
  for (const topic of [...after.keys()].sort()) {
    const old = before.get(topic);
    const { propagator, purpose = 'events' } = after.get(topic) ?? {};
    if (propagator === undefined || isSame(withoutCode(old), withoutCode(propagator))) continue;
    if (old === undefined) steps.push({ type: 'open-topic', topic });
    else {
      const count = partitionCountOf?.(topic) ?? null;
      const refusal = topicRefusal(topic, { old, propagator, purpose, count, changeable });
      if (refusal !== null) refusals.push(refusal);
      steps.push({ type: 'change-topic', topic, keys: differences(old.options, propagator.options, 'options') });
    }
  }
  const closing = [...before.keys()].filter((topic) => !after.has(topic)).sort();
  return { refusals, steps, closing: closing.map((topic): PlanStep => ({ type: 'close-topic', topic })) };
}

interface TopicChange {
  readonly old: StepShape;
  readonly propagator: StepShape;
  readonly purpose: NeededTopic['purpose'];
  readonly count: number | null;
  readonly changeable: ReadonlySet<string>;
}

function topicRefusal(topic: string, { old, propagator, purpose, count, changeable }: TopicChange): PlanRefusal | null {
  const key = `topic ${topic}: propagator`;
  if (old.use !== propagator.use) {
    const expected = `${old.use}, as the topic has now: choose another name for the topic, or restart`;
    return { key: `${key}.use`, expected, found: propagator.use };
  }
  const [had, wants] = [partitionsOf(old), partitionsOf(propagator)];
  const isLog = old.use === 'log';
  // A dead-letter topic inherits the option from its pipeline's topic, but does not grow with it.
  const fits = isLog && (wants === count || purpose === 'letters');
  if (!isSame(had, wants) && !fits) {
    const fix = isLog ? 'to add partitions, first run "threadkeeper events grow"' : 'restart with the new number';
    const expected = `${String(isLog ? (count ?? had) : had)}, because a reload cannot change it: ${fix}`;
    return { key: `${key}.options.partitions`, expected, found: String(wants) };
  }
  if (changeable.has(propagator.use) || onlyDropsLimits(old, propagator)) return null;
  const expected = `the present options, because ${propagator.use} accepts new ones only at a restart`;
  const found = differences(old.options, propagator.options, 'options').join(', ');
  return { key: `${key}.options`, expected, found };
}

/** 1 by default, as in all propagators that have partitions. */
function partitionsOf({ options }: StepShape): unknown {
  const isSaid = typeof options === 'object' && options !== null && 'partitions' in options;
  return isSaid ? (options.partitions ?? 1) : 1;
}

function pluginSteps(running: readonly StepShape[], wanted: readonly StepShape[]) {
  const before = new Map(running.map((plugin) => [plugin.use, plugin]));
  const after = new Map(wanted.map((plugin) => [plugin.use, plugin]));
  const steps = [...after.keys()].filter((use) => !before.has(use));
  const gone = [...before.keys()].filter((use) => !after.has(use));
  const changed = [...after].flatMap(([use, { options }]) => {
    const old = before.get(use);
    return old === undefined ? [] : differences(old.options, options, `plugins.${use}.options`);
  });
  return {
    // In the order of the file, because one plugin may require another.
    steps: steps.map((plugin): PlanStep => ({ type: 'load-plugin', plugin })),
    restart: [...gone.map((use) => `plugins.${use}`), ...changed].sort(),
  };
}

function znodeSteps(running: ConfigShape, wanted: ConfigShape): readonly PlanStep[] {
  const paths = Object.keys(wanted.znodes).filter((path) => !Object.hasOwn(running.znodes, path));
  return paths.sort().map((path) => ({ type: 'create-znode', path }));
}

function schemaSteps({ schemas: before }: ConfigShape, { schemas: after }: ConfigShape): readonly PlanStep[] {
  const set = Object.keys(after).filter(
    (topic) => !Object.hasOwn(before, topic) || !isSame(before[topic], after[topic]),
  );
  const dropped = Object.keys(before).filter((topic) => !Object.hasOwn(after, topic));
  return [
    ...set.sort().map((topic): PlanStep => ({ type: 'set-schema', topic })),
    ...dropped.sort().map((topic): PlanStep => ({ type: 'drop-schema', topic })),
  ];
}

function byIdentity(pipelines: readonly PipelineShape[]): ReadonlyMap<string, PipelineShape> {
  return new Map(pipelines.map((pipeline) => [identityOf(pipeline), pipeline]));
}

function identityOf({ name, storedName = name }: PipelineShape): string {
  return storedName;
}
