/**
 * The settings of pipelines, each described once, as those of the ensemble are; and the whole configuration that a reload compares,
 * complete, checked and frozen.
 */

import type { HandlingLimits } from '../../../../core/events/scheduling/handling-limits.ts';
import { OVERFLOW_POLICIES } from '../../../../core/events/scheduling/overflow.ts';
import {
  EVENT_RETRY_SETTINGS,
  type EventRetryPolicy,
  POISON_POLICIES,
} from '../../../../core/events/scheduling/poison.ts';
import type { Plugin } from '../../../../core/hooks/define.ts';
import {
  checked,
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
  written,
} from '../../../../core/kit/fields.ts';
import type { EnsembleConfig } from '../../../ensemble/replica/ensemble-config.ts';
import { handlerUse, stepUse } from './inline-plugin.ts';

/** Each of them may be a gap in what is settled of its partition. All gaps are in one znode, which ends at a MiB. */
const SET_ASIDE_MAX = 20_000;

const whole = (min: number, max: number, otherwise: number) => number({ min, max, whole: true, otherwise });
export const plainName = () =>
  textLike({ expected: 'a name of letters, digits and . _ -', pattern: /^[A-Za-z0-9._-]+$/ });

export const STEP_SETTINGS = {
  /** Name of a built-in step, a package, or the path of a module. In a program also the plugin itself. */
  use: stepUse,
  /** As the step describes them. */
  options: derived(json()),
};

export const LIMIT_SETTINGS = {
  /** Attempts under way at once. `null`: no limit. */
  concurrent: optional(number({ min: 1, max: 1_000_000, whole: true })),
  /** Attempts that may start in a second. `null`: no limit. */
  perSecond: optional(checked(number({ min: 0, max: 1_000_000 }), (rate) => (rate > 0 ? null : 'a number above 0'))),
  /** Attempts that may start at once after a pause. Default: as many as a second brings. */
  burst: derived(number({ min: 1, max: 1_000_000, whole: true })),
};

const DEAD_LETTER_SETTINGS = { topic: plainName() };

export const HANDLING_SETTINGS = {
  /** Most events in one call of `handleBatch`, or in one batch of operators. With operators the default is 500. */
  batchMax: whole(1, 10_000, 100),
  /** When a failed event is tried again. */
  retry: derived(written(EVENT_RETRY_SETTINGS)),
  /**
   * What happens to an event that has failed for good: `dead-letter` and `skip` give it up, `park` makes its key wait and `stop` its
   * partition, until you release it.
   */
  onPoison: oneOf(POISON_POLICIES, 'dead-letter'),
  /** What happens to an event past its `expiresat`: it is dropped and counted, or also kept as a dead letter. */
  onExpired: oneOf(['drop', 'dead-letter'], 'drop'),
  /**
   * `{ "topic": … }`: where dead letters go, in the transaction that moves the offset where the propagators can. A topic that no
   * pipeline has is created with this pipeline's propagator. Default on a durable topic: `<pipeline>.dead-letters`. The last 1000 are
   * also kept in memory.
   */
  deadLetter: optional(written(DEAD_LETTER_SETTINGS)),
  /** Parked or delayed events outside the index of waiting events that do not count as `inFlightMax`. Further ones do. */
  setAsideMax: whole(0, SET_ASIDE_MAX, 1000),
  /** Memory for the state, timers and waiting events of this process. Beyond it, state cannot grow, and events wait in their topic. */
  stateMiB: whole(1, 65_536, 1024),
  /** How long a stop waits for running events before it aborts their signals. */
  stopTimeoutMs: whole(0, 2 ** 31 - 1, 10_000),
};

export const HANDLER_SETTINGS = {
  /** As for every step. In a program also a function, which is called for each event. */
  use: handlerUse,
  /** As the handler describes them. */
  options: derived(json()),
  /** Pool threads. 0: the handler runs on the main thread. Default: 1; 0 for a handler that a program defines itself. */
  threads: derived(number({ min: 0, max: 64, whole: true })),
  /** Events of different keys that run at once on each thread. `null`: what the plugin declares, or else 1. */
  concurrency: optional(number({ min: 1, max: 10_000, whole: true })),
  /**
   * After operators. `partition`: the handler is part of the operators' transaction, and a retry holds up its batch. `key`: it
   * becomes the pipeline `<pipeline>.handler` on a topic of that name, where a retry holds up only its key.
   */
  order: oneOf(['partition', 'key'], 'partition'),
  /** An event that takes longer (`handleBatch`: a batch) has its signal aborted, and has failed. */
  timeoutMs: whole(1, 2 ** 31 - 1, 30_000),
  /** JavaScript heap of one thread. */
  memoryMiB: whole(16, 65_536, 256),
  /** How many attempts may run at once and start in a second, over all keys; the same for each key in `perKey`. */
  limits: derived(written({ ...LIMIT_SETTINGS, perKey: derived(written(LIMIT_SETTINGS)) })),
  ...HANDLING_SETTINGS,
};

