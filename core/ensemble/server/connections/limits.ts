/**
 * What a replica accepts from all its clients together, with ZooKeeper's names. The host enforces the limits of
 * carriers (connections, frames, unread replies).
 */

export interface ServerLimits {
  /**
   * Requests that wait in all connections together. Above this, connections that wait for a reply are not read from.
   */
  readonly globalOutstandingLimit: number;
  /** Requests in flight to the leader; 0: no limit. Others wait in order of arrival. */
  readonly requestThrottleLimit: number;
  /** A request that waits longer than this is refused with -127; 0: never. Milliseconds. */
  readonly throttledOpWaitMs: number;
  /** Requests of more bytes count as large; -1: none do. */
  readonly largeRequestThreshold: number;
  /** Total bytes of large requests that may wait. The connection of a client that exceeds it is closed. */
  readonly largeRequestMaxBytes: number;
  /** Handshakes accepted at once (the tokens of BlueThrottle); 0: no limit. */
  readonly connectionThrottleTokens: number;
  /** How many tokens are added per interval, and the interval in milliseconds. */
  readonly connectionThrottleFillCount: number;
  readonly connectionThrottleFillTimeMs: number;
  /** Milliseconds between changes of the probability that handshakes are dropped early; -1: never dropped. */
  readonly connectionThrottleFreezeTimeMs: number;
  /**
   * How much the probability grows when no tokens are left, and how much it shrinks when the used share of tokens is at
   * most the ratio.
   */
  readonly connectionThrottleDropIncrease: number;
  readonly connectionThrottleDropDecrease: number;
  readonly connectionThrottleDecreaseRatio: number;
}

export const LIMIT_DEFAULTS: ServerLimits = Object.freeze({
  globalOutstandingLimit: 1000,
  requestThrottleLimit: 0,
  throttledOpWaitMs: 0,
  largeRequestThreshold: -1,
  largeRequestMaxBytes: 100 << 20,
  connectionThrottleTokens: 0,
  connectionThrottleFillCount: 1,
  connectionThrottleFillTimeMs: 1,
  connectionThrottleFreezeTimeMs: -1,
  connectionThrottleDropIncrease: 0.02,
  connectionThrottleDropDecrease: 0.002,
  connectionThrottleDecreaseRatio: 0,
});

/** Adds the defaults, and gives this replica its share of the ensemble's limit, which its followers divide. */
export function limitsOf(given: Partial<ServerLimits> = {}, voterCount: number): ServerLimits {
  const limits = { ...LIMIT_DEFAULTS, ...given };
  const shares = voterCount > 2 ? voterCount - 1 : 1;
  return { ...limits, globalOutstandingLimit: Math.max(1, Math.floor(limits.globalOutstandingLimit / shares)) };
}

/** The part of a request that counts. */
interface CountedRequest {
  readonly start: number;
  readonly end: number;
  /** It was submitted to the leader. */
  readonly isInFlight: boolean;
}

/** Counts the waiting requests in all connections of a replica. */
export class ServerLoad {
  #requestCount = 0;
  #inFlightCount = 0;
  #largeBytes = 0;
  readonly #requestsMax: number;
  readonly #largeThreshold: number;
  readonly #largeBytesMax: number;

  constructor({ globalOutstandingLimit, largeRequestThreshold, largeRequestMaxBytes }: ServerLimits) {
    this.#requestsMax = globalOutstandingLimit;
    this.#largeThreshold = largeRequestThreshold < 0 ? Number.POSITIVE_INFINITY : largeRequestThreshold;
    this.#largeBytesMax = largeRequestMaxBytes;
  }

  get requestCount(): number {
    return this.#requestCount;
  }

  get inFlightCount(): number {
    return this.#inFlightCount;
  }

  /** Connections with waiting requests are not read from until some are answered. */
  get isHigh(): boolean {
    return this.#requestCount > this.#requestsMax;
  }

  /** Whether there is room for a request of this size. */
  admits(bytes: number): boolean {
    return bytes <= this.#largeThreshold || this.#largeBytes + bytes <= this.#largeBytesMax;
  }

  onQueued({ start, end }: CountedRequest): void {
    this.#requestCount += 1;
    if (end - start > this.#largeThreshold) this.#largeBytes += end - start;
  }

  onSubmitted(): void {
    this.#inFlightCount += 1;
  }

  onLeft({ start, end, isInFlight }: CountedRequest): void {
    this.#requestCount -= 1;
    if (isInFlight) this.#inFlightCount -= 1;
    if (end - start > this.#largeThreshold) this.#largeBytes -= end - start;
  }
}

/**
 * Limits the rate of handshakes with a token bucket. Optionally handshakes are also dropped at random, with a
 * probability that grows while the bucket is empty and shrinks while it is full, to spread out clients that all
 * reconnect at once (BlueThrottle; W. Feng et al., BLUE, 1999).
 */
export class ConnectionThrottle {
  readonly #limits: ServerLimits;
  readonly #chance: () => number;
  #tokens: number;
  #filledAtMs: number | null = null;
  #dropProbability = 0;
  #changedAtMs: number | null = null;

  /** @param chance  a random number from [0, 1) for each handshake */
  constructor(limits: ServerLimits, chance: () => number) {
    this.#limits = limits;
    this.#chance = chance;
    this.#tokens = limits.connectionThrottleTokens;
  }

  get dropProbability(): number {
    return this.#dropProbability;
  }

  /** Whether to accept a handshake now. */
  admits(nowMs: number): boolean {
    const { connectionThrottleTokens, connectionThrottleFreezeTimeMs } = this.#limits;
    if (connectionThrottleTokens === 0) return true;
    this.#fill(nowMs);
    if (connectionThrottleFreezeTimeMs >= 0) {
      this.#adjust(nowMs);
      if (this.#chance() < this.#dropProbability) return false;
    }
    if (this.#tokens < 1) return false;
    this.#tokens -= 1;
    return true;
  }

  // Adds tokens for complete intervals; the remaining time counts for the next one.
  #fill(nowMs: number): void {
    const { connectionThrottleTokens, connectionThrottleFillCount, connectionThrottleFillTimeMs } = this.#limits;
    this.#filledAtMs ??= nowMs;
    const intervals = Math.floor((nowMs - this.#filledAtMs) / connectionThrottleFillTimeMs);
    this.#filledAtMs += intervals * connectionThrottleFillTimeMs;
    this.#tokens = Math.min(this.#tokens + intervals * connectionThrottleFillCount, connectionThrottleTokens);
  }

  #adjust(nowMs: number): void {
    const limits = this.#limits;
    this.#changedAtMs ??= nowMs;
    if (nowMs - this.#changedAtMs <= limits.connectionThrottleFreezeTimeMs) return;
    this.#changedAtMs = nowMs;
    const usedUp = limits.connectionThrottleTokens - this.#tokens;
    if (this.#tokens < 1) {
      this.#dropProbability = Math.min(this.#dropProbability + limits.connectionThrottleDropIncrease, 1);
    } else if (usedUp <= limits.connectionThrottleTokens * limits.connectionThrottleDecreaseRatio) {
      this.#dropProbability = Math.max(this.#dropProbability - limits.connectionThrottleDropDecrease, 0);
    }
  }
}
