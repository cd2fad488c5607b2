/**
 * The memory that one thread spends on caches and on work in flight, for all its pipelines together (E370).
 *
 * Work goes first, and caches get what it leaves. Sizes are estimates, and the host uses the same heap. So the budget also gets the
 * measured use, and caches shrink when that is high, even if the host is the cause.
 *
 * Caches also shrink at rest: a sweep drops the items that nobody has used for their `keepMs`. Once few such items are left, the sweeps end.
 */

/** Of the thread's limit. */
const SHARE = { all: 0.4, work: 0.25, caches: 0.25, cachesMin: 1 / 256 } as const;
/** A large heap is the host's: more than this would only make its collections slower. */
const CACHES_BYTES_MAX = 256 << 20;
/** V8 collects at the latest halfway between what is alive and its limit, so garbage alone does not fill this much. */
export const HIGH_USE = 0.7;
export const SWEEP_MS = 1000;
/**
 * How long to keep an unused item that is cheap to read again. V8 shrinks its heap about eight seconds after a burst, and an idle process
 * may never collect what we drop later.
 */
export const SHORT_KEEP_MS = 2000;
/** This much stays at rest, so that a quiet app has warm caches, and needs no sweeps. */
const RESTING_BYTES = 1 << 20;

/** Counts what you cache towards the memory budget of your thread. */
export interface CacheAccount {
  /**
   * Call it at each use of an item. Once memory is needed, the items that were unused longest get a call of `evict`, and must go.
   * @param keepMs  an item that has been unused for this long may go even if there is room. Default: it stays
   */
  hold(key: string, bytes: number, evict: () => void, keepMs?: number): void;
  /** Stops counting an item, without a call of `evict`. */
  release(key: string): void;
}

/** The bytes that one user has in flight. It costs nothing while they are 0. */
export interface WorkAccount {
  bytes: number;
  /** What it may add. It always gets an equal part of the budget, so work that is stuck elsewhere cannot stop it. */
  readonly room: number;
  /** It has no room, and the measured use is high. For users whose own limit holds as long as the memory allows. */
  readonly isCrowded: boolean;
}

interface CachedItem {
  readonly bytes: number;
  readonly evict: () => void;
  /** Each sweep counts it down. Infinity: the item stays until memory is needed. */
  keepMs: number;
}

export class MemoryBudget {
  /** It may shrink once the configuration is read. */
  limitBytes: number;
  workBytes = 0;
  cachedBytes = 0;
  evictions = 0;
  busyAccounts = 0;
  readonly #measure: () => number;
  /** In the order of their last use. */
  readonly #cached = new Set<CachedItem>();
  readonly #schedule: (sweep: () => void) => void;
  /** The part of `cachedBytes` that sweeps may drop. */
  #expiringBytes = 0;
  #isSweepScheduled = false;

  /**
   * @param measure  returns the share of the limit that is in use, garbage included
   * @param schedule  calls back once, after `SWEEP_MS`
   */
  constructor(limitBytes: number, measure: () => number, schedule: (sweep: () => void) => void = () => {}) {
    this.#schedule = schedule;
    this.limitBytes = limitBytes;
    this.#measure = measure;
  }

  get bytesMax(): number {
    return SHARE.all * this.limitBytes;
  }

  get workBytesMax(): number {
    return SHARE.work * this.limitBytes;
  }

