/**
 * The data that passes between the three steps: E = G(t), P = T(E), H = P(E). It is plain, so it can cross threads.
 *
 * A generator yields events, a propagator delivers them (topic, partition, offset), a handler returns effects: znodes to
 * change and events to emit. Effects are data, never calls, so that the runtime can commit those of a batch together, find
 * out whether they were applied, and never apply them twice. The interfaces that plugins implement, which use promises, are
 * in core/hooks.
 */

import type { CloudEvent, EventInit } from './envelope/envelope.ts';
import type { RecordJson } from './envelope/record-json.ts';

/** One event as a propagator delivers it. Offsets of a partition ascend; a key belongs to one partition. */
export interface Delivery {
  readonly topic: string;
  readonly partition: number;
  /** Place within the partition, from 0. -1 for events that operators emit because time has passed. */
  readonly offset: number;
  readonly key: string | null;
  readonly event: CloudEvent;
  /** The timestamp of its record, milliseconds since 1970. Absent if the topic stores no records. */
  readonly timeMs?: number | undefined;
  /** Why the topic's schema refuses it. Only consumers of the program get such a delivery: in a pipeline it is a dead letter. */
  readonly schemaFault?: string | undefined;
  /** Set if the event is a request to this pipeline: its caller waits for the handler's `reply`. */
  readonly replyId?: string | undefined;
  /** The number of the partition's assignment (`Subscription.assignments`) by which it came. Absent: partitions never move. */
  readonly assignment?: number | undefined;
  /**
   * Identifies the data that `offset` belongs to. It changes when offsets start over: the topic is created again or moves to Kafka,
   * or a `memory` topic restarts (its ids begin with `memory-`). Absent: the propagator has none.
   */
  readonly topicId?: string | undefined;
  /** After operators, which may turn one event into several: its index among those of the same offset. Absent: 0. */
  readonly outputIndex?: number | undefined;
}

/** A change to the tree that a handler asks for. Missing parents are created. */
export type ZnodeEffect =
  /** Writes the value, whatever was there. */
  | { readonly type: 'put'; readonly path: string; readonly data: string }
  /** Deletes the znode if it is there. */
  | { readonly type: 'delete'; readonly path: string }
  /** Combines fields with the JSON object that the znode holds; a missing znode counts as an empty object. */
  | { readonly type: 'combine'; readonly path: string; readonly fields: CombineFields };

/** How to combine one field of a JSON object with a new value. */
export type Combination =
  | { readonly by: 'sum'; readonly value: number }
  | { readonly by: 'min'; readonly value: number }
  | { readonly by: 'max'; readonly value: number }
  | { readonly by: 'last'; readonly value: string | number | boolean | null }
  /**
   * Computed last, from two fields of the same object, and rounded: for instance a mean. The divisor may be a difference such as
   * `count - missing`, whose second field counts as 0 while it is absent.
   */
  | { readonly by: 'ratio'; readonly of: readonly [string, string]; readonly decimals: number };

export type CombineFields = Readonly<Record<string, Combination>>;

/** An event that a handler emits, and its topic. */
export interface EmittedEvent {
  readonly topic: string;
  readonly event: EventInit;
}

/** A handler's result. Applied completely or not at all, and only once, even if replies are lost. */
export interface HandlerResult {
  readonly znodes?: readonly ZnodeEffect[];
  readonly events?: readonly EmittedEvent[];
}

/** When a timer fires: after so many milliseconds, or at a time (a date, RFC 3339, or milliseconds since 1970). `onTimer` gets its `data`, which is JSON. */
export type TimerSetting =
  | { readonly afterMs: number; readonly data?: unknown }
  | { readonly at: { getTime(): number } | string | number; readonly data?: unknown };

/** The result of a handler whose plugin declares `state`. State and timers are committed with everything else. */
export interface StatefulResult<State = unknown> extends HandlerResult {
  /** The response to `runtime.request`, as JSON. It needs no `state`, and is ignored if the event is not a request. */
  readonly reply?: unknown;
  /** The key's new state, as JSON. Absent keeps it, and `null` deletes it. */
  readonly state?: State | null | undefined;
  /** The key's timers by name. Setting one replaces it, and `null` cancels it. Others stay as they are. */
  readonly timers?: Readonly<Record<string, TimerSetting | null | undefined>> | undefined;
}

/** An event that could not be generated or handled, with the cause and the number of attempts. */
export interface DeadLetter {
  readonly pipeline: string;
  readonly topic: string;
  /** Null for data that never became an event of the topic. */
  readonly partition: number | null;
  readonly offset: number | null;
  /** The event, or what the generator yielded instead of one. */
  readonly event: unknown;
  /** In a topic of dead letters: the record that the event was read from, if another program wrote it. */
  readonly record?: RecordJson;
  readonly attempts: number;
  /** When it was given up, RFC 3339. */
  readonly time: string;
  readonly cause: FailureCause;
}

export interface FailureCause {
  readonly plugin: string;
  readonly hook: string;
  readonly message: string;
  /** Of the plugin's error and its causes. Absent if no plugin threw, and in dead letters of earlier releases. */
  readonly stack?: string;
}
