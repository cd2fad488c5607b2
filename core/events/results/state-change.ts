/** Checks the arguments of `setState`, in the caller's process. */

import { stringifyData } from '../../kit/deep-data.ts';
import { losslessJson } from '../../kit/lossless-json.ts';
import { parseEntryChanges } from '../entries/entries.ts';
import { isRecord } from '../envelope/envelope.ts';
import { parseLabels } from '../labels/labels.ts';
import { KEPT_BYTES_MAX } from '../state/kept-values.ts';
import { KEY_RECORD_MAX, type KeyChange } from '../state/key-record.ts';
import type { SetStateOptions, StateChange } from '../state/set-state.ts';
import { checkKeyLength } from '../state/state-pages.ts';
import { taskValueText } from './task-changes.ts';

/** With a state, they still fit into one remote call. */
const ENTRIES_BYTES_MAX = 5_000_000;

/** @throws TypeError or RangeError for an invalid key or change */
export function stateChangeOf(key: string, change: KeyChange, { ifState, raw }: SetStateOptions): StateChange {
  if (typeof key !== 'string' || key === '') throw new TypeError('setState needs a key: a string that is not empty');
  const { state, timers, entries, labels, tasks, ...others }: KeyChange = isRecord(change) ? change : {};
  if (Object.keys(others).length > 0 || [state, timers, entries, labels, tasks].every((part) => part === undefined))
    throw new TypeError(
      'setState takes { state }, { timers }, { entries }, { labels } and { tasks }, and nothing else. To delete a state, pass { state: null }',
    );
  const onlyDeletes = [state, entries, labels, ...Object.values(timers ?? {})].every(
    (value) => value === null || value === undefined,
  );
  if (!onlyDeletes) checkKeyLength(key);
  losslessJson({ state }, 'state and timers', 'plain data');
  const text = losslessJson({ state, timers, ifState }, 'state and timers');
  // An import may bring a kept value, which can be larger. Its commit has the exact limit.
  if (text.length > (raw === true ? KEPT_BYTES_MAX : 2 * KEY_RECORD_MAX) + 100)
    throw new RangeError(`the state and timers of one key may take ${KEY_RECORD_MAX} characters`);
  parseEntryChanges(entries, 'plain data', ENTRIES_BYTES_MAX);
  parseLabels(labels ?? null);
  taskValueText(tasks, 'tasks', ENTRIES_BYTES_MAX);
  return { ...JSON.parse(text), ...JSON.parse(stringifyData({ entries, labels, tasks, raw })) };
}
