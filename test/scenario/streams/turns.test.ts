/** No turn of the host's event loop grows with a backlog, a stored batch or a closing window (E374). It counts the work in each turn. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { RANGE_KEYS } from '../../../core/events/records/known-keys.ts';
import { TextCache } from '../../../core/kit/text-cache.ts';
import { definePipeline, type From, type Stream } from '../../../plugins/streams/index.ts';
import { type App, defineApp } from '../../../runtime/app/index.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { START_MS, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/turns', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('turns');
/** The most that one publish stores in one batch. */
const BATCH_EVENTS = 4096;
const EVENTS = 3 * BATCH_EVENTS;
/** What each piece of work adds to the clock. So a fast machine does no more in a turn than this allows, and a slow one does less. */
const WORK_MS = 0.1;
/** Twice the longest share of a turn, and a range that is decoded at its end: the test's turns need not begin with ours. */
const TURN_WORK_MAX = 2 * (50 / WORK_MS + 1000);

interface Bid {
  readonly bidder: number;
}

let app: App;
let folders = 0;
const work = { all: 0, inTurn: 0, most: 0, decoded: 0 };

t.after.each(async () => void (await app.stop()));
t.after(() => directory.remove());

function counted<Value>(value: Value): Value {
  work.all += 1;
  work.inTurn += 1;
  work.most = Math.max(work.most, work.inTurn);
  return value;
}

/** The last event closes the windows of all others. */
async function storeBacklog(build: (from: From) => unknown): Promise<void> {
  const cwd = join(directory.path, String(++folders));
  mkdirSync(cwd);
  const topics = { bids: { partitions: 1 }, rows: { partitions: 1 }, out: { partitions: 1 } };
  const pipelines = [definePipeline('p', (from) => void build(from))];
  app = defineApp({ cwd, config: { topics, pipelines, ensemble: { dataDir: cwd, clientPort: 0 } }, log() {} });
  await app.start();
  await app.pause('p');
  const bids = Array.from({ length: EVENTS }, (_, bidder) => ({
    type: 'bid',
    partitionkey: `k${bidder % 10}`,
    time: new Date(START_MS + (bidder === EVENTS - 1 ? 60_000 : 0)).toISOString(),
    data: { bidder },
  }));
  while (bids.length > 0) await app.publish('bids', bids.splice(0, BATCH_EVENTS));
}

/** Decoding an event counts as work, like each call of `counted`. */
async function workOff(): Promise<void> {
  Object.assign(work, { all: 0, inTurn: 0, most: 0, decoded: 0 });
  const [{ parse }, now] = [JSON, performance.now.bind(performance)];
  JSON.parse = (text, reviver) => {
    if (String(text).startsWith('{"bidder"')) work.decoded += counted(1);
    return parse(text, reviver);
  };
  // It stays ahead afterwards, because that clock never goes back.
  let aheadMs = (): number => work.all * WORK_MS;
  performance.now = () => now() + aheadMs();
  let turn = setImmediate(function onTurn() {
    work.inTurn = 0;
    turn = setImmediate(onTurn);
  });
  try {
    await app.resume('p');
    await app.catchUp('p');
  } finally {
    const reachedMs = aheadMs();
    aheadMs = () => reachedMs;
    clearImmediate(turn);
    JSON.parse = parse;
  }
}

const bidsOf = (from: From) => from('bids') as Stream<Bid>;
const perBidder = (bids: Stream<Bid>) =>
  bids
    .keyBy(({ bidder }) => counted(bidder))
    .window(TEN_SECONDS)
    .aggregate({})
    .map(counted)
    .to('out');

/** Each with how often its functions run for an event. */
const DEFINITIONS: Record<string, readonly [(from: From) => unknown, number]> = {
  'a kept count': [
    (from) =>
      bidsOf(from)
        .scan((count) => counted(count + 1), 0)
        .keep(),
    1,
  ],
  'windows that all close at once': [(from) => perBidder(bidsOf(from)), 2],
  'a merge that asks a function for the times': [
    (from) => perBidder(from('bids', { time: (_, { time }) => counted(time) }) as Stream<Bid>),
    4,
  ],
  'a lookup': [(from) => bidsOf(from).lookup(from('rows')).map(counted).to('out'), 1],
};

for (const [name, [build, calls]] of Object.entries(DEFINITIONS))
  t(`the host gets in while ${name} works off a backlog`, async () => {
    await storeBacklog(build);
    await workOff();
    assert.ok(work.all - work.decoded >= calls * (EVENTS - 1), `${work.all - work.decoded} calls`);
    assert.ok(work.most <= TURN_WORK_MAX, `${work.most} pieces of work in one turn`);
    // A merge and the status look at a few events too.
    assert.ok(work.decoded < 1.2 * EVENTS, `${work.decoded} events decoded`);
  });

t('an erase clears the keys that ranges remember', async () => {
  await storeBacklog((from) => bidsOf(from).to('out'));
  await app.resume('p');
  await app.catchUp('p');
  assert.ok(RANGE_KEYS.has('k7'));
  await app.erase('k7', { topics: [] });
  assert.not(RANGE_KEYS.has('k7'));
});

t('an erase clears the strings that top and distinct remember', async () => {
  const made: string[] = [];
  const cache = new TextCache((text) => `${made.push(text)}`);
  await storeBacklog((from) => bidsOf(from).to('out'));
  for (const text of ['k7', 'k7']) cache.of(text);
  await app.erase('k7', { topics: [] });
  cache.of('k7');
  assert.equal(made, ['k7', 'k7']);
});

t.run();
