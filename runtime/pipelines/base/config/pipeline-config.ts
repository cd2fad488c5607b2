/**
 * The settings of pipelines, each described once, as those of the ensemble are; and the whole configuration that a reload compares,
 * complete, checked and frozen.
 */

import { handlerPipelineOf } from '../../../../core/events/plan/config-shape.ts';
import { isMergedStream, mergedTopicOf } from '../../../../core/events/plan/outline.ts';
import {
  CONCURRENCY_MAX,
  type HandlingLimits,
  type Limits,
} from '../../../../core/events/scheduling/handling-limits.ts';
import { OVERFLOW_POLICIES } from '../../../../core/events/scheduling/overflow.ts';
import {
  EVENT_RETRY_SETTINGS,
  type EventRetryPolicy,
  POISON_POLICIES,
} from '../../../../core/events/scheduling/poison.ts';
import type { TableSettings } from '../../../../core/events/tables/settings.ts';
import type { HandlerDefaults } from '../../../../core/hooks/handler-defaults.ts';
import {
  checked,
  complete,
  derived,
  type Field,
  flag,
  json,
  list,
  number,
  oneOf,
  optional,
  textLike,
  type ValuesOf,
  type Written,
  written,
} from '../../../../core/kit/fields.ts';
import type { EnsembleConfig } from '../../../ensemble/settings.ts';
import type { FillSecrets } from '../plugins/check-options.ts';
import type { TopicSchemaConfig } from '../schemas/schema-settings.ts';
import { handlerUse, type StepConfig, step, stepUse } from './inline-plugin.ts';

/** Each parked or delayed event may leave a gap in the committed offsets. All gaps must fit into one znode of 1 MiB. */
const SET_ASIDE_MAX = 20_000;

const whole = (min: number, max: number, otherwise: number) => number({ min, max, whole: true, otherwise });
export const plainName = () =>
  textLike({ expected: 'a name of letters, digits and . _ -', pattern: /^[A-Za-z0-9._-]+$/ });

export const STEP_SETTINGS = {
  /** The name of a built-in step or a package, or the path of a module. In a program, it can also be the plugin itself. */
  use: stepUse,
  /** The step's own options. */
  options: derived(json()),
};

export const GENERATOR_SETTINGS = {
  ...STEP_SETTINGS,
  /** It is a finding if the generator gives no event for this long, or ends. `null`: it may do both. */
  quietMs: optional(number({ min: 1, whole: true })),
};

export const LIMIT_SETTINGS = {
  /** Maximum attempts running at once. `null`: no limit. */
  concurrent: optional(number({ min: 1, max: 1_000_000, whole: true })),
  /** Maximum attempts started per second. `null`: no limit. */
  perSecond: optional(checked(number({ min: 0, max: 1_000_000 }), (rate) => (rate > 0 ? null : 'a number above 0'))),
  /** Number of attempts that can start at once after an idle period. Default: one second's worth. */
  burst: derived(number({ min: 1, max: 1_000_000, whole: true })),
};

const DEAD_LETTER_SETTINGS = { topic: plainName() };

export const HANDLING_SETTINGS = {
  /** Maximum events per `handleBatch` call, or per batch of operators. With operators, the default is 500. With `handle`, it limits how many events a thread gets in advance. */
  batchMax: whole(1, 10_000, 100),
  /** How failed events are retried. What you set here also applies to jobs and steps, which have their own defaults. */
  retry: derived(written(EVENT_RETRY_SETTINGS)),
  /**
   * What to do with an event that has failed permanently. `dead-letter` keeps it as a dead letter, and `skip` drops it. `park` blocks its
   * key and `stop` blocks its partition, until you release it.
   */
  onPoison: oneOf(POISON_POLICIES, 'dead-letter'),
  /** What to do with an event past its `expiresat`: drop and count it, or also keep it as a dead letter. */
  onExpired: oneOf(['drop', 'dead-letter'], 'drop'),
  /**
   * `{ "topic": … }`: the dead-letter topic. If the propagators support it, a dead letter and its offset are committed in one
   * transaction. An undeclared topic gets the top-level propagator, or else this pipeline's. On a durable topic, the default is
   * `<pipeline>.dead-letters`. The last 1000 dead letters are also kept in memory.
   */
  deadLetter: optional(written(DEAD_LETTER_SETTINGS)),
  /** Parked or delayed events that can wait outside the index without counting against `inFlightMax`. */
  setAsideMax: whole(0, SET_ASIDE_MAX, 1000),
  /** Memory limit for events that wait behind their key, and for keys that are not on disk; at most a quarter of the heap's limit. Beyond it, events wait in their topic, and state in memory cannot grow. */
  stateMiB: whole(1, 65_536, 1024),
  /** With `limits.perTenant` or `priorities`: size limit for the events that are read ahead into the index. Beyond it, events wait in their topic. */
  backlogMiB: whole(1, 1_048_576, 4096),
  /** How long a shutdown or a rebalance waits for running handlers before it aborts their signals. */
  stopTimeoutMs: whole(0, 2 ** 31 - 1, 10_000),
};

