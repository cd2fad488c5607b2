/**
 * What an operator is: one step of P = T(E), between the topic that a pipeline reads and the topics that it writes.
 *
 * An operator is a function of the event, its state, and the time that it is told. It promises nothing and waits for nothing, so
 * that what it returns, what it changed in its state and the offset of its events can be committed together: events are then
 * transformed exactly once, whatever is killed. State belongs to one partition of the pipeline's topic and moves with it.
 */

import type { CloudEvent, EventInit } from '../events/envelope/envelope.ts';
import type { StateStore } from '../events/state/state-table.ts';

export interface Operator {
  /**
   * What comes of one event, in order. Called for the events of a partition one after another. A throw fails the event: what it
   * changed in the state is undone.
   */
  apply(event: CloudEvent, scope: OperatorScope): Iterable<OperatorOutput>;
  /**
   * What is due because time has passed without events. Called about once a second for each partition none of whose events
   * waits, never in the middle of an `apply`; as much as fits into one transaction, the rest with the next call.
   */
  tick?(scope: TickScope): Iterable<OperatorOutput>;
}

/** Where to: the next operator of the pipeline (null), or straight to a topic, past those that follow. */
export interface OperatorOutput {
  readonly event: EventInit;
  readonly topic: string | null;
  /**
   * The operator could not use this event. It is counted under its cause and not as handled, and the first of each cause is logged.
   * It goes to `topic`, with the cause in the attribute `discardcause`; with `topic: null` it goes nowhere.
   */
  readonly discard?: Discard;
}

export interface Discard {
  /** One of a few fixed names, such as `late` or `no-key`: it becomes a label of a metric. */
  readonly cause: string;
  /** For the log: which event, why, and what to change. */
  readonly detail: string;
}

export interface TickScope extends OperatorScope {
  /**
   * How long the pipeline has run since it was started or resumed, in milliseconds. Silence before that says nothing: events may have
   * been held up on their way to the topic.
   */
  readonly runningMs: number;
}

export interface OperatorScope {
  /** Of this operator in this partition, and nobody else's. */
  readonly state: StateStore;
  readonly partition: number;
  /** Time of handling, milliseconds since 1970. Event time is in the event. */
  readonly nowMs: number;
}