export const PIPELINE_SETTINGS = {
  /** Unique. Also the name of the pipeline's consumer group. */
  name: plainName(),
  /** The topic that events go into and are handled from. Pipelines may share one. */
  topic: plainName(),
  /** Makes the events. Without one, the topic is fed by another pipeline, by a handler or by your program. */
  generator: optional(written(STEP_SETTINGS)),
  /** Carries the events. Default: `memory`, or what another pipeline says of the same topic. */
  propagator: derived(written(STEP_SETTINGS)),
  /** What events go through on their way from the topic, in this order. */
  operators: list(inPlace(written(STEP_SETTINGS), {})),
  /** The topic for events that pass the last operator, if there is no handler. Created if no pipeline has it. */
  to: optional(plainName()),
  /** Handles the events: those of the topic, or those that pass the operators. */
  handler: optional(written(HANDLER_SETTINGS)),
  /** For operators without a handler: how batches and failures are dealt with. */
  handling: derived(written(HANDLING_SETTINGS)),
  /** Most events between their delivery and their commit. `null`: 4 for each slot, from 1024 to 25000; 4096 for operators alone. */
  inFlightMax: optional(number({ min: 1, max: 1_000_000, whole: true })),
  /** What to do with generated events when the topic is full: let the generator wait, drop events and count them, or fail. */
  overflow: oneOf(OVERFLOW_POLICIES, 'wait'),
  /** Events that wait for room before `overflow` applies. Has no effect with `wait`. */
  overflowMax: whole(1, 1_000_000, 1024),
  /** The same in bytes. Events below 4 KiB count only against `overflowMax`. */
  overflowBytesMax: whole(1, 2 ** 40, 64 << 20),
};

const REGISTRY = '"registry", or the http or https URL of a schema registry';

export const TOPIC_SCHEMA_SETTINGS = {
  /**
   * A JSON Schema, or a path: of a JSON Schema (`.json`), an Avro schema (`.avsc`), a Protobuf schema (`.proto`), or a module whose
   * default export is a Standard Schema. It is registered at the start. Default: the latest version in the registry.
   */
  schema: derived({ expected: 'a value', read: (value: unknown) => value } satisfies Field<unknown>),
  /**
   * `registry` for the ensemble's schema registry, or the URL of an external one. Values are then stored in the registry's wire
   * format, and decoded for handlers. Default: `registry` for Avro and Protobuf; otherwise values are plain JSON.
   */
  from: derived(
    checked(textLike({ expected: REGISTRY }), (from) =>
      from === 'registry' || (/^https?:\/\//i.test(from) && URL.canParse(from)) ? null : REGISTRY,
    ),
  ),
  /** The subject in the registry. Default: the topic's name and `-value`. */
  subject: derived(textLike({ expected: 'the name of a subject', pattern: /^\P{Cc}{1,1000}$/u })),
  /** Also accept records with schemas of other subjects, for topics with several record types. Default false. */
  anySubject: derived(flag(false)),
  /** The Protobuf message that published data is encoded as. Default: the first one in the schema. */
  message: derived(textLike({ expected: 'the name of a Protobuf message' })),
  /** A name for this version. Needed for a Standard Schema, which is code and cannot be compared. */
  version: optional(textLike({ expected: 'a version name' })),
  /** What a new version must be to the latest one. */
  compatibility: oneOf(['none', 'backward', 'forward', 'full'], 'backward'),
};

export interface Config {
  readonly ensemble: EnsembleConfig;
  readonly znodes: Readonly<Record<string, string>>;
  readonly plugins: readonly PluginConfig[];
  readonly pipelines: readonly PipelineConfig[];
  readonly schemas: Readonly<Record<string, TopicSchemaConfig>>;
}

export interface StepConfig {
  readonly use: string;
  /** The plugin itself, if a program passed it instead of a name or path. `use` is then its name. */
  readonly inline?: Plugin;
  readonly options: unknown;
}
export type PluginConfig = StepConfig;

/** Keeps the place of a step or plugin that the configuration does not name: that is a problem of its own, and nothing is loaded. */
export const NO_STEP: StepConfig = Object.freeze({ use: '', options: undefined });

export interface HandlingConfig extends Omit<ValuesOf<typeof HANDLING_SETTINGS>, 'retry' | 'deadLetter'> {
  readonly retry: EventRetryPolicy;
  readonly deadLetter: { readonly topic: string } | null;
  readonly limits: HandlingLimits;
}

type PoolKeys = 'threads' | 'concurrency' | 'order' | 'timeoutMs' | 'memoryMiB';
export interface HandlerConfig extends StepConfig, HandlingConfig, Pick<ValuesOf<typeof HANDLER_SETTINGS>, PoolKeys> {}

type FlowKeys = 'name' | 'topic' | 'to' | 'inFlightMax' | 'overflow' | 'overflowMax' | 'overflowBytesMax';
export interface PipelineConfig extends Pick<ValuesOf<typeof PIPELINE_SETTINGS>, FlowKeys> {
  readonly generator: StepConfig | null;
  readonly propagator: StepConfig;
  readonly operators: readonly StepConfig[];
  readonly handler: HandlerConfig | null;
  /** The handler's settings or, for operators without a handler, the configuration's `handling`. */
  readonly handling: HandlingConfig;
}

type SchemaValues = ValuesOf<typeof TOPIC_SCHEMA_SETTINGS>;
export type TopicSchemaConfig = Partial<SchemaValues> & Pick<SchemaValues, 'version' | 'compatibility'>;

/** For items of a list: an invalid one keeps its place, so that problems of later ones name the right index. */
export function inPlace<Value>(inner: Field<Value>, otherwise: Value): Field<Value> {
  return { ...inner, read: (value, path, issues) => inner.read(value, path, issues) ?? otherwise };
}
