/** `runtime.countStates`. The index has the counts of a whole pipeline. Keys with a prefix are counted page by page. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { type CountOptions, PAGE_KEYS_MAX } from '../../../core/events/state/state-pages.ts';
import { pageRange } from '../../../core/events/store/ordered-store.ts';
import type { KeyStates } from '../base/state/key-states.ts';

const VALUES_MAX = 10_000;

/** @throws RangeError if the label has too many values */
export async function countStates(
  keys: Pick<KeyStates, 'query' | 'tables'>,
  { by, prefix = '' }: CountOptions,
): Promise<Record<string, number>> {
  const counts = await (prefix === '' && keys.tables.length < 2
    ? keys.query(({ labels }) => labels.counts(by, VALUES_MAX + 1))
    : countPages(keys, { by, prefix }));
  if (counts.size <= VALUES_MAX) return Object.fromEntries(counts);
  throw new RangeError(`label ${by} has more than ${VALUES_MAX} values: choose a longer prefix, or another label`);
}

async function countPages(
  keys: Pick<KeyStates, 'query'>,
  { by, prefix = '' }: CountOptions,
): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  for (let after: string | undefined; ; await nextTurn()) {
    const range = pageRange({ prefix, after, limit: PAGE_KEYS_MAX });
    const page = await keys.query(({ labels }) =>
      labels.candidates({ [by]: true }, range).map((key) => ({ key, value: labels.labelOf(key, by) ?? '' })),
    );
    for (const { value } of page) counts.set(value, (counts.get(value) ?? 0) + 1);
    if (page.length < PAGE_KEYS_MAX || counts.size > VALUES_MAX) return counts;
    after = page.at(-1)?.key;
  }
}
