/**
 * The `filter` operator: keeps only the events that match a condition.
 *
 *     { "use": "filter", "options": { "where": { "part": "data.celsius", "above": 30 } } }
 */

import { condition, defineOperator, fields, flag, optional, text } from 'threadkeeper/plugin';

const options = fields({
  /** The condition. */
  where: condition(),
  /** Topic for the other events. By default, they are dropped. */
  otherwise: optional(text()),
  /** Right before `keep` or `groupBy`: whether an event that it drops [deletes its key's row](kept-tables.md#rows-that-leave). */
  deletes: optional(flag()),
});

export default defineOperator({
  name: 'filter',
  options,
  stateless: true,
  create: ({ where, otherwise }) => ({
    onlyReads: true,
    apply(event) {
      if (where(event)) return [{ event, topic: null }];
      return otherwise === null ? [] : [{ event, topic: otherwise }];
    },
  }),
});