export const HANDLER_SETTINGS = {
  /** The same as for any step. In a program, it can also be a function, which is called for each event. */
  use: handlerUse,
  /** The handler's own options. */
  options: derived(json()),
  /**
   * Number of worker threads. 0: the handler runs on the main thread. Default: that of its definition, or else 1. A handler that a
   * program passes as an object has 0, unless its definition has `file`.
   */
  threads: derived(number({ min: 0, max: 64, whole: true })),
  /** How many keys each thread handles at once. `null`: the plugin's own default, or else 1. */
  concurrency: optional(number({ min: 1, max: CONCURRENCY_MAX, whole: true })),
  /**
   * For a handler after operators. `partition`: the handler is part of the operators' transaction, so a retry blocks its batch. `key`: it
   * runs as the pipeline `<pipeline>.handler`, on a topic of that name, so a retry blocks only its key. After `keep` or `groupBy`, and
   * with the pipeline's `threads`, it is always `key`.
   */
  order: oneOf(['partition', 'key'], 'partition'),
  /** Time limit per event, job or step, or per batch with `handleBatch`. When it passes, the signal is aborted and the attempt fails. */
  timeoutMs: whole(1, 2 ** 31 - 1, 30_000),
  /** With `handleBatch`: how long a batch may wait to fill up to `batchMax`. A stop, a drain and a request end the wait. */
  batchWaitMs: whole(0, 2 ** 31 - 1, 0),
  /** JavaScript heap limit per thread. `--max-old-space-size` overrides it, and the log then says so. */
  memoryMiB: whole(16, 65_536, 256),
  /** After this long without work, the handler is closed and its threads end. The next event starts them again. `null`: they stay. */
  idleMs: optional(number({ min: 1, max: 2 ** 31 - 1, whole: true })),
  /** Concurrency and rate limits across all keys. `perKey` and `perTenant` set the same limits for each key and each tenant. With `perTenant`, even an empty one, tenants take turns. */
  limits: derived(
    written({
      ...LIMIT_SETTINGS,
      perKey: derived(written(LIMIT_SETTINGS)),
      perTenant: derived(written(LIMIT_SETTINGS)),
    }),
  ),
  /** The entry of `limiters` that its calls count against. With tasks, it is the default for those. */
  limiter: optional(plainName()),
  /** Start events by their attribute `priority`, from 1 (first) to 5. The default priority is 3. */
  priorities: flag(false),
  ...HANDLING_SETTINGS,
};

export const PIPELINE_SETTINGS = {
  /** The unique name of the pipeline and its consumer group. */
  name: plainName(),
  /**
   * Its name before you renamed it. It takes over that pipeline's offsets, state, timers, waiting events and dead letters. You can remove
   * this setting after the first start.
   */
  formerly: optional(plainName()),
  /** The topic that the generator publishes to and the handler reads from. Pipelines can share a topic. */
  topic: plainName(),
  /** Produces events for the topic. */
  generator: optional(step(GENERATOR_SETTINGS)),
  /** Carries the events. Default: the one that `topics` or another pipeline sets for the topic, or else the top-level `propagator`. */
  propagator: derived(step(STEP_SETTINGS)),
  /** Operators that transform the topic's events, in this order. */
  operators: list(inPlace(step(STEP_SETTINGS), {})),
  /** The topic for the output of the last operator, if there is no handler. It is created if no pipeline uses it. */
  to: optional(plainName()),
  /** Handles the topic's events, or the output of the operators. */
  handler: optional(step(HANDLER_SETTINGS)),
  /** Batching and failure settings, for operators without a handler. */
  handling: derived(written(HANDLING_SETTINGS)),
  /** For a stream or operators: how many worker threads share the partitions. 0: they run on the app's thread. Default: the stream's own option, or else 0. */
  threads: derived(number({ min: 0, max: 64, whole: true })),
  /** With `threads`: a thread is replaced if one event or result blocks it for this long. Default: 30000. */
  stepTimeoutMs: derived(number({ min: 500, max: 2 ** 31 - 1, whole: true })),
  /**
   * Maximum events that are delivered but not yet committed. `null`: 4 per concurrent call, or twice `batchMax` with `batchWaitMs`;
   * at least 1024 and at most 25000, or 4096 for operators without a handler, and more for a stream's backlog.
   */
  inFlightMax: optional(number({ min: 1, max: 1_000_000, whole: true })),
  /** What the generator does when the topic is full. Dropped events are counted. */
  overflow: oneOf(OVERFLOW_POLICIES, 'wait'),
  /** Number of events to buffer before `overflow` applies. It has no effect with `wait`. */
  overflowMax: whole(1, 1_000_000, 1024),
  /** Size of the events to buffer before `overflow` applies. Events below 4 KiB count only against `overflowMax`, except those of an observable under `wait`. */
  overflowBytesMax: whole(1, 2 ** 40, 64 << 20),
};

