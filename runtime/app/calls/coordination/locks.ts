/**
 * Runs work under locks.
 *
 *     wait in line ──▶ wait for this process's last holder ──▶ work ──▶ release
 *
 * The second wait matters only if that holder has lost the lock, and its work has not ended yet. Against another process in that state,
 * only the token helps.
 */

import { messageOf } from '../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { type FencingToken, HoldLostError } from '../../../client/recipes/hold.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { retry } from '../../../kit/retry.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import type { Recipes, Turn } from './recipes.ts';

/**
 * We warn if a call waits this long for a lock that its own process holds. The call may have been made inside that lock, and would
 * then wait forever.
 */
const WARN_AFTER_MS = 30_000;

/** What the work of `lock` gets. */
export interface HeldLock {
  /** Aborts when the lock is in doubt, when the app stops, and with the signal that you have passed. */
  readonly signal: AbortSignal;
  /** `token.zxid` rises with each holder. Send it with your writes, so that other systems can refuse those of an earlier holder. */
  readonly token: FencingToken;
}

interface LocksOptions {
  readonly recipes: () => Promise<Recipes>;
  /** Aborts at the next stop. */
  readonly stopping: () => AbortSignal;
  readonly seams: Required<Seams>;
}

interface LockCall {
  /** Ends the wait. */
  readonly waiting: AbortSignal;
  /** Aborts the work. */
  readonly signal: AbortSignal | undefined;
  /** If set, the call does not wait for a lock that is taken, and rejects with this error. */
  readonly ifTaken: Error | undefined;
}

interface Holder {
  readonly turn: Turn;
  /** Resolves when its work has ended. */
  readonly ended: Promise<void>;
  readonly end: () => void;
  hasWarned: boolean;
}

export class Locks {
  /** How many calls wait for a lock. */
  waiting = 0;
  readonly #options: LocksOptions;
  readonly #holders = new Map<string, Holder>();

  constructor(options: LocksOptions) {
    this.#options = options;
  }

  async run<Result>(path: string, work: (lock: HeldLock) => Result | Promise<Result>, call: LockCall): Promise<Result> {
    const stopping = this.#options.stopping();
    const { turn, end } = await withAnySignal([call.waiting, stopping], (until) => this.#acquire(path, until, call));
    const onLost = (): void => this.#options.seams.log.warn(`lock ${path} is lost: ${messageOf(turn.signal.reason)}`);
    turn.signal.addEventListener('abort', onLost);
    const [outcome] = await Promise.allSettled([
      withAnySignal([turn.signal, stopping, call.signal], async (signal) => {
        signal.throwIfAborted();
        return await work({ signal, token: turn.token });
      }),
    ]);
    // The signal is not enough to tell whether the lock was lost. Work that has blocked the thread ends before the timer that would
    // abort the signal can fire.
    const { isHeld } = turn;
    end();
    const releasing = turn.release();
    releasing.catch(() => {});
    if (!isHeld)
      throw turn.signal.reason ?? new HoldLostError(stopping.aborted ? 'CLOSED' : 'SESSION_IN_DOUBT', turn.token.path);
    await releasing;
    if (outcome.status === 'fulfilled') return outcome.value;
    // Node.js's own functions wrap a signal's reason. Only the stop's reason tells a handler to use no attempt.
    const { name, cause } = propertiesOf(outcome.reason);
    throw stopping.aborted && name === 'AbortError' && cause === stopping.reason ? cause : outcome.reason;
  }

  /** Waits for the running work, and then releases what is left. @returns false if something was left */
  async end(withinMs: number): Promise<boolean> {
    const { startTimer, log } = this.#options.seams;
    const holders = [...this.#holders];
    if (holders.length === 0) return true;
    await new Promise<void>((resolve) => {
      const stopTimer = startTimer(withinMs, resolve);
      void Promise.all(holders.map(([, { ended }]) => ended))
        .then(stopTimer)
        .then(resolve);
    });
    const late = holders.filter(([path, holder]) => this.#holders.get(path) === holder);
    for (const [path, { turn, end }] of late) {
      log.warn(`the work of lock ${path} did not end within ${withinMs} ms (stopTimeoutMs), so it loses the lock`);
      end();
      turn.release().catch(() => {});
    }
    return late.length === 0;
  }

  async #acquire(path: string, signal: AbortSignal, { ifTaken }: LockCall): Promise<Holder> {
    const stopTimer = this.#warnOfOwnHolder(path);
    this.waiting += 1;
    try {
      for (;;) {
        signal.throwIfAborted();
        const turn = await this.#takeTurn(path, signal, ifTaken);
        try {
          for (let last = this.#holders.get(path); last !== undefined; last = this.#holders.get(path)) {
            if (ifTaken !== undefined) throw ifTaken;
            await raceAbort(last.ended, signal);
          }
          signal.throwIfAborted();
          if (turn.isHeld) return this.#hold(path, turn);
        } finally {
          if (this.#holders.get(path)?.turn !== turn) turn.release().catch(() => {});
        }
      }
    } finally {
      this.waiting -= 1;
      stopTimer();
    }
  }

  async #takeTurn(path: string, signal: AbortSignal, ifTaken: Error | undefined): Promise<Turn> {
    const { recipes: open, seams } = this.#options;
    const line = { path, name: 'lock-' } as const;
    const onFailure = (error: unknown, attempt: number): void => {
      if (attempt === 1) seams.log.warn(`the wait for lock ${path} begins again: ${messageOf(error)}`);
    };
    const recipes = await open();
    const take = () => (ifTaken === undefined ? recipes.waitForTurn(line, signal) : recipes.tryTurn(line, signal));
    const turn = await retry(take, { time: seams, signal, onFailure });
    if (turn === null) throw ifTaken;
    return turn;
  }

  #hold(path: string, turn: Turn): Holder {
    const { promise: ended, resolve: onEnded } = Promise.withResolvers<void>();
    const end = (): void => {
      if (this.#holders.get(path) === holder) this.#holders.delete(path);
      onEnded();
    };
    const holder = { turn, ended, end, hasWarned: false };
    this.#holders.set(path, holder);
    return holder;
  }

  /** @returns a function that cancels the warning */
  #warnOfOwnHolder(path: string): () => void {
    const { startTimer, log } = this.#options.seams;
    return startTimer(WARN_AFTER_MS, () => {
      const holder = this.#holders.get(path);
      if (holder === undefined || holder.hasWarned) return;
      holder.hasWarned = true;
      const hint = 'A lock is not re-entrant: if its work asks for it again, that call waits forever';
      log.warn(`a call has waited ${WARN_AFTER_MS / 1000} s for lock ${path}, which this process holds. ${hint}`);
    });
  }
}
