/** Follows the pages of a pipeline's keys or of a key's entries, in this process or from another. */

import { PAGE_KEYS_MAX, type PageRequest, type StatesOptions } from '../../../core/events/state/state-pages.ts';

/** @throws RangeError or TypeError for invalid options */
export async function* listPages<Item>(
  pageOf: (request: PageRequest) => Promise<{ readonly entries: readonly Item[]; readonly next: string | null }>,
  { prefix = '', after: start, limit = Infinity }: Pick<StatesOptions, 'prefix' | 'after' | 'limit'>,
  pageSize = PAGE_KEYS_MAX,
): AsyncGenerator<Item, void> {
  if (typeof prefix !== 'string' || typeof (start ?? '') !== 'string')
    throw new TypeError('prefix and after are strings');
  if (!(limit >= 0 && Math.floor(limit) === limit))
    throw new RangeError(`expected a whole number as limit, found ${limit}`);
  for (let left = limit, after = start || null; left > 0;) {
    const { entries, next } = await pageOf({ prefix, after, limit: Math.min(left, pageSize) });
    yield* entries;
    if (next === null) return;
    left -= entries.length;
    after = next;
  }
}
