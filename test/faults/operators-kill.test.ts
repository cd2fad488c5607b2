/**
 * Operators are exact, whatever is killed: seeded events go through a window whose state is in a change log, while the process
 * is killed with SIGKILL again and again and replica threads end. Every event is in one window, or among the late ones, once;
 * every window says what its events say.
 */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { KilledService } from '../support/killed-service.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { consumedBy, readVisible } from '../support/topic-progress.ts';

const EVENTS = 3000;
const KILLS = 2;
/** Each life has its own share of the events, so that none finds them used up on a busy machine. */
const SHARE = EVENTS / (KILLS + 1);
/** How far into its share a life gets, at least. */
const STEP = 300;
const SIZE_MS = 50;

const t = suite('faults/operators kill');
const directory = makeTemporaryDirectory('operators-kill');
let runtime: Runtime | null = null;
let service: KilledService | null = null;

t.after(async () => {
  await service?.kill9();
  await runtime?.close();
  directory.remove();
});

const PLACE = { group: 'sums', topic: 'in', partitions: 3 };
const log = { use: 'log', options: { partitions: PLACE.partitions } };
const aggregates = { count: { by: 'count' }, sum: { by: 'sum', of: 'data.value' } };
const configFor = (count: number) => ({
  ensemble: { clientPort: 0, dataDir: join(directory.path, 'data'), snapCount: 500 },
  pipelines: [
    {
      name: PLACE.group,
      topic: PLACE.topic,
      generator: { use: 'load', options: { seed: 7, count, keys: 11, perSecond: 1000 } },
      propagator: log,
      operators: [
        {
          use: 'window',
          options: { tumbling: { sizeMs: SIZE_MS }, outOfOrderMs: 5000, idleMs: 1000, late: 'late', aggregates },
        },
      ],
      to: 'windows',
      handling: { batchMax: 40 },
    },
    { name: 'late', topic: 'late', propagator: log },
  ],
});

async function readAll(reader: Runtime, topic: string): Promise<readonly CloudEvent[]> {
  const events: CloudEvent[] = [];
  await readVisible(reader, topic, ({ event }) => events.push(event));
  return events;
}

interface Window {
  readonly count: number;
  readonly sum: number;
}

function numberIn(data: unknown, name: string): number {
  return typeof data === 'object' && data !== null
    ? Number(Object.entries(data).find(([key]) => key === name)?.[1])
    : NaN;
}

/** What the windows have to be, by their ids. */
function expectedOf(events: readonly CloudEvent[]): ReadonlyMap<string, Window> {
  const windows = new Map<string, Window>();
  for (const { time = '', partitionkey, data } of events) {
    const start = Math.floor(Date.parse(time) / SIZE_MS) * SIZE_MS;
    const id = `${partitionkey}@${new Date(start).toISOString()}/${new Date(start + SIZE_MS).toISOString()}`;
    const { count, sum } = windows.get(id) ?? { count: 0, sum: 0 };
    windows.set(id, { count: count + 1, sum: sum + numberIn(data, 'value') });
  }
  return windows;
}

t('windows over a log are exact after kills of the process and of replicas', async () => {
  for (let round = 1; round <= KILLS; round += 1) {
    service = new KilledService({ directory: directory.path, config: configFor(round * SHARE) });
    await service.start();
    const { clientPort } = service;
    await service.until(
      'the next step',
      async () => (await consumedBy(clientPort, PLACE)) > (round - 1) * SHARE + STEP,
    );
    // Otherwise the kill would always meet the moment behind a transaction.
    await delay(round * 7);
    await service.kill9();
  }
  runtime = await start({ config: configFor(EVENTS), cwd: directory.path, log: () => undefined });
  const reader = runtime;
  for (const replica of [1, 2]) {
    await delay(300);
    await reader.killReplica(replica);
  }
  await eventually(
    async () =>
      reader.pipelines.status().pipelines[0]?.generator === 'ended' && (await reader.pipelines.lag('sums')) === 0,
    { everyMs: 100 },
  );
  const seen = await readAll(reader, 'in');
  assert.is(new Set(seen.map(({ id }) => id)).size, EVENTS);
  await eventually(
    async () => {
      const windows = await readAll(reader, 'windows');
      const late = await readAll(reader, 'late');
      const counted = windows.reduce((sum, { data }) => sum + numberIn(data, 'count'), 0);
      assert.ok(counted + late.length <= EVENTS, `${counted} counted and ${late.length} late of ${EVENTS}`);
      return counted + late.length === EVENTS;
    },
    { everyMs: 500 },
  );
  const windows = await readAll(reader, 'windows');
  const late = new Set((await readAll(reader, 'late')).map(({ id }) => id));
  const expected = expectedOf(seen.filter(({ id }) => !late.has(id)));
  assert.is(windows.length, expected.size, 'no window twice');
  for (const { id, data } of windows) {
    assert.equal({ count: numberIn(data, 'count'), sum: numberIn(data, 'sum') }, expected.get(id), id);
  }
});

t.run();
