/** The services that the app's handlers call. They outlive every process, note each call, and wait and fail as the work asks. */

import { ATTEMPTS, type Attempt, CHUNKS, type Mishap, pieceOf, type Save, type Work } from '../auditor/history.ts';
import type { Host } from '../contracts.ts';

/** For each attempt. The longest `waitMs` is shorter, but outlasts a stop. */
export const TIMEOUT_MS = 20_000;
export const RETRY = { attempts: ATTEMPTS, delayMs: 600, maxDelayMs: 2000 };
/** A disk that is nearly full still takes smaller commits. */
const LARGE_CHUNK_LENGTH = 34_000;
const LONG_WORK_MS = 3000;

/** The context of a task or a job. */
interface Stream {
  readonly signal: AbortSignal;
  readonly resumed: unknown;
  write(chunk: unknown): void;
  checkpoint(value: unknown): Promise<void>;
}

export interface Caller extends Pick<Attempt, 'pipeline' | 'key' | 'part' | 'item' | 'version'> {
  readonly signal: AbortSignal;
  readonly token?: string;
  /** The work writes its progress to it. */
  readonly stream?: Stream | undefined;
  /** The work begins with this. */
  prepare?(): Promise<void>;
}

/** Does a piece of work. */
export type Perform = (work: Work, caller: Caller) => Promise<void>;

interface MishapRule {
  /** How many calls it strikes, or all until the repair. */
  readonly calls: number | 'until repaired';
  readonly retryAfterMs?: number;
  strike(host: Host, signal: AbortSignal): Promise<Error>;
}

function retryAfter(retryAfterMs: number, usesAttempt: boolean): MishapRule {
  return {
    calls: 1,
    retryAfterMs,
    strike: async ({ library }) => new library.plugin.RetryLaterError('not ready', retryAfterMs, { usesAttempt }),
  };
}

const MISHAPS: Readonly<Record<Exclude<Mishap, 'none'>, MishapRule>> = {
  throws: { calls: 2, strike: async () => new Error('the service is busy') },
  unavailable: { calls: 3, strike: async ({ library }) => new library.plugin.UnavailableError('the service is down') },
  later: retryAfter(3000, false),
  // Restarts and operations fall into this backoff.
  'much-later': retryAfter(25_000, true),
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
  readonly saves: Save[] = [];
  readonly #stamp: () => number;
  readonly #note: (text: string) => void;
  /** The ids of the work that has met a lasting mishap, and whether that was repaired since. */
  readonly #repairs = new Map<string, boolean>();
  #isAllRepaired = false;
  readonly #onBegun = new Map<string, () => void>();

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

  untilBegun(id: string, part = 'run'): Promise<void> {
    return new Promise((resolve) => this.#onBegun.set(`${part} ${id}`, resolve));
  }

  connect(host: Host, process: number): Perform {
    return async (work, { signal, token, stream, prepare, ...caller }) => {
      const mishap = this.#mishapFor(work, caller);
      const end = this.#begin(host, { ...caller, id: work.id, token, process, retryAfterMs: mishap?.retryAfterMs });
      const onAbort = (): void => end('aborted');
      const forget = host.thread.onEnd(() => end('killed'));
      signal.addEventListener('abort', onAbort);
      try {
        signal.throwIfAborted();
        if (prepare !== undefined) await prepare();
        if (stream !== undefined) await this.#writeChunks(host, work, stream);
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

  /** Continues from the checkpoint. Long work has more of those, but never after its last chunk, so a retry repeats chunks. */
  async #writeChunks(host: Host, { id, waitMs }: Work, stream: Stream): Promise<void> {
    const isLarge = waitMs >= LONG_WORK_MS;
    for (let index = Number(stream.resumed ?? 0); index < CHUNKS; index += 1) {
      stream.write(String(index).padEnd(isLarge ? LARGE_CHUNK_LENGTH : 0));
      if (index < (isLarge ? CHUNKS - 1 : 1)) {
        const saved = stream.checkpoint(index + 1);
        await (isLarge ? this.#watch(saved, id, host, stream.signal) : saved);
      }
      if (waitMs > 0) await host.thread.sleep(waitMs / CHUNKS, stream.signal);
    }
  }

  async #watch(saved: Promise<void>, id: string, { thread }: Host, signal: AbortSignal): Promise<void> {
    const { disk } = thread.computer;
    const [began, freeBefore] = [this.#stamp(), disk.freeBytes];
    const error = await saved.then(() => undefined, String);
    const freeBytes = Math.max(freeBefore, disk.freeBytes);
    if (!signal.aborted) this.saves.push({ id, began, ended: this.#stamp(), freeBytes, error });
    await saved;
  }

  /** @returns a function that notes its end. Only the first call counts */
  #begin({ thread }: Host, what: Omit<Attempt, 'began' | 'ended' | 'how'>): (how: Attempt['how']) => void {
    const attempt: Attempt = { ...what, began: this.#stamp(), ended: Infinity, how: 'open' };
    const index = this.attempts.push(attempt) - 1;
    const name = `${what.pipeline} ${what.key}: ${pieceOf(attempt)} in process ${what.process}`;
    this.#note(`${name} begins${thread.isPooled ? ' on a worker thread' : ''}`);
    this.#onBegun.get(`${what.part} ${what.id}`)?.();
    return (how) => {
      if (this.attempts[index] !== attempt) return;
      this.attempts[index] = { ...attempt, ended: this.#stamp(), how };
      this.#note(`${name}: ${how}`);
    };
  }

  #mishapFor({ id, mishap }: Work, { part, item }: Pick<Caller, 'part' | 'item'>): MishapRule | undefined {
    if (mishap === 'none') return undefined;
    const rule = MISHAPS[mishap];
    const earlier = this.attempts.filter((one) => one.id === id && one.part === part && one.item === item);
    if (rule.calls !== 'until repaired') return earlier.length < rule.calls ? rule : undefined;
    if (this.#isAllRepaired || this.#repairs.get(id) === true) return undefined;
    this.#repairs.set(id, false);
    return rule;
  }
}

/** For a function that has no way to set failing work aside. */
export function withoutLastingMishap(work: Work): Work {
  return work.mishap === 'throws' || work.mishap === 'unavailable' ? work : { ...work, mishap: 'none' };
}
