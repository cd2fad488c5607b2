/**
 * The `keep` operator: keeps the latest data of each key as a [kept table](kept-tables.md), and passes its events on.
 *
 *     { "use": "keep", "options": { "name": "hours", "historyMs": 604800000 } }
 *
 * It is the step `keep` of a stream, so you read its table in the same ways. A `window` whose results go only to `keep` takes late events.
 */

import { fields, number, optional, text } from 'threadkeeper/plugin';
import { defineTableOperator } from './shared/table-operator.ts';

const span = () => optional(number({ min: 1, max: 1e12, whole: true }));

const options = fields({
  /** The table is read as `<pipeline>/<name>`. By default, it has the pipeline's name. */
  name: optional(text()),
  /** Deletes a value once it is this old, in event time. By default, it stays. */
  ttlMs: span(),
  /** After `window`: also keeps the result of each window for this long, in event time. */
  historyMs: span(),
});

export default defineTableOperator({ name: 'keep', options });
