/** `runtime.states`, in this process or from another. */

import { parseLabelFilter } from '../../../../core/events/labels/labels.ts';
import {
  type KeyEntry,
  PAGE_KEYS_MAX,
  SORTED_PAGE_KEYS_MAX,
  type StatePage,
  type StatePageRequest,
  type StatesOptions,
} from '../../../../core/events/state/state-pages.ts';
import { listPages } from '../../../events/shared/list-pages.ts';

/** @throws RangeError or TypeError for invalid options */
export async function* listStates<State>(
  pageOf: (request: StatePageRequest) => Promise<StatePage>,
  { where, raw, query, orderBy, reverse, ...options }: StatesOptions<string>,
): AsyncGenerator<KeyEntry<State>, void> {
  // JSON would drop an undefined label, and select too many keys.
  if (where !== undefined) parseLabelFilter(where);
  const pageSize = orderBy === undefined ? PAGE_KEYS_MAX : SORTED_PAGE_KEYS_MAX;
  const pages = listPages((page) => pageOf({ ...page, where, raw, query, orderBy, reverse }), options, pageSize);
  // `State` is not checked: it is the caller's claim about the JSON that the handler returned.
  for await (const { key, state, ...rest } of pages) yield { key, state: state as State | undefined, ...rest };
}
