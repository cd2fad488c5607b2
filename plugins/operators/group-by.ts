/**
 * The `groupBy` operator: takes each key's latest data as a row, and aggregates the rows of each group, as GROUP BY does in SQL.
 *
 *     { "use": "groupBy", "options": { "by": "data.city", "aggregates": { "stock": { "by": "sum", "of": "data.count" } } } }
 *
 * It is the step [`groupBy`](kept-tables.md#groups-of-rows) of a stream. Each change emits its group's `{ key, … }`, with the group as the key. A row leaves its
 * group when it changes, or when its data is `null`. A row without the `by` part is in no group.
 *
 * A rule of `aggregates` has `by`, and the parts `of`, `take` and `weight`, where the step has functions. Its `where` is a condition.
 */

import { condition, fields, number, object, oneOf, optional, record, text } from 'threadkeeper/plugin';
import { defineTableOperator } from './shared/table-operator.ts';

const rule = object({
  by: oneOf(['count', 'sum', 'min', 'max', 'mean', 'first', 'last', 'distinct', 'top']),
  of: optional(text()),
  take: optional(text()),
  weight: optional(text()),
  max: optional(number({ min: 1, max: 1000, whole: true })),
  where: optional(condition()),
});

const options = fields({
  /** Part of the event that names its group. */
  by: text(),
  /** A rule for each result field. By default, `count` is the number of rows. */
  aggregates: optional(record(rule)),
  /** Tells its state from that of another `groupBy` after a deploy. */
  name: optional(text()),
});

export default defineTableOperator({ name: 'groupBy', options });
