/**
 * Turns on the invariants that are too expensive for production, and reports their violations to the test that caused them.
 *
 * The project's tests set an environment variable to a file's path (test/support/violations.ts), and their threads and child processes
 * inherit it. The variable lacks the prefix `THREADKEEPER_`, so that it is not taken for a setting.
 */

import { appendFileSync } from 'node:fs';
import type { InvariantViolation } from '../../core/kit/assert.ts';

export const VIOLATIONS_FILE_VARIABLE = 'TK_TEST_VIOLATIONS_FILE';

/** Ask once and keep the answer: reading the environment is slow. */
export function runsExpensiveChecks(): boolean {
  return process.env[VIOLATIONS_FILE_VARIABLE] !== undefined;
}

/** The budget for the tables of operators, if a test wants them on disk early. */
export function operatorCacheBytes(): number | null {
  return Number(process.env.TK_TEST_OPERATOR_CACHE_BYTES) || null;
}

/** Where a test topology has its stores, if a test wants them on disk. */
export function topologyStoreDirectory(): string | null {
  return process.env.TK_TEST_STORE_DIRECTORY ?? null;
}

/** Call it wherever a violation is caught. Otherwise a test could pass, because the product has recovered. */
export function reportToTests(violation: InvariantViolation): void {
  const file = process.env[VIOLATIONS_FILE_VARIABLE];
  if (file !== undefined) appendFileSync(file, `${JSON.stringify(violation.stack ?? violation.message)}\n`);
}

/** Spaces out a check that visits a whole structure, so that its cost for each change does not grow with that structure. */
export class Recounts {
  readonly #isOn = runsExpensiveChecks();
  readonly #changesPerItem: number;
  #changesLeft = 0;

  constructor(changesPerItem: number) {
    this.#changesPerItem = changesPerItem;
  }

  /** Counts a change. Always false in production. */
  isDue(): boolean {
    return this.#isOn && --this.#changesLeft < 0;
  }

  /** @param items  how many the check has visited */
  onChecked(items: number): void {
    this.#changesLeft = Math.floor(items * this.#changesPerItem);
  }
}
