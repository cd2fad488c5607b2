/** Writes a story's one table as the operators of an rc file. They name parts of an event, where a stream calls the functions of `USER`. */

import { NAME } from './definition.ts';
import type { Rule, Step, Table } from './story.ts';

const AMOUNT = 'data.amount';
const USER = 'data.user';
/** Above any sum of a story. */
const AMOUNT_MAX = 3000;
const ACCEPTS = { not: { part: AMOUNT, in: Array.from({ length: AMOUNT_MAX / 3 }, (_, at) => 3 * at) } };

const RULES = {
  count: { by: 'count' },
  large: { by: 'count', where: { part: AMOUNT, above: 10 } },
  max: { by: 'max', of: AMOUNT },
  mean: { by: 'mean', of: AMOUNT },
  first: { by: 'first', of: AMOUNT },
  last: { by: 'last', of: AMOUNT },
  distinct: { by: 'distinct', of: USER },
  top: { by: 'top', of: USER, max: 2 },
} satisfies Record<Exclude<Rule, 'reduce'>, object>;

function aggregatesOf(rules: readonly Rule[]): object {
  const chosen = Object.entries(RULES).filter(([name]) => rules.some((rule) => rule === name));
  return { amount: { by: 'sum', of: AMOUNT }, ...Object.fromEntries(chosen) };
}

/** @throws for a step that the rc file lacks */
function optionsOf(step: Step): object {
  switch (step.type) {
    case 'filter':
      return { where: ACCEPTS, ...(!step.isDefault && { deletes: step.deletes }) };
    case 'map':
      return { data: { amount: AMOUNT, user: USER } };
    case 'keyBy':
      return { by: USER };
    case 'window':
      return { ...step.kind, early: step.early, aggregates: aggregatesOf(step.rules) };
    case 'groupBy':
      return { name: step.name, by: USER, aggregates: aggregatesOf(step.rules) };
    default:
      throw new TypeError(`no operator does the work of ${step.type}`);
  }
}

export function pipelineOf({ name, from, steps, historyMs }: Table) {
  const operators = steps.map((step) => ({ use: step.type, options: optionsOf(step) }));
  return { name: NAME, topic: from, operators: [...operators, { use: 'keep', options: { name, historyMs } }] };
}
