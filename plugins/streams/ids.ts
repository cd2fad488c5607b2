/**
 * Which ids a step's values can have. An id is that of an input event, and some steps on the way have added a suffix:
 *
 *     order-7  ──flatMap──▶  order-7#2  ──merge──▶  order-7#2~1
 */

import type { IdFlow } from '../../core/events/plan/step-flow.ts';
import type { EarlierStep } from './step.ts';

/** It stands for `#1`, `#2` and so on. */
export const NUMBERED = '#';

const noSuffix = (): string => '';
const sideSuffix = (side: number): string => `~${side + 1}`;

/** By the side that a value comes from. Null, and any other kind: the step gives ids of its own. */
const SUFFIXES: Readonly<Record<string, (side: number) => string | null>> = {
  filter: noSuffix,
  map: noSuffix,
  mapAsync: noSuffix,
  tap: noSuffix,
  keyBy: noSuffix,
  scan: noSuffix,
  dedupe: noSuffix,
  expiry: noSuffix,
  lookup: (side) => (side === 0 ? '' : null),
  flatMap: () => NUMBERED,
  process: () => NUMBERED,
  merge: sideSuffix,
  combineLatest: sideSuffix,
};

/** Whether the ids of its results come from a count in its state, which a backfill begins again. */
export function makesIds(kind: string): boolean {
  return kind === 'window' || kind === 'sliding' || kind === 'groupBy';
}

/** One way from a topic to a step. */
export interface Origin {
  readonly topic: string;
  readonly suffixes: string;
  /** The kinds of the steps on the way. */
  readonly kinds: readonly string[];
}

/** For the values that leave these steps. */
export function originsOf(steps: readonly EarlierStep[]): readonly Origin[] {
  return steps.flatMap(({ kind, plan, parents }): readonly Origin[] => {
    if (kind === 'from') return [{ topic: plan.topic ?? '', suffixes: '', kinds: [] }];
    return parents.flatMap((parent, side) => {
      const suffix = SUFFIXES[kind]?.(side) ?? null;
      if (suffix === null) return [];
      return originsOf([parent]).map((one) => ({
        ...one,
        suffixes: one.suffixes + suffix,
        kinds: [...one.kinds, kind],
      }));
    });
  });
}

export function idFlowOf(steps: readonly EarlierStep[]): IdFlow {
  const writes = steps.flatMap(({ plan: { topic = '', idSuffix }, parents }) =>
    idSuffix == null
      ? []
      : originsOf(parents).map((one) => ({ topic, from: one.topic, suffixes: one.suffixes + idSuffix })),
  );
  const deduped = steps.flatMap(({ plan, parents }) => (plan.comparesIds ? originsOf(parents) : []));
  return { writes, dedupes: deduped.map(({ topic }) => topic) };
}
