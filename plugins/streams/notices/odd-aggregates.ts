/** Notices a `sum` or a `distinct` that never gets a value. */

import { isMissing, type StepContext } from 'threadkeeper/plugin';
import { Absence, LAST_EVENTS } from '../../../core/events/notices/absence.ts';
import type { Remark } from '../../../core/events/notices/remarks.ts';
import type { AggregateRules } from '../windows/aggregates.ts';
import { distinctPiece } from '../windows/distinct.ts';
import type { TimedValue } from '../windows/windows.ts';

const HAS_VALUE: Readonly<Record<string, (part: unknown) => boolean>> = {
  sum: (part) => !isMissing(part),
  distinct: (part) => distinctPiece(part) !== undefined,
};

interface Rule {
  readonly name: string;
  readonly by: string;
  /** The name of its part. */
  readonly of: string;
}

export class OddAggregates {
  /** The rules that have had no value yet. */
  readonly empty: Map<Rule, Absence>;
  readonly #announce: (() => void) | undefined;

  constructor(aggregates: AggregateRules, context: StepContext) {
    const rules = Object.entries(aggregates).flatMap(([name, { by, of }]) => (of === null ? [] : { name, by, of }));
    this.empty = new Map(rules.filter(({ by }) => by in HAS_VALUE).map((rule) => [rule, new Absence()]));
    this.#announce = context.followNotices?.(this);
  }

  *list(): Iterable<Remark> {
    for (const [{ name, by }, { missesLeft }] of this.empty) {
      const detail = `its ${by} ${name} has got no value: of has returned nothing for its ${LAST_EVENTS}`;
      if (missesLeft <= 0) yield { code: 'empty-aggregate', subject: name, detail };
    }
  }

  /** Needless once no rule is `empty`. */
  see(value: Pick<TimedValue, 'part'>): void {
    for (const [rule, absence] of this.empty) {
      if (HAS_VALUE[rule.by]?.(value.part(rule.of))) this.empty.delete(rule);
      else if (value.part(`data.${rule.name}.where`) !== false) {
        absence.misses += 1;
        if (absence.missesLeft === 0) this.#announce?.();
      }
    }
  }
}
