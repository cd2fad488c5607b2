/**
 * The `route` operator: sends each event to the topics of the first rule that it matches.
 *
 *     { "use": "route", "options": { "rules": [{ "where": { "part": "data.total", "above": 1000 }, "to": "large-orders" }] } }
 */

import { condition, defineOperator, fields, flag, list, object, optional, text, textOrList } from 'threadkeeper/plugin';

const options = fields({
  /** The rules, in order. Each has a condition and one or more topics. */
  rules: list(object({ where: condition(), to: textOrList() })),
  /** Topic for events that match no rule. By default, they continue to the next operator. */
  otherwise: optional(text()),
  /** Send an event to the topics of every rule that it matches, once per topic. */
  all: flag(false),
});

export default defineOperator({
  name: 'route',
  options,
  stateless: true,
  create: ({ rules, otherwise, all }) => ({
    apply(event) {
      const met = all
        ? rules.filter(({ where }) => where(event))
        : [rules.find(({ where }) => where(event)) ?? []].flat();
      if (met.length === 0) return [{ event, topic: otherwise }];
      return [...new Set(met.flatMap(({ to }) => to))].map((topic) => ({ event, topic }));
    },
  }),
});
