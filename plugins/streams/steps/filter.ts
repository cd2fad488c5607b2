/**
 * The step `filter`. With `deletes`, a value that it drops goes on as a `Drop`, and takes its key's row out of the later tables, as
 * WHERE and HAVING do in SQL. tables.ts says where the user has to choose.
 */

import { fields, flag, optional } from 'threadkeeper/plugin';
import { dropOf } from '../leaving.ts';
import { passDrop, type Step, type StepKind, userFunction, validated } from '../step.ts';
import { lowestRankAfter, type Origin } from './origin.ts';

const OPTIONS = fields({ deletes: optional(flag(false)) });

/** Each of their results replaces an earlier one. */
const DELETES_AFTER = ['groupBy', 'combineLatest', 'window', 'sliding'];

export const filter = {
  keepsType: true,
  plan(given: unknown, options: unknown, origin: Origin | undefined) {
    const accepts = userFunction(given, 'its argument');
    const chosen = validated(OPTIONS, options).deletes;
    const deletes = chosen ?? (DELETES_AFTER.includes(origin?.kind ?? '') || null);
    const fromMsOf = lowestRankAfter(origin);
    const reason = origin?.kind === 'window' ? 'withdrawn' : 'dropped';
    const step: Step = {
      push(item, node) {
        if (accepts(item.value, item)) node.next(item);
        else if (deletes) node.drop(dropOf(item, reason, fromMsOf(item)));
      },
      drop: passDrop,
    };
    return {
      isUndecided: deletes === null,
      isExplicit: chosen !== null,
      deletes: deletes === true,
      removesFor: deletes ? reason : undefined,
      create: () => step,
    };
  },
} satisfies StepKind;
