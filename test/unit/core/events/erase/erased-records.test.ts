/** What an erase finds. The memory that it needs does not grow with a key's history. */

import { readBatchHeader } from '../../../../../core/events/batch-bytes/batch-header.ts';
import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { KeySelection } from '../../../../../core/events/envelope/key-selection.ts';
import {
  type EraseRule,
  eventSelector,
  ROUND_READS_MAX,
  recordSelector,
  TombstoneScan,
} from '../../../../../core/events/erase/erased-records.ts';
import { SHARED } from '../../../../../core/events/operators/shared-entries.ts';
import { stateEvent } from '../../../../../core/events/operators/state-log.ts';
import { EventBatchWriter } from '../../../../../core/events/records/event-batch-writer.ts';
import { recordsIn } from '../../../../../core/events/records/record-view.ts';
import { UnreadRecord } from '../../../../../core/events/records/unread-record.ts';
import { KeyStore } from '../../../../../core/events/state/key-store.ts';
import { type StoreRecord, storeEvent } from '../../../../../core/events/state/record-format.ts';
import { memoryStore } from '../../../../../core/events/store/ordered-store.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/erase/erased-records');

t('a long timeline is erased in rounds, and the notes of other processes stay', () => {
  const records = new KeyStore(memoryStore());
  for (let index = 0; index < ROUND_READS_MAX + 110; index++) {
    const name = `t/"ada"/${1_000_000 + index}`;
    records.apply({ type: 'note', partition: index < 100 ? 1 : 0, name, text: '{}', expiresMs: 1 });
  }
  const scan = new TombstoneScan(records, new KeySelection({ keys: ['ada'] }));
  const round = (): number => {
    const tombstones = scan.nextRound((partition) => partition === 0);
    for (const tombstone of tombstones) records.apply(tombstone);
    return tombstones.length;
  };
  const first = round();
  assert.equal([scan.isDone, first + round(), scan.isDone], [false, ROUND_READS_MAX + 10, true]);
});

const ORIGIN = { topic: 'shop.state', partition: 0 };
const entry = (key: string, value: unknown) => stateEvent({ partition: 0, operator: 'steps', key, value });

function stateEventsOf(key: string): CloudEvent[] {
  const note = { type: 'note', partition: 0, expiresMs: 1, text: '{}' } as const;
  const records: StoreRecord[] = [
    { type: 'key', partition: 0, key, text: '1' },
    { type: 'key', partition: 0, key: `${key} (older state from partition 1)`, text: null },
    { ...note, name: `t/"${key}"/1` },
    { ...note, name: `+1.0/v/"${key}"/1` },
    { type: 'waiting', partition: 0, id: 1, text: `[0,1,0,{"topic":"t","partition":0,"offset":1,"key":"${key}"}]` },
  ];
  const entries = [entry(key, 1), entry(key, null), entry(key, undefined), entry(`join\0${SHARED}1`, { keys: [key] })];
  return [...records.map((record) => storeEvent(record, '1')), ...entries].map(
    (event) => ({ specversion: '1.0', source: '/test', id: '1', ...event }) as CloudEvent,
  );
}

function recordsOf(events: readonly CloudEvent[]) {
  const writer = new EventBatchWriter();
  for (const event of events) writer.add(event, 0);
  const batch = writer.finish(null);
  return [...recordsIn(batch, readBatchHeader(batch, 0), (_, bytes) => bytes)];
}

t("the keys of a state topic's records hide none that an erase has to remove", () => {
  const [own, others] = [stateEventsOf('ada'), stateEventsOf('bob')];
  const content = { type: 'state', entries: [entry('ada', 1).partitionkey ?? ''], operators: ['steps'] } as const;
  const rule: EraseRule = { keys: ['ada'], content };
  const expected = [...own.map(() => true), ...others.map(() => false)];
  const [byEvent, byRecord] = [eventSelector(rule), recordSelector(rule, ORIGIN)];
  assert.equal(
    [...own, ...others].map((event) => byEvent(event)),
    expected,
  );
  assert.equal(
    recordsOf([...own, ...others]).map((record) => byRecord(record, false)),
    expected,
  );
});

t('an entry with the value null is no tombstone', () => {
  const events = stateEventsOf('ada');
  const unread = recordsOf(events).map((record) => new UnreadRecord(record, ORIGIN));
  assert.equal(
    unread.map(({ key, hasData }) => [key, hasData]),
    events.map(({ partitionkey, data }) => [partitionkey, data !== undefined]),
  );
});

t.run();