export const TOPIC_SETTINGS = {
  /** Number of partitions of a new topic. Default: the propagator's. */
  partitions: derived(number({ min: 1, max: 65_536, whole: true })),
  /** Delete events older than this. `null`: no limit. Default: the propagator's. */
  retentionMs: derived(optional(number({ min: 1, whole: true }))),
  /** Delete a partition's oldest events as long as this many bytes remain. `null`: no limit. Default: the propagator's. */
  retentionBytes: derived(optional(number({ min: 1, whole: true }))),
  /**
   * Delete events of this age once every consumer group has handled them. Only for `log`. `null`: keep them. Default: the propagator's.
   */
  keepHandledMs: derived(optional(number({ min: 1, whole: true }))),
  /** Drop an event whose `source` and `id` were stored within this time. Only for `log`. 0: off. Default: the propagator's. */
  dedupeMs: derived(number({ min: 0, whole: true })),
  /** Forget ids before `dedupeMs` is over, beyond this number per partition. Default: the propagator's. */
  dedupeCount: derived(number({ min: 1, max: 1_000_000, whole: true })),
  /** `delete` old events, `compact` to the last event of each key, or `both`. Default: the propagator's. */
  cleanup: derived(oneOf(['delete', 'compact', 'both'])),
  /** Carries this topic's events. Default: the top-level `propagator`. */
  propagator: derived(step(STEP_SETTINGS)),
};

export const TIMELINE_SETTINGS = {
  /** How long an entry is kept. 0 records nothing. */
  keepMs: whole(0, 3650 * 86_400_000, 0),
};

/** Fills in the environment that a configuration was loaded with. A symbol survives copies, and is neither printed nor compared. */
export const FILL_SECRETS = Symbol('fill secrets');
export type WithFiller = { readonly [FILL_SECRETS]?: FillSecrets };

export interface Config {
  readonly strict: boolean;
  /** @internal Set if it is strict only by default: a missing pipeline does not stop the start. */
  readonly mayLackPipelines?: true;
  /** Absent if the configuration has no such section. */
  readonly timeline?: ValuesOf<typeof TIMELINE_SETTINGS>;
  readonly limiters?: Readonly<Record<string, Limits>>;
  readonly ensemble: EnsembleConfig;
  readonly znodes: Readonly<Record<string, string>>;
  readonly plugins: readonly PluginConfig[];
  /** The top-level propagator, if set. It is already applied to `topics` and `pipelines`. */
  readonly propagator: StepConfig | null;
  /** The topics that are declared, or that have the top-level propagator. Pipelines may name more. */
  readonly topics: Readonly<Record<string, TopicConfig>>;
  readonly pipelines: readonly PipelineConfig[];
  readonly schemas: Readonly<Record<string, TopicSchemaConfig>>;
  /** The SQL tables. Absent if there are none. */
  readonly tables?: Readonly<Record<string, TableSettings>> | undefined;
}

export type { StepConfig };
export type PluginConfig = StepConfig;

export interface TopicConfig {
  /** With the topic's own options. */
  readonly propagator: StepConfig;
  /** Where the configuration names that propagator. */
  readonly key: string;
  /** @internal What handlers that run in another process want for a new topic. */
  readonly defaults?: { readonly keepHandledMs: number } | undefined;
}

/** A placeholder for a step or plugin without a name. That problem is reported elsewhere, and nothing is loaded. */
export const NO_STEP: StepConfig = Object.freeze({ use: '', options: undefined });

export interface HandlingConfig extends Omit<ValuesOf<typeof HANDLING_SETTINGS>, 'retry' | 'deadLetter'> {
  readonly retry: EventRetryPolicy;
  readonly deadLetter: { readonly topic: string } | null;
  readonly limits: HandlingLimits;
  readonly priorities: boolean;
  readonly limiter?: string;
  /** Absent for 0. */
  readonly batchWaitMs?: number;
}

type PoolKeys = 'threads' | 'concurrency' | 'order' | 'timeoutMs' | 'memoryMiB' | 'idleMs';
export interface HandlerConfig extends StepConfig, HandlingConfig, Pick<ValuesOf<typeof HANDLER_SETTINGS>, PoolKeys> {}

