/**
 * Limits how many attempts may run at once, and how many may start per second: in all, and for each key.
 *
 * Events of one key run one after another anyway, so a key's limit on concurrent attempts limits its events in a batch.
 * Retries count as attempts. A key's bucket is forgotten once it is full again, so there are only buckets of keys that
 * started something in the last `burst / perSecond` seconds.
 */

export interface Limits {
  /** The maximum number of concurrent attempts. With null, only the handler's threads and batches limit it. */
  readonly concurrent: number | null;
  readonly rate: Rate | null;
}

export interface HandlingLimits extends Limits {
  readonly perKey: Limits;
  /** Absent: tenants don't take turns. See fair/rotation.ts. */
  readonly perTenant?: Limits;
}

/** The most slots of one thread. */
export const CONCURRENCY_MAX = 10_000;

export const NO_LIMITS: HandlingLimits = Object.freeze({
  concurrent: null,
  rate: null,
  perKey: Object.freeze({ concurrent: null, rate: null }),
});

/** The key count that triggers a sweep for full buckets. After each sweep, it becomes twice what is left. */
const SWEEP_FROM = 256;

/** Applies the limits, and keeps the buckets. */
export class AttemptLimiter {
  #limits: HandlingLimits;
  readonly #byKey = new Map<string, TokenBucket>();
  #all: TokenBucket | null = null;
  #sweepAt = SWEEP_FROM;

  constructor(limits: HandlingLimits) {
    this.#limits = limits;
  }

  /** Spent tokens still count. */
  setLimits(limits: HandlingLimits, elapsedMs: number): void {
    const { rate, perKey } = limits;
    this.#limits = limits;
    this.#all = rate && (this.#all?.withRate(rate, elapsedMs) ?? null);
    if (perKey.rate === null) return this.#byKey.clear();
    for (const [key, bucket] of this.#byKey) this.#byKey.set(key, bucket.withRate(perKey.rate, elapsedMs));
  }

  /** Number of buckets in memory. */
  get keys(): number {
    return this.#byKey.size;
  }

  /** How many attempts may start now, over all keys. */
  room(running: number, elapsedMs: number): number {
    const { concurrent, rate } = this.#limits;
    const places = concurrent === null ? Infinity : concurrent - running;
    return rate === null ? places : Math.min(places, this.#bucket(rate, elapsedMs).available(elapsedMs));
  }

  /** How many attempts of the key may start now, by the limits of the key alone. */
  roomOf(key: string | null, elapsedMs: number): number {
    const { concurrent, rate } = this.#limits.perKey;
    const places = concurrent ?? Infinity;
    if (rate === null || key === null) return places;
    const bucket = this.#byKey.get(key);
    return Math.min(places, bucket === undefined ? Math.floor(rate.burst) : bucket.available(elapsedMs));
  }

  /** Takes tokens for started attempts: from the common bucket, and from the key's own. */
  spend(key: string | null, count: number, elapsedMs: number): void {
    const { rate, perKey } = this.#limits;
    if (rate !== null) this.#bucket(rate, elapsedMs).take(count, elapsedMs);
    if (perKey.rate !== null && key !== null) this.#bucketOf(key, perKey.rate, elapsedMs).take(count, elapsedMs);
  }

  /** When the common rate allows the next attempt; null if it does now, or there is no limit. */
  nextMs(elapsedMs: number): number | null {
    const { rate } = this.#limits;
    const nextMs = rate === null ? elapsedMs : this.#bucket(rate, elapsedMs).nextMs(elapsedMs);
    return nextMs === elapsedMs ? null : nextMs;
  }

  /** When the key's rate allows its next attempt. */
  nextMsOf(key: string | null, elapsedMs: number): number {
    return (key === null ? undefined : this.#byKey.get(key))?.nextMs(elapsedMs) ?? elapsedMs;
  }

  #bucket(rate: Rate, elapsedMs: number): TokenBucket {
    this.#all ??= new TokenBucket(rate, elapsedMs);
    return this.#all;
  }

  #bucketOf(key: string, rate: Rate, elapsedMs: number): TokenBucket {
    let bucket = this.#byKey.get(key);
    if (bucket !== undefined) return bucket;
    if (this.#byKey.size >= this.#sweepAt) this.#sweep(elapsedMs);
    bucket = new TokenBucket(rate, elapsedMs);
    this.#byKey.set(key, bucket);
    return bucket;
  }

  /** A full bucket has the same effect as none. */
  #sweep(elapsedMs: number): void {
    for (const [key, bucket] of this.#byKey) if (bucket.isFull(elapsedMs)) this.#byKey.delete(key);
    this.#sweepAt = Math.max(SWEEP_FROM, 2 * this.#byKey.size);
  }
}

export interface Rate {
  /** Must be positive. */
  readonly perSecond: number;
  /** How many attempts can start at once after an idle period. At least 1. */
  readonly burst: number;
}

/** Tolerance for rounding errors in sums of fractions. */
const EPSILON = 1e-9;

/**
 * Limits how many attempts may start: `perSecond` on average, and at most `burst` at once.
 *
 * A bucket starts full, fills at the rate, and never holds more than the burst; each attempt takes a token. A state machine
 * without a clock: the caller passes elapsed time, because wall time may be set back, and the bucket would then stop filling.
 */
export class TokenBucket {
  readonly #rate: Rate;
  #tokens: number;
  #atMs: number;

  constructor(rate: Rate, elapsedMs: number) {
    this.#rate = rate;
    this.#tokens = rate.burst;
    this.#atMs = elapsedMs;
  }

  /** A bucket with another rate, and as many of these tokens as it can hold. */
  withRate(rate: Rate, elapsedMs: number): TokenBucket {
    const bucket = new TokenBucket(rate, elapsedMs);
    this.#fill(elapsedMs);
    bucket.#tokens = Math.min(rate.burst, this.#tokens);
    return bucket;
  }

  /** Number of whole tokens. */
  available(elapsedMs: number): number {
    this.#fill(elapsedMs);
    return Math.floor(this.#tokens + EPSILON);
  }

  isFull(elapsedMs: number): boolean {
    return this.available(elapsedMs) >= Math.floor(this.#rate.burst);
  }

  /** Takes at most the available tokens. @returns how many */
  take(count: number, elapsedMs: number): number {
    const taken = Math.min(count, this.available(elapsedMs));
    this.#tokens -= taken;
    return taken;
  }

  /** When the next whole token is available; now if there is one. */
  nextMs(elapsedMs: number): number {
    if (this.available(elapsedMs) >= 1) return elapsedMs;
    return elapsedMs + Math.max(1, Math.ceil(((1 - this.#tokens) * 1000) / this.#rate.perSecond - EPSILON));
  }

  #fill(elapsedMs: number): void {
    const passedMs = elapsedMs - this.#atMs;
    if (passedMs <= 0) return;
    this.#atMs = elapsedMs;
    this.#tokens = Math.min(this.#rate.burst, this.#tokens + (passedMs * this.#rate.perSecond) / 1000);
  }
}
