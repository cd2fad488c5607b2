import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { StateTable } from '../../../../../core/events/operators/state-table.ts';
import { KeyStore } from '../../../../../core/events/state/key-store.ts';
import type { StoreRecord } from '../../../../../core/events/state/record-format.ts';
import { NEVER, readStoreEvent, storeEvent } from '../../../../../core/events/state/record-format.ts';
import { UncommittedKeys } from '../../../../../core/events/state/uncommitted-keys.ts';
import { memoryStore, type OrderedStore } from '../../../../../core/events/store/ordered-store.ts';
import { entryName } from '../../../../../core/events/timeline/entry.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/state/key-store');

function contentOf(store: OrderedStore): readonly (string | null)[][] {
  return store.keys({ from: '', before: '~', limit: Infinity }).map((key) => [key, store.get(key)]);
}

function randomRecord(below: (count: number) => number): StoreRecord {
  const [partition, name, dueMs, isRemoval] = [below(3), `n${below(4)}`, below(5), below(4) === 0];
  const kind = below(3);
  if (kind === 0) return { type: 'note', partition, name, text: isRemoval ? null : 'x', expiresMs: dueMs };
  const key = dueMs === 0 ? '[null,1]' : `[${dueMs},2,[["t",${dueMs}]]]`;
  if (kind === 1) return { type: 'key', partition, key: name, text: isRemoval ? null : key };
  // An id belongs to a delayed event, or to one in its key's queue.
  const id = below(4) - 2;
  const text = isRemoval ? null : `[${dueMs},${id & 1},0,{"key":"${name}"}]`;
  return { type: 'waiting', partition, id, text };
}

t('reading the topic again from any offset, or only what compaction leaves, gives the same content', () => {
  for (let seed = 1; seed <= 200; seed += 1) {
    const chance = seededChance(seed);
    const below = (count: number): number => Math.floor(chance() * count);
    const [store, rebuilt] = [memoryStore(), memoryStore()];
    const records = new KeyStore(store);
    const topic: StoreRecord[] = [];
    for (let commits = 0; commits < 40; commits += 1) {
      const end = topic.length;
      topic.push(...records.toCommit([randomRecord(below)]));
      for (const record of topic.slice(end)) records.apply(record);
    }
    const [content, counts] = [contentOf(store), structuredClone(records.counts)];
    for (const record of topic.slice(below(topic.length))) records.apply(record);
    assert.equal([contentOf(store), records.counts], [content, counts], `seed ${seed}`);
    const idOf = ({ text: _, ...rest }: StoreRecord): string =>
      JSON.stringify(rest, ['type', 'partition', 'key', 'name', 'id']);
    const last = new Map(topic.map((record) => [idOf(record), record]));
    const fresh = new KeyStore(rebuilt);
    for (const record of topic) if (last.get(idOf(record)) === record && record.text !== null) fresh.apply(record);
    assert.equal(contentOf(rebuilt), content, `seed ${seed}`);
  }
});

t('the index by time has each timeline entry once, also one of layout 6, and keeps no trace of a removed one', () => {
  for (let seed = 1; seed <= 50; seed += 1) {
    const chance = seededChance(seed);
    const store = memoryStore();
    const records = new KeyStore(store);
    const notes = Array.from({ length: 12 }, (_, index) => {
      const name = entryName(['a', 'a"/\n$&', ''][index % 3] ?? '', 300 * index);
      return { type: 'note', partition: 0, name, expiresMs: index >> 3 } as const;
    });
    const kept = new Set<string>();
    for (const { name, expiresMs } of notes.filter(() => chance() < 0.3)) {
      store.set(`n${name}`, `0 ${expiresMs} x`);
      store.set(`N0/00000000000000${expiresMs}/${name}`, '');
      kept.add(name);
    }
    for (const note of [...notes, ...notes, ...notes].filter(() => chance() < 0.7)) {
      const text = chance() < 0.4 ? null : 'x';
      records.apply({ ...note, text });
      kept[text === null ? 'delete' : 'add'](note.name);
      const indexed = records.due('note', 0, { limit: Infinity }).flatMap((entry) => records.expiring(entry));
      assert.equal(indexed.sort(), [...kept].sort(), `seed ${seed}`);
    }
    for (const note of notes) records.apply({ ...note, text: null });
    assert.equal(contentOf(store), [], `seed ${seed}`);
  }
});

t(
  'a key shows its staged record until all its results are committed, also if the state returns to an earlier value',
  () => {
    let committed = 'a';
    const table = new UncommittedKeys(() => committed);
    for (const text of ['b', 'c', 'b']) table.stage('key', text);
    const seen = ['b', 'c', 'd'].map((text) => {
      committed = text;
      table.settle('key');
      return table.latest('key');
    });
    assert.equal(seen, ['b', 'b', 'd']);
  },
);

t('the table of an operator refuses new keys once its memory is used up, and still takes changes', () => {
  const table = new StateTable({ room: ({ bytes }, more) => (bytes + more < 515_000 ? 'free' : 'full') });
  const fill = (): void => {
    for (let key = 0; key < 1000; key += 1) table.put(String(key), 'x'.repeat(10_000));
  };
  assert.throws(fill, /nearly filled the heap/);
  assert.is(table.size, 50);
  table.put('0', 'changed');
  assert.is(table.get('0'), 'changed');
});

t('a large note is whole after every record of a commit, and leaves nothing behind', () => {
  const store = memoryStore();
  const records = new KeyStore(store);
  const name = 'c/"ada"/big';
  const texts = [`a${'😀'.repeat(400_000)}`, '€'.repeat(600_000), 'b'.repeat(600_000), 'small', '\u000101', null];
  for (const [at, text] of texts.entries()) {
    const note = { type: 'note', partition: 0, name, text, expiresMs: NEVER } as const;
    for (const record of records.toCommit([{ ...note, text: 'replaced'.repeat(200_000) }, note])) {
      assert.ok(Buffer.byteLength(record.text ?? '') < 800_000 && record.text?.isWellFormed() !== false);
      const read = readStoreEvent({
        ...storeEvent(record, 'id'),
        id: 'id',
        source: '/',
        specversion: '1.0',
      } as CloudEvent);
      assert.ok(read);
      records.apply(read);
      assert.ok([texts[at - 1] ?? null, text].includes(records.note(name)?.text ?? null));
    }
    assert.ok((records.note(name)?.text ?? null) === text);
  }
  assert.equal(contentOf(store), []);
});

t.run();