type FlowKeys = 'name' | 'formerly' | 'topic' | 'to' | 'inFlightMax' | 'overflow' | 'overflowMax' | 'overflowBytesMax';
export interface PipelineConfig extends Pick<ValuesOf<typeof PIPELINE_SETTINGS>, FlowKeys> {
  /** Its first name, which its group, its own topics and its znodes keep when it is renamed. */
  readonly storedName: string;
  /** The other names that it has had. Older dead letters have them. */
  readonly formerNames: readonly string[];
  /** For the handler of `order: 'key'`: the pipeline whose operators feed it. */
  readonly splitFrom: string | null;
  readonly generator: StepConfig | null;
  readonly propagator: StepConfig;
  readonly operators: readonly StepConfig[];
  readonly handler: HandlerConfig | null;
  /** The handler's settings or, for operators without a handler, the configuration's `handling`. */
  readonly handling: HandlingConfig;
  /** Only for a stream or operators, and absent unless they are set. */
  readonly threads?: number;
  readonly stepTimeoutMs?: number;
}

/** Gives the pipelines their stored names. The topic between operators and their handler has one too, and so has a definition's merged one. @param names  by name */
export function withStoredNames<Flow extends Pick<Config, 'pipelines'> & Partial<Pick<Config, 'topics'>>>(
  config: Flow,
  names: ReadonlyMap<string, Pick<PipelineConfig, 'storedName' | 'formerNames'>>,
): Flow {
  const feeding = new Set(config.pipelines.map(({ splitFrom }) => splitFrom));
  const pipelines = config.pipelines.map((pipeline) => {
    const { storedName, formerNames } = names.get(pipeline.name) ?? pipeline;
    const input = isMergedStream(pipeline) ? mergedTopicOf(storedName) : pipeline.topic;
    const topic = typeof pipeline.splitFrom === 'string' ? storedName : input;
    const to = feeding.has(pipeline.name) ? handlerPipelineOf(storedName) : pipeline.to;
    return Object.freeze({ ...pipeline, storedName, formerNames, topic, to });
  });
  const renamed = new Map(
    config.pipelines.flatMap((one, at) => (isMergedStream(one) ? [[one.topic, pipelines[at]?.topic]] : [])),
  );
  const topics = Object.entries(config.topics ?? {}).map(([name, topic]) => [renamed.get(name) ?? name, topic]);
  const own = renamed.size === 0 ? {} : { topics: Object.fromEntries(topics) };
  return Object.freeze({ ...config, ...own, pipelines: Object.freeze(pipelines) });
}

/** For items of a list: an invalid one keeps its place, so that problems of later ones name the right index. */
export function inPlace<Value>(inner: Field<Value>, otherwise: Value): Field<Value> {
  return { ...inner, read: (value, path, issues) => inner.read(value, path, issues) ?? otherwise };
}

export type DefinableValues = Pick<Written<typeof HANDLER_SETTINGS>, keyof HandlerDefaults>;
type Settings = Pick<HandlerConfig, Exclude<keyof HandlerDefaults, 'threads' | 'batchMax'>>;

/**
 * What the configuration has written. Definitions are loaded after it is completed, and must tell its values from its defaults.
 * A symbol survives copies, and is neither printed nor compared.
 */
export const WRITTEN = Symbol('written');
export type WithWritten = { readonly [WRITTEN]?: DefinableValues };

export function definableSettings(given: DefinableValues): Settings {
  const settings: Settings & WithWritten = {
    timeoutMs: complete(HANDLER_SETTINGS, given).timeoutMs,
    retry: complete(EVENT_RETRY_SETTINGS, given.retry),
    limits: limitsOf(given.limits),
    priorities: given.priorities === true,
    ...(typeof given.limiter === 'string' && { limiter: given.limiter }),
    ...(given.batchMax !== undefined && { batchMax: given.batchMax }),
    ...(given.batchWaitMs ? { batchWaitMs: given.batchWaitMs } : {}),
    [WRITTEN]: given,
  };
  return settings;
}

type LimitValues = Written<typeof LIMIT_SETTINGS>;

function limitsOf(
  given: LimitValues & { readonly perKey?: LimitValues; readonly perTenant?: LimitValues } = {},
): HandlingLimits {
  return {
    ...limitOf(given),
    perKey: limitOf(given.perKey),
    ...(given.perTenant && { perTenant: limitOf(given.perTenant) }),
  };
}

/** The default burst is the number of events of one second. */
export function limitOf({ concurrent = null, perSecond = null, burst }: LimitValues = {}): Limits {
  const rate = perSecond === null ? null : { perSecond, burst: burst ?? Math.max(1, Math.floor(perSecond)) };
  return { concurrent, rate };
}
