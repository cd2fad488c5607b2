/**
 * The `dedupe` operator: drops duplicate events.
 *
 *     { "use": "dedupe", "options": { "by": ["data.order"], "withinMs": 600000 } }
 *
 * Duplicates must have the same key, to share a partition. If a part in `by` is absent, `null` or empty, the event is never a duplicate,
 * and the log warns once. An event whose time is far behind or ahead of the others is remembered from the time it arrives.
 */

import {
  defineOperator,
  eventTimeMs,
  fields,
  keyAt,
  list,
  number,
  type Operator,
  optional,
  partitionCheck,
  partOf,
  text,
  type ValuesOf,
  warnOnce,
} from 'threadkeeper/plugin';
import { type ChangeEffects, StateDefinition } from '../../core/hooks/state-definition.ts';
import {
  DEDUPE_EFFECTS,
  DEDUPE_MOVES,
  Duplicates,
  identityOfEntry,
  inspectSeen,
  uncount,
} from '../streams/matching/duplicates.ts';
import { inTimeOrder } from './shared/time-order.ts';

const shape = {
  /** Parts of the event that identify a duplicate. An empty list means `source` and `id`. */
  by: list(text()),
  /** How long an event is remembered, in event time. */
  withinMs: number({ min: 1, otherwise: 3_600_000 }),
  /** Maximum events to remember per partition. Beyond that, duplicates of the oldest pass. By default, there is no limit. */
  keysMax: optional(number({ min: 1, whole: true })),
};

const changeEffects: ChangeEffects<ValuesOf<typeof shape>> = {
  by: 'Events are remembered by their old parts until they expire, so their duplicates may pass',
  ...DEDUPE_EFFECTS,
  keysMax: 'If it is smaller, the oldest events are forgotten',
};

export default defineOperator({
  name: 'dedupe',
  options: fields(shape),
  changeEffects,
  create(options, context) {
    const { log } = context;
    const { by } = options;
    const definition = new StateDefinition({ options, effects: changeEffects, log });
    const duplicates = new Duplicates({ ...options, keysMax: options.keysMax ?? Infinity }, log);
    const parts = by.length === 0 ? ['source', 'id'] : by;
    const checkPartition = partitionCheck(log, parts.join(' and '), 'duplicates pass');
    const warnAbsent = warnOnce(log);
    const keyIndex = parts.indexOf('partitionkey');
    const operator: Operator = {
      keyOfEntry: (name) => (keyIndex < 0 ? null : (identityOfEntry(name)?.[keyIndex] ?? null)),
      // Entries sort by their first part. A key in another one has to be searched for.
      ...(keyIndex <= 0 && { inspect: inspectSeen }),
      onErase: uncount,
      moves: DEDUPE_MOVES,
      onlyReads: true,
      apply(event, scope) {
        const absent = by.find((part) => keyAt(event, part) === null);
        if (absent !== undefined) {
          warnAbsent(`event ${event.id} has no ${absent}: such events pass without a check for duplicates`);
          return [{ event, topic: null }];
        }
        const identity = JSON.stringify(parts.map((part) => partOf(event, part)));
        checkPartition(identity, scope.partition);
        definition.record(scope.state);
        return duplicates.add(identity, eventTimeMs(event, scope.nowMs), scope) ? [{ event, topic: null }] : [];
      },
    };
    return inTimeOrder(operator, { keyOf: ({ partitionkey = '' }) => partitionkey }, context);
  },
});
