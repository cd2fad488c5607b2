/** The model queue on a virtual clock. faults/model-queue has real kills and stops. */

import { defineJob, runsOf } from '../../../../plugins/workflow/index.ts';
import { MapZnodes, testTopology, VirtualClock } from '../../../../runtime/app/testing.ts';
import { seedsToPlay } from '../../../support/seeds.ts';
import { suite } from '../../../support/suite.ts';
import { Calls, play, SLOTS, type World } from './model-queue.ts';

const t = suite('plugins/workflow, against a model queue', { timeoutMs: 600_000 });
const REST_MS = 10_000;
const SCHEDULE = { key: 'b/2', cron: '0 * * * * *', data: -1 };
const SCHEDULE_MS = 60_000;

async function playSeed(seed: number): Promise<void> {
  const calls = new Calls();
  const job = defineJob({
    name: 'job',
    concurrency: SLOTS,
    retry: { attempts: 1 },
    schedule: [SCHEDULE],
    async run({ data }, { key, signal }) {
      let onEnd = (): void => {};
      const isDone = await new Promise((end) => {
        onEnd = calls.begin(key, Number(data), end);
        signal.addEventListener('abort', () => end(false));
      });
      onEnd();
      if (!isDone) throw new Error('down');
      return data;
    },
  });
  const place = {
    realWaitMs: 0,
    propagator: 'log',
    handlers: [job],
    clock: new VirtualClock(),
    znodes: new MapZnodes(),
  };
  let topology = await testTopology(place);
  const world: World = {
    calls,
    get jobs() {
      return runsOf(topology, job);
    },
    delayMs: 25_000,
    bulkSize: 5,
    restartEvery: 17,
    nowMs: () => place.clock.now(),
    beginBurst: () => topology.pause('job'),
    async endBurst(isRead) {
      if (isRead) await Promise.all([topology.resume('job'), world.jobs.pause()]);
      await world.jobs.resume();
    },
    async rest(check, onDue) {
      const dueInMs = SCHEDULE_MS - (place.clock.now() % SCHEDULE_MS);
      if (dueInMs > REST_MS) await topology.advance(REST_MS);
      else {
        await topology.advance(dueInMs - 1);
        await check();
        await topology.advance(1);
        onDue(SCHEDULE.key, SCHEDULE.data);
      }
      await check();
    },
    async kill() {
      await topology.close();
      topology = await testTopology({ ...place, seed: place.clock.elapsedMs() });
    },
  };
  await play(world, seed, 50).finally(() => topology.close());
}

t('after each call, get and result agree with the model, and at rest the counts and the lists do too', async () => {
  for (const seed of seedsToPlay(3)) await playSeed(seed);
});

t.run();
