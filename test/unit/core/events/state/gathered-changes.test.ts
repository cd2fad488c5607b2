import { keyRecordText } from '../../../../../core/events/state/key-record.ts';
import { KeyStore } from '../../../../../core/events/state/key-store.ts';
import { NEVER, type StoreRecord } from '../../../../../core/events/state/record-format.ts';
import { memoryStore, type OrderedStore } from '../../../../../core/events/store/ordered-store.ts';
import { orderText } from '../../../../../core/events/tasks/lineage.ts';
import { refRange, type StoredTask, taskText } from '../../../../../core/events/tasks/task-record.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/state: changes that gather in memory');

type Choose = <Choice>(...choices: Choice[]) => Choice;

const KEYS = ['a/1', 'a/"2', 'b\\'];
const ALL = { from: '', before: '~', limit: Infinity };

function randomTask(choose: Choose): StoredTask {
  const [key, name] = [choose(...KEYS), choose('x', 'y')];
  return {
    ...{ id: name, ref: refRange(key, name).from + orderText(0), key, name, home: KEYS.indexOf(key) % 2 },
    ...{ data: '', lineage: {}, load: '', attempt: 1 },
    order: orderText(choose(1, 2, 3)),
    limiter: choose(undefined, 'llm'),
    status: choose('ready', 'ready', 'ready', 'blocked', 'ended'),
    dueMs: choose(0, 0, 5),
  };
}

function randomRecord(choose: Choose): StoreRecord {
  const task = randomTask(choose);
  const { key, ref: name, home: partition } = task;
  const labels = choose(undefined, { status: choose('running', 'failed'), [choose('problem', 'step')]: '' });
  return choose<StoreRecord>(
    { type: 'note', partition, name, text: choose(null, taskText(task)), expiresMs: NEVER },
    { type: 'key', partition, key, text: keyRecordText({ state: undefined, timers: [], dead: [], labels }) },
  );
}

function randomRead(choose: Choose): (records: KeyStore) => unknown {
  const { key, ref, home, limiter, order } = randomTask(choose);
  const [isBusy, isOwn] = [(one: string) => one === ref, (one: number) => one === 0];
  return choose<(records: KeyStore) => unknown>(
    (records) => records.task(ref),
    (records) => records.keyNames(ALL),
    ({ tasks }) => tasks.firstReady(home, `3${order}`, limiter),
    ({ tasks }) => tasks.firstReadyOf({ key, limiter }, isBusy, isOwn),
    ({ tasks }) => tasks.limitersIn(home),
    ({ labels }) => labels.candidates({ status: 'failed' }, ALL),
    ({ labels }) => labels.labelOf(key, 'status'),
    ({ labels }) => [...labels.counts('status', 10)],
  );
}

function contentOf(store: OrderedStore): unknown {
  return store.keys(ALL).map((key) => [key, store.get(key)]);
}

t('reads and the saved store are the same as if each change were written at once', () => {
  for (let seed = 1; seed <= 100; seed += 1) {
    const chance = seededChance(seed);
    const choose: Choose = (...choices) => choices[Math.floor(chance() * choices.length)] as (typeof choices)[number];
    const stores = [memoryStore(), memoryStore()] as const;
    const [lazy, eager] = [new KeyStore(stores[0]), new KeyStore(stores[1])];
    for (let step = 0; step < 100; step += 1) {
      const [record, read] = [randomRecord(choose), randomRead(choose)];
      lazy.apply(record);
      eager.apply(record);
      eager.flush();
      assert.equal(read(lazy), read(eager), `seed ${seed}, step ${step}`);
    }
    lazy.flush();
    assert.equal([contentOf(stores[0]), lazy.counts], [contentOf(stores[1]), eager.counts], `seed ${seed}`);
  }
});

t.run();
