/** What `merge` makes of its inputs' events: a time from the data, and the type of a plain record. */

import { plainRecord, recordOf } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { assert, suite } from '../support/suite.ts';
import { pastAt, type Topology } from '../support/time-topology.ts';

const t = suite('scenario/merge-inputs');
let topology: Topology;
t.after.each(() => topology.close());

const merging = (name: string, ...inputs: object[]) => ({
  name,
  topic: name,
  generator: { use: 'merge', options: { inputs } },
});
const ofType = (is: string) => ({ part: 'type', is });

async function open(...pipelines: object[]): Promise<void> {
  topology = await testTopology({
    propagator: 'log',
    topics: { persons: {}, auctions: {}, bids: {} },
    pipelines,
  } as never);
}

t('it sorts by the time in the data, and an event without one keeps its own', async () => {
  await open(merging('all', { topic: 'persons', time: 'data.at' }, { topic: 'auctions', time: 'data.at' }));
  await topology.pause('all');
  const at = (value: unknown) => ({ type: 'row', data: { at: value } });
  await topology.publish('persons', [
    at(pastAt(2)),
    at(Date.parse(pastAt(4)) / 1000),
    { ...at('soon'), time: pastAt(5) },
  ]);
  await topology.publish('auctions', [
    at(pastAt(1)),
    at(pastAt(3)),
    { type: 'row', time: pastAt(6) },
    { ...at(null), time: pastAt(7) },
  ]);
  await topology.resume('all');
  await topology.catchUp('all');
  assert.equal(
    topology.events('all').map(({ event }) => event.time),
    [1, 2, 3, 4, 5, 6, 7].map(pastAt),
  );
  assert.is(topology.lines.filter((line) => line.includes('has no time in data.at')).length, 2);
});

async function publishRecords(): Promise<void> {
  for (const [minute, topic] of ['persons', 'auctions', 'bids'].entries())
    await topology.publish(
      topic,
      plainRecord({ key: 'ada', value: `{ "id": "ada" }`, timestamp: Date.parse(pastAt(minute)) }),
    );
  await topology.advance(1000);
}

const INPUTS = [{ topic: 'persons', key: 'data.id' }, { topic: 'auctions' }, { topic: 'bids' }];
const joining = (left: object, right: object) => ({
  operators: [{ use: 'join', options: { left, right, withinMs: 600_000 } }],
  to: 'pairs',
});
const pairs = () => topology.events('pairs').filter(({ event }) => event.type === 'join');
const headersIn = (topic: string) =>
  topology.events(topic).map(({ event }) => recordOf(event).headers.map(([name]) => name));

t('plain records keep the type by which a join selects them, their time, and ids of their own', async () => {
  await open({ ...merging('all', ...INPUTS), ...joining(ofType('persons'), { part: 'type', matches: '^auc' }) });
  await publishRecords();
  assert.equal(headersIn('all'), [['ce_type'], ['ce_type'], []]);
  await topology.reprocess('all');
  await topology.catchUp('all');
  assert.equal(
    pairs().map(({ event }) => event.time),
    [pastAt(1), pastAt(1)],
  );
  assert.is(new Set(pairs().flatMap(({ event }) => event.id.split('+'))).size, 4);
});

t('a join behind a second merge gets those types too', async () => {
  const second = { ...merging('later', { topic: 'all' }), ...joining(ofType('persons'), ofType('bids')) };
  await open(merging('all', ...INPUTS), second);
  await publishRecords();
  assert.is(pairs().length, 1);
});

t("a join that selects by the merged topic's name gets the records as they came", async () => {
  await open({ ...merging('all', ...INPUTS), ...joining({ part: 'type', matches: '^a' }, ofType('other')) });
  await publishRecords();
  assert.equal(headersIn('all'), [[], [], []]);
});

t.run();
