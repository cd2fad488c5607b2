/**
 * Which ids a step's values can have. An id is that of an input event, and some steps on the way have added a mark:
 *
 *     order-7  ──flatMap──▶  order-7#2  ──merge──▶  order-7#2~1
 */

import type { IdFlow } from '../../core/events/plan/step-flow.ts';
import type { EarlierStep } from './step.ts';

/** It stands for `#1`, `#2` and so on. */
export const NUMBERED = '#';

const noMark = (): string => '';
const sideMark = (side: number): string => `~${side + 1}`;

/** By the side that a value comes from. Null, and any other kind: the step gives ids of its own. */
const MARKS: Readonly<Record<string, (side: number) => string | null>> = {
  filter: noMark,
  map: noMark,
  mapAsync: noMark,
  tap: noMark,
  keyBy: noMark,
  scan: noMark,
  dedupe: noMark,
  lookup: (side) => (side === 0 ? '' : null),
  flatMap: () => NUMBERED,
  process: () => NUMBERED,
  merge: sideMark,
  combineLatest: sideMark,
};

/** One way from a topic to a step. */
export interface Origin {
  readonly topic: string;
  readonly marks: string;
  /** The kinds of the steps on the way. */
  readonly kinds: readonly string[];
}

/** For the values that leave these steps. */
export function originsOf(steps: readonly EarlierStep[]): readonly Origin[] {
  return steps.flatMap(({ kind, plan, parents }): readonly Origin[] => {
    if (kind === 'from') return [{ topic: plan.topic ?? '', marks: '', kinds: [] }];
    return parents.flatMap((parent, side) => {
      const mark = MARKS[kind]?.(side) ?? null;
      if (mark === null) return [];
      return originsOf([parent]).map((one) => ({ ...one, marks: one.marks + mark, kinds: [...one.kinds, kind] }));
    });
  });
}

export function idFlowOf(steps: readonly EarlierStep[]): IdFlow {
  const writes = steps.flatMap(({ plan: { topic = '', idMark }, parents }) =>
    idMark == null ? [] : originsOf(parents).map((one) => ({ topic, from: one.topic, marks: one.marks + idMark })),
  );
  const deduped = steps.flatMap(({ plan, parents }) => (plan.comparesIds ? originsOf(parents) : []));
  return { writes, dedupes: deduped.map(({ topic }) => topic) };
}
