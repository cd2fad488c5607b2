/** The services that the app's handlers call. They outlive every process, note each call, and wait and fail as the work asks. */

import type { Attempt, Mishap, Work } from '../auditor/history.ts';
import type { Host } from '../contracts.ts';

/** For each attempt. The longest `waitMs` is shorter, but outlasts a stop. */
export const TIMEOUT_MS = 20_000;
export const RETRY = { attempts: 4, delayMs: 600, maxDelayMs: 2000 };

export interface Caller extends Pick<Attempt, 'pipeline' | 'key' | 'part'> {
  readonly signal: AbortSignal;
  readonly token?: string;
}

/** Does a piece of work. `body` replaces its wait. */
export type Perform = (work: Work, caller: Caller, body?: () => Promise<void>) => Promise<void>;

interface MishapRule {
  /** How many calls it strikes, or all until the repair. */
  readonly calls: number | 'until repaired';
  strike(host: Host, signal: AbortSignal): Promise<Error>;
}

const MISHAPS: Readonly<Record<Exclude<Mishap, 'none'>, MishapRule>> = {
  throws: { calls: 2, strike: async () => new Error('the service is busy') },
  unavailable: { calls: 3, strike: async ({ library }) => new library.plugin.UnavailableError('the service is down') },
  later: {
    calls: 1,
    strike: async ({ library }) => new library.plugin.RetryLaterError('not ready', 3000, { usesAttempt: false }),
  },
  hangs: {
    calls: 1,
    strike: ({ thread }, signal) => thread.sleep(10 * TIMEOUT_MS, signal).then(() => new Error('it was never aborted')),
  },
  broken: { calls: 'until repaired', strike: async () => new Error('the service is broken') },
  fatal: {
    calls: 'until repaired',
    strike: async ({ library }) => new library.plugin.NonRetryableError('the service refuses'),
  },
};

export class Outside {
  readonly attempts: Attempt[] = [];
  readonly #stamp: () => number;
  readonly #note: (text: string) => void;
  /** The ids of the work that has met a lasting mishap, and whether that was repaired since. */
  readonly #repairs = new Map<string, boolean>();
  #isAllRepaired = false;
  #processes = 0;

  constructor(stamp: () => number, note: (text: string) => void) {
    this.#stamp = stamp;
    this.#note = note;
  }

  /** Fixes what has failed so far. */
  repair(): void {
    for (const id of this.#repairs.keys()) this.#repairs.set(id, true);
  }

  repairAll(): void {
    this.#isAllRepaired = true;
  }

  connect(host: Host): Perform {
    const process = ++this.#processes;
    return async (work, { signal, token, ...caller }, body) => {
      const end = this.#begin({ ...caller, id: work.id, token, process });
      const onAbort = (): void => end('aborted');
      const forget = host.thread.onEnd(() => end('killed'));
      signal.addEventListener('abort', onAbort);
      const mishap = this.#mishapFor(work, caller.part);
      try {
        signal.throwIfAborted();
        if (body !== undefined) await body();
        else if (work.waitMs > 0) await host.thread.sleep(work.waitMs, signal);
        if (mishap !== undefined) throw await mishap.strike(host, signal);
        end('returned');
      } finally {
        end('threw');
        forget();
        signal.removeEventListener('abort', onAbort);
      }
    };
  }

  /** @returns a function that notes its end. Only the first call counts */
  #begin(what: Omit<Attempt, 'began' | 'ended' | 'how'>): (how: Attempt['how']) => void {
    const attempt: Attempt = { ...what, began: this.#stamp(), ended: Infinity, how: 'open' };
    const index = this.attempts.push(attempt) - 1;
    const name = `${what.pipeline} ${what.key}: ${what.part} of ${what.id} in process ${what.process}`;
    this.#note(`${name} begins`);
    return (how) => {
      if (this.attempts[index] !== attempt) return;
      this.attempts[index] = { ...attempt, ended: this.#stamp(), how };
      this.#note(`${name}: ${how}`);
    };
  }

  #mishapFor({ id, mishap }: Work, part: string): MishapRule | undefined {
    if (mishap === 'none') return undefined;
    const rule = MISHAPS[mishap];
    if (rule.calls !== 'until repaired')
      return this.attempts.filter((one) => one.id === id && one.part === part).length <= rule.calls ? rule : undefined;
    if (this.#isAllRepaired || this.#repairs.get(id) === true) return undefined;
    this.#repairs.set(id, false);
    return rule;
  }
}

/** For a function that has no way to set failing work aside. */
export function withoutLastingMishap(work: Work): Work {
  return work.mishap === 'throws' || work.mishap === 'unavailable' ? work : { ...work, mishap: 'none' };
}

/** Writes the numbers below `count` to a stream, from its checkpoint on. */
export async function writeChunks(
  { thread }: Host,
  { count, waitMs }: { readonly count: number; readonly waitMs: number },
  context: {
    readonly signal: AbortSignal;
    readonly resumed: unknown;
    write(chunk: unknown): void;
    checkpoint(value: unknown): Promise<void>;
  },
): Promise<void> {
  for (let index = Number(context.resumed ?? 0); index < count; index += 1) {
    context.write(index);
    if (index === 0) await context.checkpoint(1);
    if (waitMs > 0) await thread.sleep(waitMs / count, context.signal);
  }
}
