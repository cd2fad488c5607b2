/** A store that has kept rows at hand behaves like one that searches its tree for each. */

import { StoredEntries } from '../../../../../core/events/entries/stored-entries.ts';
import { KeyStore } from '../../../../../core/events/state/key-store.ts';
import { keyNoteRange, NEVER, type StoreRecord } from '../../../../../core/events/state/record-format.ts';
import { memoryStore, type OrderedStore } from '../../../../../core/events/store/ordered-store.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/state/kept-rows');
const ALL = { from: '', before: '\uffff', limit: Infinity };

/** It poses as a store on disk. */
function savingStore(): OrderedStore {
  return Object.assign(memoryStore(), { prepareSave: () => false });
}

function drawChange(prng: Prng, key: string): (records: KeyStore) => readonly StoreRecord[] {
  const [partition, name] = [prng.pick([0, 0, 0, 1]), prng.pick([...'pqrs'])];
  // A text with this first character is stored in pieces.
  const text = prng.pick([null, '1', '22', '\u0001333']);
  const labels = prng.pick(['', '', '', ',[],[],{"a":"b"},9']);
  const removal = { type: 'note', partition, text: null, expiresMs: NEVER } as const;
  return prng.pick<(records: KeyStore) => readonly StoreRecord[]>([
    () => [{ type: 'key', partition, key, text: text && `[null,${JSON.stringify(text)}]` }],
    ...Array(3).fill(() => [
      { type: 'key', partition, key, text: `[null,{"value":${JSON.stringify(text)}}${labels}]` },
    ]),
    ...Array(4).fill((records: KeyStore) => [new StoredEntries(records, key).recordOf(name, text, partition)]),
    (records) => new StoredEntries(records, key).recordsOf({ texts: null }, partition),
    // As an erase does it, which does not say whose entries they are.
    (records) =>
      (['e', 'x'] as const)
        .flatMap((kind) => records.notes({ ...keyNoteRange(kind, key), limit: Infinity }))
        .map((note) => ({ ...removal, name: note.name, partition: note.partition })),
  ]);
}

t('it commits the same records, and ends with the same content and counts', () => {
  for (const seed of seedsToPlay(100)) {
    const prng = new Prng(seed);
    const stores = [savingStore(), memoryStore()] as const;
    const [kept, plain] = [new KeyStore(stores[0]), new KeyStore(stores[1])];
    for (let commit = 0; commit < 60; commit += 1) {
      const key = prng.pick(['a', 'b']);
      const change = drawChange(prng, key);
      if (prng.chance(0.05)) kept.flush(prng.pick([1, Infinity]));
      assert.equal(kept.keptKey(key), plain.key(key), `seed ${seed}`);
      const records = plain.toCommit(change(plain));
      assert.equal(kept.toCommit(change(kept)), records, `seed ${seed}`);
      for (const store of [kept, plain]) for (const record of records) store.apply(record);
      assert.equal([kept.keys(ALL), kept.notes(ALL), kept.counts], [plain.keys(ALL), plain.notes(ALL), plain.counts]);
    }
    for (const records of [kept, plain]) records.flush();
    const [saved, expected] = stores.map((store) => store.keys(ALL).map((name) => [name, store.get(name)]));
    assert.equal([saved, kept.rows.unsavedBytes], [expected, 0], `seed ${seed}`);
  }
});

t('the next windows of a row need no search', () => {
  const store = memoryStore();
  const records = new KeyStore(store);
  const commit = (window: string): void => {
    records.keptKey('a');
    const entry = new StoredEntries(records, 'a').recordOf(window, '1', 0);
    for (const one of records.toCommit([entry, { type: 'key', partition: 0, key: 'a', text: '[null,1]' }]))
      records.apply(one);
  };
  for (const window of 'pq') commit(window);
  store.get = store.keys = () => {
    throw new Error('it has searched');
  };
  for (const window of 'qrrs') commit(window);
});

t('the store gets the next values of a row and of its newest window only at a save', () => {
  const store = savingStore();
  const records = new KeyStore(store);
  const commit = (value: number): void => {
    records.keptKey('a');
    const entry = new StoredEntries(records, 'a').recordOf('p', String(value), 0);
    const record = { type: 'key', partition: 0, key: 'a', text: `[null,{"value":${value}}]` } as const;
    for (const one of records.toCommit([entry, record])) records.apply(one);
  };
  const textsIn = (reader: KeyStore) => [reader.key('a')?.text, new StoredEntries(reader, 'a').text('p')];
  for (const value of [1, 2, 30]) commit(value);
  assert.equal(textsIn(records), ['[null,{"value":30}]', '30']);
  assert.equal(textsIn(new KeyStore(store)), ['[null,{"value":1}]', '1']);
  assert.ok(records.rows.unsavedBytes > 0);
  records.flush();
  assert.equal(textsIn(new KeyStore(store)), textsIn(records));
});

t.run();
