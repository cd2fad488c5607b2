/**
 * The `tee` operator: copies events to other topics as they pass through.
 *
 *     { "use": "tee", "options": { "to": ["audit", "archive"] } }
 */

import { condition, defineOperator, fields, flag, optional, textOrList } from 'threadkeeper/plugin';

const options = fields({
  /** One or more topics. */
  to: textOrList(),
  /** Copy only events that match this condition. By default, copy all. */
  where: optional(condition()),
  /** Also pass the events to the next operator. */
  pass: flag(true),
});

export default defineOperator({
  name: 'tee',
  options,
  stateless: true,
  create: ({ to, where, pass }) => ({
    apply(event) {
      const copies = where === null || where(event) ? to.map((topic) => ({ event, topic })) : [];
      return pass ? [...copies, { event, topic: null }] : copies;
    },
  }),
});
