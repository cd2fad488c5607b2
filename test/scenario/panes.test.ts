/** A fine hopping window in a real process: what it writes, and its results after a restart, an erase and a reprocess. */

import { readStateEvent } from '../../core/events/operators/state-log.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { MINUTE_MS, pastAt, reading } from '../support/time-topology.ts';
import { readVisible } from '../support/topic-progress.ts';

const t = suite('scenario/panes', { timeoutMs: 120_000 });

type Reading = ReturnType<typeof reading>;

let folder: TemporaryDirectory;
let app: Runtime;

t.before.each(() => {
  folder = makeTemporaryDirectory('panes');
});
t.after.each(async () => {
  await app.close();
  delete process.env.TK_TEST_OPERATOR_CACHE_BYTES;
  folder.remove();
});

async function open(minutes: number): Promise<void> {
  const operators = [{ use: 'window', options: { hopping: { sizeMs: minutes * MINUTE_MS, everyMs: MINUTE_MS } } }];
  const config = {
    ensemble: { replicas: 1, clientPort: 0 },
    propagator: { use: 'log', options: { partitions: 1 } },
    pipelines: [{ name: 'recent', topic: 'sales', operators, to: 'counts' }],
  };
  app = await start({ config, cwd: folder.path, env: {}, log() {} });
}

async function send(events: readonly Reading[]): Promise<void> {
  await app.publish('sales', events);
  await app.catchUp('recent');
}

async function results(): Promise<readonly string[]> {
  const texts: string[] = [];
  await readVisible(app, 'counts', ({ event }) => {
    const { key, end, count } = propertiesOf(event.data);
    texts.push(`${end} ${key} ${count}`);
  });
  return texts;
}

/** The windows that end by that minute, in the order of their ends and keys. */
function computed(events: readonly Reading[], minutes: number, lastEnd: number): readonly string[] {
  const keys = [...new Set(events.map(({ partitionkey }) => partitionkey))].sort();
  return Array.from({ length: lastEnd }, (_, at) => at + 1).flatMap((end) =>
    keys.flatMap((key) => {
      const [from, to] = [pastAt(end - minutes), pastAt(end)];
      const { length } = events.filter(({ partitionkey, time }) => partitionkey === key && time >= from && time < to);
      return length === 0 ? [] : `${to} ${key} ${length}`;
    }),
  );
}

const SALES = Array.from({ length: 90 }, (_, at) => reading(`shop-${at % 7}`, at / 3));

for (const [name, minutes] of Object.entries({ hour: 60, week: 7 * 24 * 60 })) {
  t(`the last ${name}, every minute, takes at most three records of the change log for an event`, async () => {
    await open(minutes);
    for (const sale of SALES) await send([sale]);
    assert.equal(await results(), computed(SALES, minutes, 29));
    let records = 0;
    await readVisible(app, 'recent.state', ({ event }) => {
      // Each commit also has a position note, whatever its events do.
      if (readStateEvent(event) !== null) records += 1;
    });
    assert.ok(records >= SALES.length && records <= 3 * SALES.length, `${records} records`);
  });
}

t('panes on disk continue after a restart, and an erased key has no more results', async () => {
  process.env.TK_TEST_OPERATOR_CACHE_BYTES = '600';
  await open(20);
  await send(SALES.slice(0, 45));
  await app.stop();
  await open(20);
  await send(SALES.slice(45));
  await app.erase('shop-3');
  await app.advanceTime('recent', pastAt(100));
  const others = SALES.filter(({ partitionkey }) => partitionkey !== 'shop-3');
  const later = (texts: readonly string[]) => texts.filter((text) => text >= pastAt(30));
  assert.equal(later(await results()), later(computed(others, 20, 100)));
});

t('a reprocess that counts late events puts them into all their windows', async () => {
  const events = [reading('last', 500), ...SALES.toReversed(), reading('shop-1', 200)];
  await open(20);
  await send(events);
  await app.reprocess('recent', { countLate: true });
  await app.catchUp('recent');
  assert.equal(await results(), computed(events, 20, 500));
});

t.run();
