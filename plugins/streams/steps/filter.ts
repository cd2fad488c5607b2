/**
 * The step `filter`. With `deletes`, a value that it drops goes on as a `Drop`, and takes its key's row out of the later tables, as
 * WHERE and HAVING do in SQL. tables.ts says where the user has to choose.
 */

import { fields, flag, optional } from 'threadkeeper/plugin';
import { contextOf, hasOnlyBytes, type Item, withValue } from '../item.ts';
import { type Drop, NOTHING, passDrop, passed, type Step, type StepKind, userFunction, validated } from '../step.ts';
import { lowestRankAfter, type Origin } from './origin.ts';

const OPTIONS = fields({ deletes: optional(flag(false)) });

/** Each of their results replaces an earlier one. */
const DELETES_AFTER = ['groupBy', 'combineLatest', 'window', 'sliding'];

export const filter = {
  keepsType: true,
  plan(given: unknown, options: unknown, origin: Origin | undefined) {
    const accepts = userFunction(given, 'its argument');
    const deletes = validated(OPTIONS, options).deletes ?? (DELETES_AFTER.includes(origin?.kind ?? '') || null);
    const fromMsOf = lowestRankAfter(origin);
    const step: Step = {
      apply(item) {
        if (accepts(item.value, contextOf(item))) return passed(item);
        return deletes && item.key !== '' ? [dropOf(item, fromMsOf(item))] : NOTHING;
      },
      applyDrop: passDrop,
    };
    return { isUndecided: deletes === null, deletes: deletes === true, create: () => step };
  },
} satisfies StepKind;

/** Bytes that nothing has decoded delete nothing, and the table has to recognize them (undecoded.ts). */
function dropOf(item: Item, fromMs: number): Drop {
  return { type: 'dropped', item: hasOnlyBytes(item) ? item : withValue(item, null), fromMs };
}
