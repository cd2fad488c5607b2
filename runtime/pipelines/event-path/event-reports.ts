/**
 * Reports the attempts of a handler's events and timers. A thread gets its events in advance, so we learn of a call only after its
 * end. Its outcome comes later still, because a result that cannot be committed is a failure. Each event of a batch is one attempt.
 *
 * The calls of a job or a workflow are no attempts. But they say which runs they have ended, and whether `run` has thrown.
 */

import type { StateView } from '../../../core/events/entries/state-view.ts';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import type { Failure } from '../../../core/events/results/failure.ts';
import { errorFrom } from '../../../core/events/results/task-changes.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import {
  type AttemptFacts,
  type AttemptOutcome,
  AttemptReport,
  dueAtMsOf,
} from '../../events/shared/attempt-reports.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { CheckedPipeline } from '../base/config/check-pipelines.ts';
import { errorIn, type WatchedCall } from '../base/handler/call-watch.ts';
import type { CallWatcher } from '../base/handler/handler-runner.ts';

interface EventReportsOptions {
  readonly pipeline: string;
  readonly view?: StateView | undefined;
  readonly hooks: HookTable;
  readonly seams: Seams;
}

interface EndedCall {
  readonly call: WatchedCall;
  /** As they were during the call. */
  readonly facts: AttemptFacts;
}

export class EventReports implements CallWatcher {
  readonly #options: EventReportsOptions;
  readonly #calls = new WeakMap<PendingEvent, EndedCall>();

  constructor(options: EventReportsOptions) {
    this.#options = options;
  }

  get isOn(): boolean {
    return this.#options.hooks.watchesAttempts;
  }

  onCalled(event: PendingEvent, call: WatchedCall): void {
    if (event.kind.callsHandler) this.#calls.set(event, { call, facts: this.#factsOf(event, call.startedAtMs) });
  }

  /** Does nothing for an event that has neither been called nor failed. */
  end(event: PendingEvent, outcome: AttemptOutcome, failure?: Failure): void {
    if (!this.isOn) return;
    const { hooks, view, seams } = this.#options;
    // A thread or a process that ends reports no call.
    if (failure !== undefined && !this.#calls.has(event))
      this.onCalled(event, { startedAtMs: seams.clock.now(), ms: 0, notes: undefined });
    const ended = this.#calls.get(event);
    if (ended === undefined) return;
    this.#calls.delete(event);

    const { call, facts } = ended;
    const cause = event.delivery.event;
    if (view?.runs !== undefined) {
      if (outcome === 'done') this.#reportTurn(call, { ...facts, kind: 'run', name: view.runs.name }, cause);
      return;
    }
    const error = call.notes?.error ? errorIn(call.notes.error) : failure && errorOf(failure);
    const isFirst = facts.kind !== 'onFailure' && !event.failure;
    const dueAtMs = isFirst ? dueAtMsOf(cause, event.delivery.timeMs) : null;
    new AttemptReport(hooks, facts, cause).end({ outcome, ms: call.ms, error }, dueAtMs);
  }

  #reportTurn({ notes = {}, ms }: WatchedCall, facts: AttemptFacts, cause: CloudEvent): void {
    const { hooks, pipeline } = this.#options;
    for (const status of notes.endedRuns ?? []) {
      hooks.meter?.countRun(pipeline, status);
      hooks.runEnded.call(pipeline, status);
    }
    if (notes.error === undefined) return;
    new AttemptReport(hooks, facts, cause).end({ outcome: 'failed', ms, error: errorIn(notes.error) }, null);
  }

  #factsOf({ delivery, kind, attempt, givenUp }: PendingEvent, startedAtMs: number): AttemptFacts {
    const { pipeline } = this.#options;
    const { key, event } = delivery;
    const timer = kind.timerOf?.(event);
    const name = timer?.name ?? event.type;
    if (givenUp !== null) return { kind: 'onFailure', pipeline, key, name, attempt: 1, startedAtMs };
    return { kind: timer ? 'timer' : 'event', pipeline, key, name, attempt, startedAtMs };
  }
}

export function attemptKindsOf({ handler, operators }: CheckedPipeline): readonly AttemptFacts['kind'][] {
  if (handler === null) return operators[0]?.recipe.hasCalls ? ['event'] : [];
  const runs = handler.view?.runs;
  if (runs !== undefined) return runs.startRules.isJob ? ['job', 'onFailure'] : ['step', 'undo', 'run', 'onFailure'];
  const kinds: AttemptFacts['kind'][] = ['event'];
  if (handler.hasState) kinds.push('timer');
  if (handler.hasTasks) kinds.push('task');
  if (handler.hasOnFailure) kinds.push('onFailure');
  return kinds;
}

/** For a failure that the runtime has found. A timeout looks as a task's does. */
export function errorOf({ message, isTimeout, code }: Failure): Error {
  if (isTimeout) return errorFrom({ name: 'TimeoutError', message, code: 'timeout' });
  return errorFrom({ name: 'Error', message, ...(code !== undefined && { code }) });
}
