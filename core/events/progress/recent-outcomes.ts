/**
 * How much of a pipeline's recent work has succeeded, and how much has failed for good. It samples two counters, so that a call
 * costs it nothing.
 */

const MINUTE_MS = 60_000;
const BUCKETS_MAX = 60;
export const RECENT_MS = 15 * MINUTE_MS;
/** `latest` covers this time before the last outcome. If that has too few, it reaches back further. */
const LATEST = { ms: 2 * MINUTE_MS, count: 10 };

export interface Outcomes {
  readonly done: number;
  readonly failed: number;
}

export interface RecentFailures {
  readonly latest: Outcomes;
  /** From `RECENT_MS` before the last failure until now. */
  readonly around: Outcomes;
  /** The age of the first failure in `latest`, or 0. */
  readonly forMs: number;
  /** Successes after the last failure. */
  readonly doneSince: number;
}

interface Bucket {
  readonly atMs: number;
  done: number;
  failed: number;
  firstFailedMs: number;
}

export class RecentOutcomes {
  /** One for each minute that had outcomes, the newest first. */
  #buckets: readonly Bucket[] = [];
  #totals: Outcomes = { done: 0, failed: 0 };
  #failedMs = -Infinity;
  #doneSince = 0;

  add(totals: Outcomes, nowMs: number): void {
    // The counters of runs begin again at a reload.
    const done = Math.max(0, totals.done - this.#totals.done);
    const failed = Math.max(0, totals.failed - this.#totals.failed);
    this.#totals = totals;
    if (done + failed === 0) return;
    const bucket = this.#bucketAt(nowMs);
    bucket.done += done;
    bucket.failed += failed;
    this.#doneSince += done;
    if (failed === 0) return;
    bucket.firstFailedMs = Math.min(bucket.firstFailedMs, nowMs);
    this.#failedMs = nowMs;
    this.#doneSince = 0;
  }

  /** The successes that it remembers, however old they are. */
  get done(): number {
    return sumOf(this.#buckets).done;
  }

  /**
   * Undefined if nothing has failed within `RECENT_MS`.
   * @param unrepaired  only so many failures count, the newest ones
   */
  failures(nowMs: number, unrepaired = Infinity): RecentFailures | undefined {
    if (nowMs - this.#failedMs >= RECENT_MS) return undefined;
    const buckets = withNewestFailures(this.#buckets, unrepaired);
    const latest = latestOf(buckets);
    return {
      latest: sumOf(latest),
      around: sumOf(buckets.filter(({ atMs }) => atMs >= this.#failedMs - RECENT_MS)),
      forMs: Math.round(nowMs - Math.min(nowMs, ...latest.map(({ firstFailedMs }) => firstFailedMs))),
      doneSince: this.#doneSince,
    };
  }

  #bucketAt(nowMs: number): Bucket {
    const [newest] = this.#buckets;
    if (newest !== undefined && nowMs - newest.atMs < MINUTE_MS) return newest;
    const bucket = { atMs: nowMs, done: 0, failed: 0, firstFailedMs: Infinity };
    this.#buckets = [bucket, ...this.#buckets].slice(0, BUCKETS_MAX);
    return bucket;
  }
}

function withNewestFailures(buckets: readonly Bucket[], count: number): readonly Bucket[] {
  let left = count;
  return buckets.map((bucket) => {
    const failed = Math.min(bucket.failed, left);
    left -= failed;
    return { ...bucket, failed, firstFailedMs: failed === 0 ? Infinity : bucket.firstFailedMs };
  });
}

function latestOf(buckets: readonly Bucket[]): readonly Bucket[] {
  const sinceMs = (buckets[0]?.atMs ?? 0) - LATEST.ms;
  const latest: Bucket[] = [];
  for (const bucket of buckets) {
    const { done, failed } = sumOf(latest);
    if (bucket.atMs < sinceMs && done + failed >= LATEST.count) break;
    latest.push(bucket);
  }
  return latest;
}

function sumOf(parts: readonly Outcomes[]): Outcomes {
  const sum = (name: keyof Outcomes): number => parts.reduce((all, part) => all + part[name], 0);
  return { done: sum('done'), failed: sum('failed') };
}
