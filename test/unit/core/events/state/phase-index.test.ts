/** The index of open runs, against the records that it follows from (E403). */

import { keyRecordText } from '../../../../../core/events/state/key-record.ts';
import { KeyStore } from '../../../../../core/events/state/key-store.ts';
import type { StandingRule } from '../../../../../core/events/state/phase-index.ts';
import { memoryStore, pageRange } from '../../../../../core/events/store/ordered-store.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/phase index');
const ALL = pageRange({ limit: Infinity });
const KEYS = Array.from({ length: 300 }, (_, at) => `run/${100 + at}`);
const dueAtState: StandingRule = ({ readRecord }) => Number(readRecord().state);

function put(records: KeyStore, key: string, dueMs: number | null): void {
  const labels = { status: 'running', delayed: 'true' };
  const text = dueMs === null ? null : keyRecordText({ state: dueMs, timers: [], dead: [], labels });
  records.apply({ type: 'key', partition: 0, key, text });
}

/** The first 200 runs are due at 10, and the others at 20. */
function filled() {
  const store = memoryStore();
  const records = new KeyStore(store, undefined, dueAtState);
  for (const [at, key] of KEYS.entries()) put(records, key, at < 200 ? 10 : 20);
  return { store, records };
}

function assertGroupsAt({ phases }: KeyStore, nowMs: number, ready: string[], delayed: string[]): void {
  while (!phases.catchUp(nowMs));
  assert.equal([phases.keysIn('ready', ALL), phases.keysIn('delayed', ALL)], [ready, delayed]);
  assert.equal(
    [phases.countOf('ready'), phases.dueIn(0), phases.countOf('delayed')],
    [ready.length, ready.length, delayed.length],
  );
}

t('runs become ready at their time, and delayed again if the clock is set back', () => {
  const { records } = filled();
  for (const [nowMs = 0, ready] of [
    [9, 0],
    [10, 200],
    [20, 300],
    [19, 200],
    [0, 0],
  ])
    assertGroupsAt(records, nowMs, KEYS.slice(0, ready), KEYS.slice(ready));
});

t('a key that is removed while the index catches up leaves no trace', () => {
  const { store, records } = filled();
  assert.is(records.phases.catchUp(10), false);
  const key = records.phases.keysIn('ready', ALL).at(-1) ?? '';
  put(records, key, null);
  records.flush();
  assert.equal(
    store.keys(ALL).filter((name) => `${name} ${store.get(name)}`.includes(key)),
    [],
  );
  assertGroupsAt(
    records,
    10,
    KEYS.slice(0, 200).filter((one) => one !== key),
    KEYS.slice(200),
  );
});

t('a repair finds the runs that were added, changed and removed without the index', () => {
  const { store, records } = filled();
  records.flush();
  const unindexed = new KeyStore(store, records.counts);
  for (const [at, key] of KEYS.entries()) put(unindexed, key, at < 200 ? null : 5);
  put(unindexed, 'z', 30);
  unindexed.flush();
  unindexed.phases.setRule(dueAtState);
  assertGroupsAt(unindexed, 10, KEYS.slice(200), ['z']);
});

t.run();
