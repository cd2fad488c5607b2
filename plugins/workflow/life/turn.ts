/** One call of the handler for a run. It collects the replies and timers of its commit, and the `Run` collects the rest. */

import type { Watch } from '../../../core/events/entries/run-kind.ts';
import {
  type CloudEvent,
  type LaterReply,
  RequestError,
  type Timer,
  type TimerSetting,
} from '../../../core/hooks/index.ts';
import { traceAndPriorityOf } from '../../runs/attempts.ts';
import { repliesWith } from '../../runs/callers.ts';
import { messageOf, recordOf, stackOf } from '../../runs/errors.ts';
import type { Warn } from '../../runs/scope.ts';
import type { CachedRun, RunningAttempt } from '../replay/cache.ts';
import type { Workflow } from '../replay/replay.ts';
import { hasFired } from '../steps/waits.ts';
import type { RunHead, Stuck } from '../stored/head.ts';
import { labelsOf } from '../stored/labels.ts';
import type { StoredEvent, StoredStep } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import { holdRun, setCallers, withdrawReturn } from '../stored/transitions.ts';
import { errorOfRun } from './on-failure.ts';

export class Turn {
  readonly cached: CachedRun;
  readonly run: Run;
  readonly workflow: Workflow;
  readonly warn: Warn;
  readonly replies: LaterReply[] = [];
  readonly timers: Record<string, TimerSetting | null> = {};
  /** This turn's timer. Its data is the deadline that it was set for, so firing it early ends only that wait. */
  timer: Timer | undefined;
  event: StoredEvent | undefined;
  watch: Watch | undefined;
  /** Whether this turn has replaced the key's run, or its round. */
  hasReplaced = false;
  /** Whether the turn's event is a request that gets an error. Its caller may send it again. */
  hasRefused = false;
  /** The earliest time at which the run has something to do. */
  wakeAtMs = Infinity;
  /** The pending steps that `run` still asks for. Set only if a deploy has dropped or renamed others. */
  awaited: ReadonlySet<StoredStep> | undefined;
  readonly #running: () => Iterable<RunningAttempt>;

  constructor(cached: CachedRun, running: () => Iterable<RunningAttempt>) {
    this.cached = cached;
    this.run = cached.run;
    this.workflow = cached.services.workflow;
    this.warn = cached.services.warn;
    this.#running = running;
  }

  result() {
    const { run, timers, replies, awaited } = this;
    const labels = labelsOf(run, { undoing: this.cached.toUndo?.at(-1), awaited });
    return Object.assign(
      run.takeChanges(),
      { labels, timers, stream: this.hasReplaced ? null : undefined },
      traceAndPriorityOf(run.start?.event),
      replies.length > 0 && { replies },
    );
  }

  /** The number of each running attempt, by step. */
  runningAttempts(): ReadonlyMap<string, number> {
    return new Map(Array.from(this.#running(), ({ step, attempt }) => [step, attempt]));
  }

  get isInStep(): boolean {
    return this.runningAttempts().size > 0;
  }

  /** Whether that time has come. If not, the run wakes for it. Work without a time is always due. */
  readonly isDue = (atMs = 0): boolean => {
    if (atMs <= this.run.nowMs || hasFired(this.timer, atMs)) return true;
    this.wakeBy(atMs);
    return false;
  };

  wakeBy(atMs: number): void {
    this.wakeAtMs = Math.min(this.wakeAtMs, atMs);
  }

  /** Stops the whole run until a retry. `why` says why a deploy is at fault. */
  hold(error: unknown, { why, retryVersion }: { readonly why?: string } & Pick<Stuck, 'retryVersion'> = {}): void {
    const { head, result } = this.run;
    const stuck = {
      error: [why, messageOf(error)].filter(Boolean).join(': '),
      stack: stackOf(error),
      failure: recordOf(error),
      retryVersion,
    };
    holdRun(head, stuck);
    this.watch?.threw(typeof error === 'string' ? new Error(error) : error);
    if (result === undefined) withdrawReturn(head);
  }

  /** Gives up this turn's event. A request gets an error, and any other event becomes a dead letter. */
  refuse(event: CloudEvent, caller: string | null, why: string): void {
    this.hasRefused = caller !== null;
    if (caller === null) this.run.addLetter(event, why);
    else this.replies.push({ to: caller, error: new RequestError('failed', why) });
  }

  /** Gives all callers the run's result or error. */
  answer(): void {
    const { head, result } = this.run;
    const { status, callers } = head;
    setCallers(head, []);
    if (status === 'done') this.replies.push(...repliesWith(result?.value, callers));
    else this.replies.push(...callers.map((to) => ({ to, error: errorForCaller(head) })));
  }
}

function errorForCaller(head: RunHead): RequestError {
  const { status, error: message = '' } = head;
  if (status === 'cancelled') return new RequestError('cancelled', message);
  const refusal = new RequestError('failed', message);
  if (status === 'failed') Object.assign(refusal, { cause: errorOfRun(head) });
  return refusal;
}
