/** What a batch holds for `keep` (E545). */

import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { KeptBatch } from '../../../../../core/events/operators/kept-batch.ts';
import { effectOf } from '../../../../../core/events/results/kept-changes.ts';
import {
  charsMaxOf,
  EXPIRY_RANK,
  type KeptValue,
  keptText,
  placeOfKey,
  storedKeyOf,
} from '../../../../../core/events/state/kept-values.ts';
import { pageRange } from '../../../../../core/events/store/ordered-store.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('operators/kept-batch');

interface Stored {
  readonly text: string | null;
  readonly deletedMs: number | null;
}

function kept(value: unknown, rankMs: number): KeptValue {
  return { table: '', key: 'a', value, rankMs, toEvent: () => ({ id: '1', type: 'value' }) as CloudEvent };
}

function batchOf(values: readonly KeptValue[]): KeptBatch {
  const batch = new KeptBatch('winners');
  for (const one of values) batch.add(one, 0, 0);
  return batch;
}

function afterCommit(stored: Stored, values: readonly KeptValue[]): Stored {
  const { changes = [] } =
    batchOf(values)
      .encode(() => {}, 'in')
      .get('a') ?? {};
  return changes.reduce((before: Stored, change) => {
    const { text = before.text, deletedMs = before.deletedMs } = effectOf(change, before.text, () => before.deletedMs);
    return { text, deletedMs };
  }, stored);
}

function* sequences(length: number, before: readonly KeptValue[] = []): Generator<readonly KeptValue[]> {
  if (before.length === length) return yield before;
  const next = [1, 3, 5].flatMap((rankMs) => [kept(before.length, rankMs), kept(null, rankMs)]);
  for (const one of [...next, kept(null, EXPIRY_RANK)]) yield* sequences(length, [...before, one]);
}

t('every four values, deletions and expiries leave the same in one commit as in four, whatever was stored', () => {
  const texts = [null, ...[null, 2, 4].map((rankMs) => keptText({ value: 'stored', rankMs }))];
  for (const stored of texts.flatMap((text) => [null, 2, 4].map((deletedMs) => ({ text, deletedMs })))) {
    for (const values of sequences(4)) {
      const oneByOne = values.reduce((before: Stored, one) => afterCommit(before, [one]), stored);
      assert.equal(afterCommit(stored, values), oneByOne, JSON.stringify({ stored, values }));
    }
  }
});

t('it holds one value of a key, however many it gets', () => {
  const values = Array.from({ length: 100 }, (_, rankMs) => kept('x'.repeat(1000), rankMs));
  const [one, all] = [batchOf(values.slice(-1)), batchOf(values)];
  assert.equal([all.records, all.chars], [one.records, one.chars]);
});

t('each window of a history gets its last value, whatever follows it', () => {
  const ofWindow = (window: string | null, drops: readonly string[] = []) => ({ window, drops });
  const histories = [ofWindow('p'), ofWindow('q'), ofWindow(null), ofWindow('q', ['p']), ofWindow(null, ['q'])];
  const choices = histories.flatMap((history) => [1, 2].map((rankMs) => ({ history, rankMs })));
  for (const drawn of choices.flatMap((a) => choices.flatMap((b) => choices.map((c) => [a, b, c])))) {
    const values = drawn.map(({ history, rankMs }, at) => ({ ...kept({ at, rankMs: 7 }, rankMs), history }));
    const expected = new Map<string, string | null>();
    for (const { history, value } of values) {
      for (const name of history.drops) expected.set(name, null);
      if (history.window !== null) expected.set(history.window, JSON.stringify(value));
    }
    const { changes = [] } =
      batchOf(values)
        .encode(() => {}, 'in')
        .get('a') ?? {};
    const found = changes.flatMap((change) => (change.type === 'window' ? [[change.name, change.text] as const] : []));
    assert.equal(new Map(found), expected, JSON.stringify(values));
  }
});

t('no key of one table is a key of another, and a page of the unnamed one has no other', () => {
  const places = ['', 'days', 'days2'].flatMap((table) =>
    ['a', 'days/a', '2/a', storedKeyOf('days', 'a')].map((key) => ({ table, key })),
  );
  const stored = places.map(({ table, key }) => storedKeyOf(table, key));
  assert.equal(stored.map(placeOfKey), places);
  assert.equal(
    stored.filter((key) => key < pageRange({ limit: 1 }).before),
    ['a', 'days/a', '2/a'],
  );
});

t('the bound of a scalar is never below the length of its JSON', () => {
  const all = [null, false, -0, 9, 10, 999, 1000, 999_999, 1e6, 1e21, -1, 0.5, -0.0000012345678901234567];
  for (const value of all) assert.ok(charsMaxOf(value) >= JSON.stringify(value).length, String(value));
  assert.is(charsMaxOf(0), 1);
});

t.run();
