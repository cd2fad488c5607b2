/**
 * Makes a change count once, although its caller repeats it after a lost response.
 *
 *     idempotency-key: ID                            the first attempt
 *     idempotency-key: ID, idempotency-age-ms: 1500  a repeat, that long after the first attempt
 *
 * A repeat gets the outcome of the first attempt. Outcomes are in memory, because a repair must also work on a full disk or without a
 * quorum. So a repeat is refused if its first attempt may have reached another process, or is no longer remembered.
 */

import type { IncomingHttpHeaders } from 'node:http';
import type { AdminAnswer } from '../../../kit/admin/admin-requests.ts';
import { wallMs } from '../../../kit/clock.ts';

export const ATTEMPT_HEADERS = ['idempotency-key', 'idempotency-age-ms'] as const;
const REMEMBERED_MAX = 1000;

export interface CallAttempt {
  readonly id: string;
  /** Null for the first attempt. */
  readonly ageMs: number | null;
}

/** @returns null for an ordinary call @throws TypeError for an invalid id or age */
export function attemptIn(headers: IncomingHttpHeaders): CallAttempt | null {
  const [id, age] = ATTEMPT_HEADERS.map((name) => headers[name]?.toString());
  if (id === undefined) return null;
  if (!/^[\w-]{1,100}$/.test(id))
    throw new TypeError('idempotency-key: expected up to 100 letters, digits and hyphens');
  if (age !== undefined && !/^\d{1,15}$/.test(age)) throw new TypeError('idempotency-age-ms: expected a whole number');
  return { id, ageMs: age === undefined ? null : Number(age) };
}

class UnknownOutcomeError extends Error {
  readonly code = 'UNKNOWN_OUTCOME';

  constructor() {
    super(
      'nothing was repeated, because the first attempt may have worked: the app has restarted, or has other processes. Check its result first',
    );
  }
}

export class RepeatedCalls {
  readonly #calls = new Map<string, { readonly atMs: number; readonly outcome: Promise<unknown> }>();
  /** It remembers every call that has arrived after this time. */
  #sinceMs = wallMs();

  /** @param isAlone  whether no other process takes the app's calls */
  once(
    name: string,
    attempt: CallAttempt,
    answer: () => AdminAnswer,
    { isAlone }: { isAlone: boolean },
  ): Promise<unknown> {
    const { ageMs } = attempt;
    const id = `${name} ${attempt.id}`;
    const known = this.#calls.get(id);
    if (known !== undefined) return known.outcome;

    const atMs = wallMs();
    const isNew = ageMs === null || (isAlone && atMs - ageMs > this.#sinceMs);
    if (!isNew) throw new UnknownOutcomeError();

    const answered = answer();
    if (answered.type === 'stream')
      throw new TypeError(`idempotency-key: ${name} is a stream, which cannot be repeated`);
    const outcome = answered.value;
    this.#calls.set(id, { atMs, outcome });
    for (const [oldest, call] of this.#calls) {
      if (this.#calls.size <= REMEMBERED_MAX) break;
      this.#calls.delete(oldest);
      this.#sinceMs = call.atMs;
    }
    return outcome;
  }
}
