/**
 * One call of a user's code, on the thread where that code runs: an event, a timer, a task or a consumer's work (E410).
 *
 *     run ──▶ the call ─┬─ returns or throws ───────────────────────────────────┬──▶ onEnd, once
 *                       └─ times out, or is aborted ──▶ its grace ─┬─ it ends ──┤
 *                                                                  └─ overdue ──┘
 *
 * After its signal has aborted, it no longer matters what a call returns or throws: many libraries then end early without an error.
 * A call that returns at once costs no promise and no timer. attempt-kinds.ts says where the kinds differ.
 */

import { timeoutFailure } from '../../../core/events/results/failure.ts';
import { ATTEMPT_KINDS, type AttemptKind, graceMsOf } from '../../../core/events/scheduling/attempt-kinds.ts';
import { periodicChecks } from '../../kit/periodic-checks.ts';
import type { StartTimer } from './seams.ts';

/** Runs a call inside the plugins' contexts. @param values  one for each module, beginning with the module at index `from` */
export type EnterContexts = <Result>(values: readonly unknown[], call: () => Result, from?: number) => Result;

export type Ending<Value> =
  | { readonly type: 'returned'; readonly value: Value }
  | { readonly type: 'threw'; readonly error: unknown }
  | Interruption;

type Interruption =
  | { readonly type: 'timed out'; readonly reason: Error; readonly afterMs: number }
  | { readonly type: 'aborted'; readonly reason: Error };

/** What all attempts of one handler or consumer share, so that an attempt needs no closures of its own. */
export interface Caller<Work, Value> {
  readonly kind: AttemptKind;
  /** This timeout applies to attempts that have none of their own. */
  readonly timeoutMs: number;
  readonly startTimer: StartTimer;
  readonly enter?: EnterContexts | null | undefined;
  /** We await this before the call. Its time and its failure count as the call's. */
  prepare?(work: Work): unknown;
  /** Calls the user's code. */
  call(attempt: Attempt<Work, Value>): Value | Promise<Value>;
  /** The call's time is up, and it still runs. This comes before its signal aborts. */
  onTimeout?(attempt: Attempt<Work, Value>, afterMs: number): void;
  /** Reports the attempt's end, once. If the call is synchronous, this comes before `run` returns. */
  onEnd(attempt: Attempt<Work, Value>, ending: Ending<Value>): void;
}

/** A longer timer would fire at once. */
const TIMER_MAX_MS = 2 ** 31 - 1;

export class Attempt<Work, Value> {
  readonly work: Work;
  /** `overdue`: the attempt has ended, but its call has outlasted the grace, and continues unobserved. */
  status: 'running' | 'ended' | 'overdue' = 'running';
  readonly #caller: Caller<Work, Value>;
  #timeoutMs: number;
  #controller: AbortController | null = null;
  #interruption: Interruption | null = null;
  #stopTimer: (() => void) | null = null;
  /** True while the periodic checks count this attempt as work. An attempt that is abandoned before `run` never counts. */
  #isOpenWork = false;

  constructor(caller: Caller<Work, Value>, work: Work, timeoutMs = caller.timeoutMs) {
    this.work = work;
    this.#caller = caller;
    this.#timeoutMs = timeoutMs;
  }

  /** An AbortController costs more than an instant call, so it is created when someone asks. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#interruption !== null) this.#controller.abort(this.#interruption.reason);
    return this.#controller.signal;
  }

  get isAborted(): boolean {
    return this.#interruption !== null;
  }

  /**
   * An attempt's life. Every attempt begins here, and is reported by `#end`.
   * @param contexts  its values of the hook `callContext`
   */
  run(contexts?: readonly unknown[]): void {
    periodicChecks.beginWork();
    this.#isOpenWork = true;
    let called: Value | Promise<Value>;
    try {
      called = this.#caller.prepare === undefined ? this.#call(contexts) : this.#prepareAndCall(contexts);
    } catch (error) {
      return this.#end({ type: 'threw', error });
    }
    if (!(called instanceof Promise)) return this.#end({ type: 'returned', value: called });

    this.limitTo(this.#timeoutMs);
    called.then(
      (value) => this.#end({ type: 'returned', value }),
      (error: unknown) => this.#end({ type: 'threw', error }),
    );
  }

  /** Gives a running call this much time from now. */
  limitTo(timeoutMs = this.#caller.timeoutMs): void {
    this.#timeoutMs = timeoutMs;
    const limited = ATTEMPT_KINDS[this.#caller.kind].onTimeout === 'abort' ? this : undefined;
    this.#setTimer(timeoutMs, () => this.#timeOut(timeoutMs), limited);
  }

  /** Asks the call to stop. Only the first reason counts. */
  abort(reason: Error): void {
    if (this.status !== 'running' || this.isAborted) return;
    const interruption = { type: 'aborted', reason } as const;
    if (ATTEMPT_KINDS[this.#caller.kind].abortBeginsGrace) this.#beginGrace(interruption);
    this.#interrupt(interruption);
  }

  /** Aborts the call and never reports it, because its caller has closed. */
  abandon(reason: Error): void {
    this.status = 'ended';
    this.#release();
    if (!this.isAborted) this.#interrupt({ type: 'aborted', reason });
  }

  async #prepareAndCall(contexts: readonly unknown[] | undefined): Promise<Value> {
    await this.#caller.prepare?.(this.work);
    if (this.#interruption !== null) throw this.#interruption.reason;
    return await this.#call(contexts);
  }

  #call(contexts: readonly unknown[] | undefined): Value | Promise<Value> {
    const { enter } = this.#caller;
    if (contexts && enter) return enter(contexts, () => this.#caller.call(this));
    return this.#caller.call(this);
  }

  #timeOut(afterMs: number): void {
    const { noun, onTimeout } = ATTEMPT_KINDS[this.#caller.kind];
    this.#caller.onTimeout?.(this, afterMs);
    if (this.status !== 'running') return;
    if (onTimeout === 'warn') return this.#warnAgain(afterMs);

    const reason = new DOMException(`the ${noun} ${timeoutFailure(afterMs).message}`, 'TimeoutError');
    const interruption = { type: 'timed out', reason, afterMs } as const;
    this.#beginGrace(interruption);
    this.#interrupt(interruption);
  }

  /** The next warning comes when the call has taken twice as long. */
  #warnAgain(afterMs: number): void {
    const moreMs = Math.min(afterMs, TIMER_MAX_MS);
    this.#setTimer(moreMs, () => this.#timeOut(afterMs + moreMs));
  }

  #beginGrace(interruption: Interruption): void {
    this.#setTimer(graceMsOf(this.#timeoutMs, this.#caller.timeoutMs), () => this.#end(interruption, 'overdue'));
  }

  #interrupt(interruption: Interruption): void {
    this.#interruption = interruption;
    this.#controller?.abort(interruption.reason);
  }

  #end(ending: Ending<Value>, status: 'ended' | 'overdue' = 'ended'): void {
    if (this.status !== 'running') return;
    this.status = status;
    this.#release();
    this.#caller.onEnd(this, this.#interruption ?? ending);
  }

  #release(): void {
    this.#stopTimer?.();
    if (this.#isOpenWork) periodicChecks.endWork();
    this.#isOpenWork = false;
  }

  #setTimer(ms: number, onTime: () => void, limited?: this): void {
    this.#stopTimer?.();
    this.#stopTimer = this.#caller.startTimer(ms, onTime, limited);
  }
}
