/**
 * Runs one batch through one handler, on whichever thread: events in, outcomes out, never a throw.
 *
 * An outcome covers events that succeed or fail together: with `handle`, the successful events of one key (of all keys that
 * have no effects), and each failed event by itself;
 * with `handleBatch`, the whole batch. When an event fails, later events of its key are skipped, so that
 * none overtakes it. Failures travel as data, because an error loses its class and fields between threads.
 */

import type { DeadLetter, Delivery, HandlerResult } from '../../../../core/events/contracts.ts';
import { withTraceOf } from '../../../../core/events/envelope/trace-context.ts';
import { type Failure, failureOf } from '../../../../core/events/results/failure.ts';
import { parseHandlerResult } from '../../../../core/events/results/handler-result.ts';
import type { Handler } from '../../../../core/hooks/steps.ts';
import { clone } from '../../../../core/kit/clone.ts';

export type Outcome =
  | DoneOutcome
  | {
      readonly status: 'failed';
      readonly indexes: readonly number[];
      readonly failure: Failure;
      /** The plugin that failed. Default: the handler. */
      readonly by?: { readonly plugin: string; readonly hook: string };
    }
  /** Not attempted: runs again with the same attempt number. */
  | { readonly status: 'skipped'; readonly indexes: readonly number[] };

export interface DoneOutcome {
  readonly status: 'done';
  readonly indexes: readonly number[];
  readonly result: HandlerResult;
  /** State that is committed or rolled back with the result's transaction. */
  readonly staged?: StagedState;
  /** Dead letters of events that operators derived from these; written in the same transaction. */
  readonly letters?: readonly DeadLetter[];
  /** Derived events that were given up without a dead letter. */
  readonly skipped?: number;
}

/** Called when an event starts. @returns a function to call when it has ended */
export type EventStarted = () => () => void;

/** Operator state that waits for a transaction. One callback is called, once; none if the pipeline closes first. */
interface StagedState {
  /** Partitions that must still be assigned to this member, even if none of their deliveries is settled. */
  readonly partitions: readonly number[];
  committed(): void;
  /** @param why  `fenced`: another member may have changed the state of these partitions */
  aborted(why: 'refused' | 'fenced'): void;
}

/**
 * @param concurrency  how many events of different keys `handle` may process at once
 * @param started  called when an event starts, or with `handleBatch` the batch. Default: does nothing
 */
export async function handleBatch(
  handler: Handler,
  deliveries: readonly Delivery[],
  concurrency: number,
  started: EventStarted = () => () => {},
): Promise<readonly Outcome[]> {
  if (handler.handleBatch !== undefined) {
    const ended = started();
    return [await handleTogether(handler, deliveries).finally(ended)];
  }
  if (handler.handle !== undefined) return await handleByKey(handler, deliveries, { concurrency, started });
  return failAll(deliveries, 'the handler has neither handle nor handleBatch', 'final');
}

/** Fails the whole batch. @param how  `final`: another attempt would fail too. Default `retryable` */
export function failAll(
  deliveries: readonly unknown[],
  message: string,
  how: 'retryable' | 'final' = 'retryable',
): readonly Outcome[] {
  return [{ status: 'failed', indexes: [...deliveries.keys()], failure: { message, retryable: how === 'retryable' } }];
}

async function handleTogether(handler: Handler, deliveries: readonly Delivery[]): Promise<Outcome> {
  const indexes = deliveries.map((_, index) => index);
  try {
    const events = deliveries.map(({ event }) => event);
    return { status: 'done', indexes, result: portable(await handler.handleBatch?.(events, deliveries)) };
  } catch (error) {
    return { status: 'failed', indexes, failure: failureOf(error) };
  }
}

/** Events of one key run one after another; several keys run side by side, in the order of their first events. */
async function handleByKey(
  handler: Handler,
  deliveries: readonly Delivery[],
  { concurrency, started }: { readonly concurrency: number; readonly started: EventStarted },
): Promise<readonly Outcome[]> {
  const outcomes: Outcome[] = [];
  const runs = runsByKey(deliveries).values();
  const lane = async (): Promise<void> => {
    for (const run of runs) outcomes.push(...(await handleRun(handler, run, started)));
  };
  await Promise.all(Array.from({ length: Math.min(concurrency, deliveries.length) }, lane));
  return joinEffectless(outcomes);
}

/** Settling an outcome costs more than most handlers do. Those without effects cannot be refused, so they are settled as one. */
function joinEffectless(outcomes: readonly Outcome[]): readonly Outcome[] {
  const indexes: number[] = [];
  const others: Outcome[] = [];
  for (const outcome of outcomes) {
    if (outcome.status !== 'done' || hasEffects(outcome.result)) others.push(outcome);
    else for (const index of outcome.indexes) indexes.push(index);
  }
  return indexes.length === 0 ? others : [{ status: 'done', indexes, result: {} }, ...others];
}

function hasEffects({ znodes = [], events = [] }: HandlerResult): boolean {
  return znodes.length > 0 || events.length > 0;
}

interface Run {
  readonly indexes: number[];
  readonly deliveries: Delivery[];
}

function runsByKey(deliveries: readonly Delivery[]): readonly Run[] {
  const runs: Run[] = [];
  const byKey = new Map<string, Run>();
  for (const [index, delivery] of deliveries.entries()) {
    let run = delivery.key === null ? undefined : byKey.get(delivery.key);
    if (run === undefined) {
      run = { indexes: [], deliveries: [] };
      runs.push(run);
      if (delivery.key !== null) byKey.set(delivery.key, run);
    }
    run.indexes.push(index);
    run.deliveries.push(delivery);
  }
  return runs;
}

/** The successes of one run are one outcome: their effects are applied together, so none can overtake another. */
async function handleRun(
  handler: Handler,
  { indexes, deliveries }: Run,
  started: EventStarted,
): Promise<readonly Outcome[]> {
  const outcomes: Outcome[] = [];
  const results: HandlerResult[] = [];
  let failure: Failure | null = null;
  for (const delivery of deliveries) {
    const ended = started();
    try {
      results.push(traced(delivery, portable(await handler.handle?.(delivery.event, delivery))));
    } catch (error) {
      failure = failureOf(error);
      break;
    } finally {
      ended();
    }
  }
  const done = results.length;
  if (done > 0) outcomes.push({ status: 'done', indexes: indexes.slice(0, done), result: joined(results) });
  if (failure === null) return outcomes;
  outcomes.push({ status: 'failed', indexes: indexes.slice(done, done + 1), failure });
  if (done + 1 < indexes.length) outcomes.push({ status: 'skipped', indexes: indexes.slice(done + 1) });
  return outcomes;
}

/** One result with the effects of all. */
export function joined(results: readonly HandlerResult[]): HandlerResult {
  const [only] = results;
  if (only !== undefined && results.length === 1) return only;
  return {
    znodes: results.flatMap(({ znodes }) => znodes ?? []),
    events: results.flatMap(({ events }) => events ?? []),
  };
}

/** What a handler emits for one event joins the trace of that event. For a batch there is no single trace to join. */
function traced({ event: origin }: Delivery, result: HandlerResult): HandlerResult {
  if (result.events === undefined || origin.traceparent === undefined) return result;
  return { ...result, events: result.events.map(({ topic, event }) => ({ topic, event: withTraceOf(origin, event) })) };
}

/** Checks the result and clones its events here, because their `data` must be able to cross threads. */
function portable(value: unknown): HandlerResult {
  const result = parseHandlerResult(value);
  return result.events === undefined ? result : { ...result, events: clone(result.events) };
}
