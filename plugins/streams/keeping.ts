/** Finds the windows whose results go only to tables. Those can take a late value, because a new result replaces the old one (E840). */

import type { Call } from './builder.ts';
import type { Keeping } from './windows/closed-windows.ts';

/** Behind these, a result keeps its key and its rank, and nothing adds it up. */
export const KEEPS_KEYS: readonly string[] = ['map', 'filter', 'tap', 'merge'];

/** @param reached  all steps that a step's values reach @returns null if they also go elsewhere */
export function keepingOf(step: Pick<Call, 'kind'>, reached: readonly Call[]): Keeping | null {
  if (!reached.every(({ kind, plan }) => plan.keeps !== undefined || KEEPS_KEYS.includes(kind))) return null;
  const tables = reached.flatMap(({ plan }) => plan.keeps ?? []);
  return {
    historyMs: Math.max(0, ...tables.map(({ historyMs }) => historyMs ?? 0)),
    latestMs: Math.max(0, ...tables.map(({ ttlMs }) => ttlMs ?? Infinity)),
    // A sliding window has one result for each key, so a filter that deletes leaves no earlier one.
    mayHoldEarlier: reached.some(({ kind, plan }) => kind === 'filter' && !(plan.deletes && step.kind === 'sliding')),
  };
}

/** These may have a clock, but take a value however late it is. */
const NEVER_LATE: readonly string[] = [...KEEPS_KEYS, 'from', 'mapAsync', 'flatMap', 'keyBy', 'scan', 'keep', 'to'];

export function takesLateValues(step: Pick<Call, 'kind' | 'plan'> & { readonly keeping: Keeping | null }): boolean {
  return NEVER_LATE.includes(step.kind) || (step.plan.amendsIfKept === true && step.keeping !== null);
}
