/** `runtime.states`: follows the pages of a pipeline's keys, in this process or from another. */

import {
  type KeyEntry,
  PAGE_KEYS_MAX,
  type PageRequest,
  type StatePage,
  type StatesOptions,
} from '../../../../core/events/state/state-pages.ts';

/** @throws RangeError or TypeError for invalid options */
export async function* listStates<State>(
  pageOf: (request: PageRequest) => Promise<StatePage>,
  { prefix = '', after: start, limit = Infinity }: StatesOptions,
): AsyncGenerator<KeyEntry<State>, void> {
  if (typeof prefix !== 'string' || typeof (start ?? '') !== 'string')
    throw new TypeError('prefix and after are strings');
  if (!(limit >= 0 && Math.floor(limit) === limit))
    throw new RangeError(`expected a whole number as limit, found ${limit}`);
  for (let left = limit, after = start ?? null; left > 0; ) {
    const { entries, next } = await pageOf({ prefix, after, limit: Math.min(left, PAGE_KEYS_MAX) });
    // `State` is not checked: it is the caller's claim about the JSON that the handler returned.
    for (const { key, state, timers } of entries) yield { key, state: state as State | undefined, timers };
    if (next === null) return;
    left -= entries.length;
    after = next;
  }
}
