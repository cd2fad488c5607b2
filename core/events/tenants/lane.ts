/** A key's tenant, and an event's priority. A lane is the waiting work of one tenant with one priority and one limiter. */

export const PRIORITIES = [1, 2, 3, 4, 5] as const;
export const DEFAULT_PRIORITY = 3;

export interface Lane {
  readonly tenant: string;
  readonly priority: number;
  /** The limiter that its tasks name. Absent for the handler's. */
  readonly limiter?: string | undefined;
}

/** For names in the store. The tasks of each limiter have ranges of their own, so those that wait for it hide no others. */
export function limiterTag(limiter: string | undefined): string {
  return limiter === undefined ? '' : `:${limiter}`;
}

/** Where waiting work stands among that of its tenant. */
export interface Rank {
  readonly priority: number;
  /** When it began to wait, in `STAMPS_PER_MS` since 1970. It increases with each arrival. */
  readonly stamp: number;
}

export const STAMPS_PER_MS = 1000;

/** The text before the first `/`. Other keys, and events without a key, share the empty string. */
export function tenantOf(key: string | null): string {
  return key === null ? '' : key.slice(0, Math.max(0, key.indexOf('/')));
}

/** Reads the attribute `priority`. In a header of Kafka or HTTP, it is a string. @returns null if it is invalid */
export function priorityIn(attribute: unknown): number | null {
  if (attribute === undefined || attribute === null) return DEFAULT_PRIORITY;
  return PRIORITIES.find((one) => one === attribute || String(one) === attribute) ?? null;
}
