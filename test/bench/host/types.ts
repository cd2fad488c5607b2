/** A process of the `host` benchmark with 30 job types. It only counts, because its ways of counting would distort times. */

import { Session } from 'node:inspector/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { WARM_UP_JOBS } from '../jobs/loads.ts';
import { observeJson } from '../jobs/observe-json.ts';
import { countWritten, importFrom, readSegments } from '../jobs/ours.ts';
import { callAll, dataOf, ROWS, readRequest, report } from './contracts.ts';

const TYPES = 30;
const CALLERS = 100;
const LARGE_JOBS = 10;
const POLL_MS = 100;
const MARK = 'large-data';

let calls = 0;
let copies = 0;
observeJson((text) => {
  if (text.length > ROWS.length) copies += text.split(MARK).length - 1;
});

const { checkout, size, directory } = readRequest();
const { defineApp, defineJob, runsOf } = await importFrom(checkout ?? '');
const handlers = Array.from({ length: TYPES }, (_, type) => defineJob({ name: `type-${type}`, run: () => ++calls }));
const app = defineApp({ handlers, config: { ensemble: { dataDir: directory } } });
const queues = handlers.map((job) => runsOf(app, job));

async function run(count: number, dataFor: (number: number) => unknown): Promise<void> {
  const wanted = calls + count;
  await callAll(count, CALLERS, async (number) => await queues[number % TYPES]?.start(dataFor(number)));
  // A read may store the starts that wait.
  while (calls < wanted) await pause(POLL_MS);
  for (const queue of queues) {
    for (let left = await queue.counts(); left.waiting + left.running > 0; left = await queue.counts())
      await pause(POLL_MS);
  }
}

async function countRecords(): Promise<number> {
  const records = (): number => countWritten(readSegments(directory, '.state')).records;
  const before = records();
  await run(size, dataOf);
  return (records() - before) / size;
}

async function countStatuses(): Promise<number> {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true });
  await queues[0]?.counts();
  const { result } = await session.post('Profiler.takePreciseCoverage');
  session.disconnect();
  const file = result.find(({ url }) => url.endsWith('/pipeline.js'));
  const calls = file?.functions.find(({ functionName }) => functionName === 'status')?.ranges[0]?.count;
  if (!calls) throw new Error('the count has not found Pipeline.status');
  return calls;
}

process.on('disconnect', () => process.exit());
await app.start();
await run(Math.min(size, WARM_UP_JOBS), dataOf);
await report('records', await countRecords());
await run(LARGE_JOBS, () => ({ rows: ROWS, mark: MARK }));
await report('copies', copies / LARGE_JOBS);
await report('statuses', await countStatuses());
await app.close();
process.disconnect?.();
