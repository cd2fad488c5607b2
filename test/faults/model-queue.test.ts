// timeout: 900s
/** The model queue with a worker in its own process, which is killed and stopped. The calls come from a web process. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { eventually } from '../support/eventually.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { unchecked } from '../support/unchecked.ts';
import { Calls, play, SLOTS, type World } from '../unit/plugins/workflow/model-queue.ts';

const t = suite('faults/model-queue', { timeoutMs: 800_000 });
const main = join(import.meta.dirname, '../kills/model-queue-worker.js');

async function serve(calls: Calls) {
  const server = createServer((request, response) => {
    const query = new URL(request.url ?? '', 'http://localhost').searchParams;
    const end = (isDone: boolean): void => void response.end(isDone ? 'done' : 'failed');
    response.on('close', calls.begin(query.get('key') ?? '', Number(query.get('data')), end));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { server, url: `http://127.0.0.1:${unchecked<AddressInfo>(server.address()).port}/` };
}

async function playSeed(seed: number): Promise<void> {
  const [calls, directory] = [new Calls(), makeTemporaryDirectory('model-queue')];
  const { server, url } = await serve(calls);
  const job = defineJob({ name: 'job', run: (): unknown => null });
  const place = { cwd: directory.path, env: {}, signals: false, connectTimeoutMs: 120_000, log() {} };
  const web = defineApp({ ...place, handlers: [job], pipelines: false });
  const jobs = runsOf(web, job);
  const launch = () => new ThreadkeeperProcess([url, String(SLOTS)], { cwd: directory.path, main });
  let worker = launch();
  const replace = async (): Promise<void> => {
    await worker.ended;
    await eventually(() => calls.running.size === 0);
    worker = launch();
    await web.statusOf('job');
  };
  const world: World = {
    calls,
    jobs,
    delayMs: 86_400_000,
    bulkSize: 1500,
    restartEvery: 10,
    nowMs: () => 0,
    beginBurst: () => jobs.pause(),
    async endBurst(isRead) {
      if (isRead) await web.catchUp('job');
      await jobs.resume();
    },
    async rest(check) {
      await web.catchUp('job');
      await eventually(() => check().then(() => true), { everyMs: 50 }).catch(check);
    },
    kill: () => worker.kill9().then(replace),
    async stop(whenStopping) {
      void worker.signal('SIGTERM');
      await eventually(() => worker.stdout.includes('stopping'));
      whenStopping();
      await replace();
    },
  };
  try {
    await play(world, seed, 40);
  } finally {
    await worker.kill9();
    await web.stop();
    server.close().closeAllConnections();
    directory.remove();
  }
}

t(
  'through kills, get and result agree with the model after each call, and an orderly stop repeats no job',
  async () => {
    for (const seed of seedsToPlay(1)) await playSeed(seed);
  },
);

t.run();
