/** A process that takes one count of the `job-cost` benchmark, and prints it. Each way of counting would distort the others. */

import type { HeapProfiler } from 'node:inspector';
import { Session } from 'node:inspector/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Worker } from 'node:worker_threads';
import { type JobQueue, WARM_UP_JOBS } from './loads.ts';
import { observeJson } from './observe-json.ts';
import { importFrom, openOurs } from './ours.ts';

/** Enough for the counts that don't depend on what V8 has compiled. */
const FIRST_JOBS = 4000;
/** Enough to include several saves of the store. */
const JOBS = 12_000;
const CALLERS = 100;
/** Only these modules can be imported one by one. */
const UNPACKED = 'threadkeeper-unpacked';
const STEPS = 100;
const STARTS_AT_ONCE = 500;
const WORKER = { concurrency: 10, waitMs: 0 };

const [name, checkout = '', directory = ''] = process.argv.slice(2);

/** Begins to count. The function that it returns gives the figures. */
type Meter = (queue: JobQueue) => Promise<() => Promise<number[]>>;

async function overWarmJobs(meter: Meter, { firstJobs = FIRST_JOBS, condition = 'default' } = {}): Promise<number[]> {
  const queue = await openOurs(checkout, WORKER, directory, condition);
  let added = 0;
  const runUpTo = async (total: number): Promise<void> => {
    const caller = async (): Promise<void> => {
      while (added < total) await queue.add({ to: `new-customer-${added}@mail.example.com`, number: added++ });
    };
    await Promise.all(Array.from({ length: CALLERS }, caller));
    await queue.untilDone(total);
  };
  await runUpTo(firstJobs);
  const read = await meter(queue);
  await runUpTo(firstJobs + JOBS);
  const figures = await read();
  await queue.close();
  return figures;
}

function countJson(): Promise<number[]> {
  let chars = 0;
  observeJson((text) => {
    chars += text.length;
  });
  return overWarmJobs(async () => {
    chars = 0;
    return async () => [chars / 1000 / JOBS];
  });
}

function countAllocations(): Promise<number[]> {
  const session = new Session();
  const sampling = {
    samplingInterval: 1 << 15,
    includeObjectsCollectedByMinorGC: true,
    includeObjectsCollectedByMajorGC: true,
  };
  session.connect();
  const meter: Meter = async () => {
    await session.post('HeapProfiler.startSampling', sampling);
    return async () => {
      const { profile } = await session.post('HeapProfiler.stopSampling');
      return [bytesUnder(profile.head) / 1024 / JOBS];
    };
  };
  return overWarmJobs(meter, { firstJobs: WARM_UP_JOBS });
}

function bytesUnder({ selfSize, children }: HeapProfiler.SamplingHeapProfileNode): number {
  let bytes = selfSize;
  for (const child of children) bytes += bytesUnder(child);
  return bytes;
}

function countRecords(busyLoops: number): Promise<number[]> {
  return overWarmJobs(async (queue) => {
    const records = (): number => queue.stored?.().records ?? Number.NaN;
    const loops = Array.from({ length: busyLoops }, () => new Worker('for (;;);', { eval: true }));
    const before = records();
    return async () => {
      await Promise.all(loops.map((loop) => loop.terminate()));
      return [(records() - before) / JOBS];
    };
  });
}

/**
 * Wraps those of the methods that the class has. V8's coverage would also count each time that an async one resumes.
 * @returns a function that gives their calls since it was last called. It throws for none, so that a new name does not look like a gain
 */
async function watchMethods(file: string, className: string, methods: readonly string[]): Promise<() => number> {
  const { prototype } = (await import(pathToFileURL(join(checkout, 'dist', file)).href))[className];
  let calls = 0;
  for (const method of methods.filter((one) => one in prototype)) {
    prototype[method] = new Proxy(prototype[method], {
      apply(original, self, args) {
        calls += 1;
        return Reflect.apply(original, self, args);
      },
    });
  }
  return () => {
    const taken = calls;
    if (taken === 0) throw new Error(`${className} has had no call of ${methods.join(', ')}`);
    calls = 0;
    return taken;
  };
}

async function countHandlerCalls(): Promise<number[]> {
  const takeCalls = await watchMethods('plugins/job/handler.js', 'JobHandler', ['handle', 'runTask', 'onTask']);
  const meter: Meter = async () => {
    takeCalls();
    return async () => [takeCalls() / JOBS];
  };
  return await overWarmJobs(meter, { condition: UNPACKED });
}

async function countPublishes(): Promise<number[]> {
  const takeCalls = await watchMethods('runtime/events/topics/topic-log.js', 'TopicLog', ['publish', 'publishJoined']);
  const queue = await openOurs(checkout, WORKER, directory, UNPACKED);
  const add = (number: number) => queue.add({ to: `new-customer-${number}@mail.example.com`, number });
  await add(-1);
  takeCalls();
  await Promise.all(Array.from({ length: STARTS_AT_ONCE }, (_, number) => add(number)));
  const figures = [takeCalls()];
  await queue.close();
  return figures;
}

async function countCode(): Promise<number[]> {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true });
  return await overWarmJobs(async () => {
    // Taking the counts resets them.
    await session.post('Profiler.takePreciseCoverage');
    return async () => {
      const { result } = await session.post('Profiler.takePreciseCoverage');
      const byFile = result
        .filter(({ url }) => url.includes('/dist/') && !url.includes('/test/') && !url.includes('/node_modules/'))
        .map(({ functions }) => functions.filter(({ ranges }) => (ranges[0]?.count ?? 0) >= JOBS / 100))
        .filter((functions) => functions.length > 0);
      return [byFile.length, byFile.flat().length];
    };
  });
}

async function countStepCopies(): Promise<number[]> {
  const page = `<page>${'.'.repeat(1000)}`;
  let copies = 0;
  observeJson((text) => {
    copies += text.match(/<page>/g)?.length ?? 0;
  });
  const { defineApp, defineWorkflow, runsOf } = await importFrom(checkout);
  const crawl = defineWorkflow({
    name: 'crawl',
    version: 1,
    async run(_, { step }) {
      for (let number = 0; number < STEPS; number += 1) await step(`page ${number}`, () => ({ page }));
    },
  });
  const app = defineApp({ handlers: [crawl], config: { ensemble: { dataDir: directory } } });
  const crawls = runsOf(app, crawl);
  const { key } = await crawls.start(null);
  await crawls.result(key);
  const figures = [copies / STEPS];
  await app.close();
  return figures;
}

const COUNTS = {
  calls: countHandlerCalls,
  publishes: countPublishes,
  json: countJson,
  heap: countAllocations,
  records: () => countRecords(0),
  busy: () => countRecords(4),
  step: countStepCopies,
  code: countCode,
};

export type CountName = keyof typeof COUNTS;

console.log(`\n${JSON.stringify(await COUNTS[name as CountName]())}`);
