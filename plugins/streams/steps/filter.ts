/**
 * The step `filter`. With `deletes`, a value that it drops goes on as a `Drop`, and takes its key's row out of the later tables, as
 * WHERE and HAVING do in SQL. tables.ts says where the user has to choose.
 */

import { fields, flag, optional } from 'threadkeeper/plugin';
import { contextOf, hasOnlyBytes, withValue } from '../item.ts';
import { passDrop, type Step, type StepKind, userFunction, validated } from '../step.ts';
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
      push(item, node) {
        if (accepts(item.value, contextOf(item))) node.next(item);
        // Bytes that nothing has decoded delete nothing, and the table has to recognize them (undecoded.ts).
        else if (deletes && item.key !== '')
          node.drop(hasOnlyBytes(item) ? item : withValue(item, null), fromMsOf(item));
      },
      drop: passDrop,
    };
    return { isUndecided: deletes === null, deletes: deletes === true, create: () => step };
  },
} satisfies StepKind;