  get #cachesBytesMax(): number {
    return Math.min(SHARE.caches * this.limitBytes, CACHES_BYTES_MAX);
  }

  get isUseHigh(): boolean {
    return this.#measure() > HIGH_USE;
  }

  /**
   * @param usefulBytes  where more would gain no speed
   * @param signal  closes the account, whose bytes then stay 0
   */
  workAccount(usefulBytes = Infinity, signal?: AbortSignal): WorkAccount {
    const account = new Account(this, usefulBytes);
    if (signal?.aborted) account.close();
    signal?.addEventListener('abort', () => account.close(), { once: true });
    return account;
  }

  cacheAccount(): CacheAccount & { close(): void } {
    const items = new Map<string, CachedItem>();
    let isClosed = false;
    const release = (key: string): void => {
      const item = items.get(key);
      if (item === undefined) return;
      items.delete(key);
      this.#cached.delete(item);
      this.cachedBytes -= item.bytes;
      if (item.keepMs < Infinity) this.#expiringBytes -= item.bytes;
    };
    const hold = (key: string, bytes: number, onEvicted: () => void, keepMs = Infinity): void => {
      if (!(bytes >= 0)) throw new RangeError(`expected a number of bytes, found ${bytes}`);
      if (!(keepMs >= 0)) throw new RangeError(`expected a number of milliseconds, found ${keepMs}`);
      if (isClosed) return;
      const evict = (): void => {
        release(key);
        onEvicted();
      };
      // Otherwise two large items would evict each other at every use. The measured use covers the rest.
      const item = { bytes: Math.ceil(Math.min(bytes, this.#cachesBytesMax / 4)), evict, keepMs };
      release(key);
      items.set(key, item);
      this.#cached.add(item);
      this.cachedBytes += item.bytes;
      if (keepMs < Infinity) this.#expiringBytes += item.bytes;
      this.trim();
      this.#sweepLater();
    };
    const close = (): void => {
      isClosed = true;
      for (const key of items.keys()) release(key);
    };
    return { hold, release, close };
  }

  /** Evicts what does not fit, except the item that was used last. */
  trim(): void {
    const left = Math.max(this.bytesMax - this.workBytes, this.#cachesBytesMax / 2);
    const [tight, usual] = [SHARE.cachesMin * this.limitBytes, Math.min(this.#cachesBytesMax, left)];
    // Measuring reads a file, and a workflow comes here at each step.
    if (this.cachedBytes <= Math.min(tight, usual)) return;
    const max = this.isUseHigh ? tight : usual;
    if (this.cachedBytes <= max) return;
    for (const oldest of this.#cached) {
      if (this.cachedBytes <= max || this.#cached.size === 1) return;
      this.evictions += 1;
      oldest.evict();
    }
  }

  #sweepLater(): void {
    if (this.#isSweepScheduled || this.#expiringBytes <= RESTING_BYTES) return;
    this.#isSweepScheduled = true;
    this.#schedule(() => this.#sweep());
  }

  /** It adds nothing to `evictions`, which tell `status` that memory is short. */
  #sweep(): void {
    this.#isSweepScheduled = false;
    for (const item of this.#cached) {
      item.keepMs -= SWEEP_MS;
      if (item.keepMs < 0 && this.#expiringBytes > RESTING_BYTES) item.evict();
    }
    this.#sweepLater();
  }
}

/** A class, because each event uses several accounts, and V8 cannot cache the accessors of an object literal. */
class Account implements WorkAccount {
  readonly #budget: MemoryBudget;
  readonly #usefulBytes: number;
  #bytes = 0;
  #isClosed = false;

  constructor(budget: MemoryBudget, usefulBytes: number) {
    this.#budget = budget;
    this.#usefulBytes = usefulBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  set bytes(bytes: number) {
    if (this.#isClosed || (bytes === 0 && this.#bytes === 0)) return;
    const budget = this.#budget;
    budget.busyAccounts += Math.sign(bytes) - Math.sign(this.#bytes);
    budget.workBytes += bytes - this.#bytes;
    this.#bytes = bytes;
    if (budget.workBytes + budget.cachedBytes > SHARE.all * budget.limitBytes) budget.trim();
  }

  get room(): number {
    const { limitBytes, workBytes, busyAccounts } = this.#budget;
    const workBytesMax = SHARE.work * limitBytes;
    const part = workBytesMax / (busyAccounts + Number(this.#bytes === 0));
    return Math.min(this.#usefulBytes - this.#bytes, Math.max(part - this.#bytes, workBytesMax - workBytes));
  }

  get isCrowded(): boolean {
    return this.room <= 0 && this.#budget.isUseHigh;
  }

  close(): void {
    this.bytes = 0;
    this.#isClosed = true;
  }
}
