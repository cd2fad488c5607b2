/** A program that puts one load on an app with default settings, and sends its parent what it has seen: `loads.js NAME SIZE`. */

import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { type CloudEvent, defineHandler } from '../../../core/hooks/index.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { defineWorkflow } from '../../../plugins/workflow/index.ts';
import { type App, defineApp } from '../../../runtime/app/index.ts';

export type Figures = Readonly<Record<string, number>>;
export type LoadName = keyof typeof LOADS;

const PATIENT = { timeoutMs: 3_600_000 };
const isFirstStart = !existsSync('data');
const numbers = (length: number): number[] => Array.from({ length }, (_, number) => number);
const eventsOf = (type: string, size: number) => numbers(size).map((at) => ({ type, partitionkey: `key/${at}` }));
const rowsOf = (size: number) => numbers(size).map((id) => ({ id, sku: `article-${id}`, price: 9.5, tags: ['new'] }));

async function until(holds: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await holds())) await sleep(100);
}

/** @returns how often `status` has named memory as the reason for a wait */
async function untilDone(app: App, size: number): Promise<Figures> {
  let held = 0;
  await until(async () => {
    if ((await app.statusOf('work')).memoryProblem !== undefined) held += 1;
    return (await app.countStates('work', { by: 'status' })).done === size;
  });
  return { held };
}

/** In CPU time of this thread, so that other programs do not count. Linux only. */
async function longestBlockMs(work: () => Promise<unknown>): Promise<number> {
  const cpuMs = (): number => Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'latin1'), 10) / 1e6;
  let [last, longest] = [cpuMs(), 0];
  const look = (): void => {
    const now = cpuMs();
    [last, longest] = [now, Math.max(longest, now - last)];
  };
  const timer = setInterval(look, 1);
  await work().finally(() => clearInterval(timer));
  look();
  return Math.round(longest);
}

function chatApp(): App {
  const chat = defineWorkflow({
    name: 'work',
    startOn: 'go',
    run: ({ data }, { step }) =>
      step('model', async ({ write }) => {
        for (let token = 0; token < Number(data); token += 1) await sleep(25, write('tok '));
      }),
  });
  return defineApp({ handlers: [chat] });
}

/** So many pipelines, each with a slow handler that expects the subjects 0, 1, 2 … of each key. */
function manyPipelines(size: number, propagator: 'log' | 'memory') {
  if (!isFirstStart) throw new Error('the first process has run out of memory');
  const seen = { handled: 0, disordered: 0 };
  const names = numbers(size).map((at) => `work-${at}`);
  const handlers = names.map((name) => {
    const last = new Map<unknown, number>();
    const handle = async ({ partitionkey, subject }: CloudEvent): Promise<void> => {
      if (Number(subject) !== (last.get(partitionkey) ?? -1) + 1) seen.disordered += 1;
      last.set(partitionkey, Number(subject));
      await sleep(100);
      seen.handled += 1;
    };
    return defineHandler({ name, create: () => ({ handle }) });
  });
  const app = defineApp({ handlers, config: { propagator: { use: propagator, options: { partitions: 4 } } } });
  return { app, names, seen };
}

function largeEvent(key: number, subject: number) {
  return { type: 'go', partitionkey: `key/${key}`, subject: String(subject), data: randomBytes(1e5).toString('hex') };
}

const LOADS = {
  /** Runs of 250 KB wait, and are then approved all at once. */
  async waiting(size: number): Promise<Figures> {
    let asked = 0;
    const work = defineWorkflow({
      name: 'work',
      startOn: 'go',
      async run(_, { step, waitFor }) {
        const rows = await step('fetch', () => rowsOf(4000));
        await step('ask', () => (asked += 1));
        await waitFor('approved');
        return await step('count', () => sleep(100, rows.length));
      },
    });
    const app = defineApp({ handlers: [work] });
    for (const [at, event] of eventsOf('go', size).entries()) {
      await app.publish('work', event);
      await until(() => asked > at - 10);
    }
    await until(() => asked === size);
    const { evictions = 0 } = (await app.status()).pipelines.memory ?? {};
    await app.publish('work', eventsOf('approved', size));
    return { evictions, ...(await untilDone(app, size)) };
  },

  /** Runs with three results of 2 MB, 50 at once. */
  async results(size: number): Promise<Figures> {
    const work = defineWorkflow({
      name: 'work',
      startOn: 'go',
      concurrency: 50,
      async run(_, { step }) {
        for (const name of 'abc') await step(name, () => sleep(100).then(() => randomBytes(1e6).toString('hex')));
      },
    });
    const app = defineApp({ handlers: [work] });
    if (isFirstStart) await app.publish('work', eventsOf('go', size));
    return await untilDone(app, size);
  },

  /** Steps that each take 8 MB, which no estimate shows, all at the same moment. */
  async hungry(size: number): Promise<Figures> {
    const all = new EventTarget();
    let started = 0;
    const eat = async (): Promise<number> => {
      if (++started === size) all.dispatchEvent(new Event('started'));
      else if (isFirstStart) await new Promise((resolve) => all.addEventListener('started', resolve));
      return (await sleep(200, new Array(1e6).fill(0.5))).length;
    };
    const work = defineWorkflow({
      name: 'work',
      startOn: 'go',
      concurrency: size,
      run: (_, { step }) => step('eat', eat),
    });
    const app = defineApp({ handlers: [work] });
    if (isFirstStart) await app.publish('work', eventsOf('go', size));
    return await untilDone(app, size);
  },

  /** Steps that take 64 MB each only once five of them run, so a slow start sees nothing coming. */
  async ambush(size: number): Promise<Figures> {
    let running = 0;
    const eat = async (): Promise<void> => {
      running += 1;
      for (let look = 0; look < 50 && running < 5; look += 1) await sleep(100);
      await sleep(500, running < 5 ? [] : new Array(8e6).fill(0.5));
      running -= 1;
    };
    const work = defineWorkflow({ name: 'work', startOn: 'go', run: (_, { step }) => step('eat', eat) });
    const app = defineApp({ handlers: [work] });
    if (isFirstStart) await app.publish('work', eventsOf('go', size));
    return await untilDone(app, size);
  },

  /** A handler on a thread of its own caches so many items of 1 MiB. */
  async cached(size: number): Promise<Figures> {
    const hooks = import.meta.resolve('threadkeeper/plugin');
    const create = '(_, { cache }) => ({ handle: ({ partitionkey }) => cache.hold(partitionkey, 1 << 20, () => {}) })';
    writeFileSync(
      'work.mjs',
      `import { defineHandler } from '${hooks}'; export default defineHandler({ name: 'work', create: ${create} });`,
    );
    const app = defineApp({ handlers: ['./work.mjs'] });
    const evictions = async (): Promise<number> => (await app.status()).pipelines.memory?.evictions ?? 0;
    await app.publish('work', eventsOf('go', size));
    await until(async () => (await evictions()) > size / 2);
    return { evictions: await evictions() };
  },

  /** Publishes without an await in between. */
  async burst(size: number): Promise<Figures> {
    const seen = { accepted: 0, refused: 0, handled: 0, disordered: 0, gaps: 0 };
    let last = -1;
    const handle = ({ data }: { readonly data?: unknown }): void => {
      seen.handled += 1;
      if (Number(data) <= last) seen.disordered += 1;
      if (Number(data) > last + 1) seen.gaps += 1;
      last = Number(data);
    };
    const app = defineApp({ handlers: [defineHandler({ name: 'work', create: () => ({ handle }) })] });
    const onAccepted = (): number => (seen.accepted += 1);
    const onRefused = (error: unknown): void => {
      if (propertiesOf(error).code !== 'TOO_MANY_PUBLISHES') throw error;
      seen.refused += 1;
    };
    await app.start();
    for (let data = 0; data < size; data += 1)
      app.publish('work', { type: 'go', partitionkey: 'one', data }).then(onAccepted, onRefused);
    await until(() => seen.accepted + seen.refused === size && seen.handled >= seen.accepted);
    return seen;
  },

  /** So many pipelines start with a backlog of 12 MB each, in batches of 3 MB. */
  async backlogs(size: number): Promise<Figures> {
    const { app, names, seen } = manyPipelines(size, 'log');
    for (const name of names) {
      await app.pause(name);
      for (const key of numbers(4))
        await app.publish(
          name,
          numbers(15).map((at) => largeEvent(key, at)),
        );
    }
    await app.stop();
    await app.start();
    await Promise.all(names.map((name) => app.resume(name)));
    await until(() => seen.handled >= 60 * size);
    return seen;
  },

  /** So many `memory` topics get 20 MB each, faster than their handlers take it. */
  async queues(size: number): Promise<Figures> {
    const { app, names, seen } = manyPipelines(size, 'memory');
    const fill = async (name: string): Promise<void> => {
      for (const at of numbers(100)) await app.publish(name, largeEvent(0, at));
    };
    await Promise.all(names.map(fill));
    await until(() => seen.handled === 100 * size);
    return seen;
  },

  /** One answer, at 40 tokens per second. Linux only. */
  async tokens(size: number): Promise<Figures> {
    const app = chatApp();
    const written = (): number => Number(/wchar: (\d+)/.exec(readFileSync('/proc/self/io', 'latin1'))?.[1]);
    await app.request('work', { type: 'go', partitionkey: 'first', data: 1 }, PATIENT);
    const before = written();
    await app.request('work', { type: 'go', partitionkey: 'ada', data: size }, PATIENT);
    return { writtenBytes: written() - before };
  },

  async readers(size: number): Promise<Figures> {
    const app = chatApp();
    let ended = 0;
    await app.request('work', { type: 'go', partitionkey: 'first', data: 1 }, PATIENT);
    for (const _ of numbers(size)) app.stream('work', 'ada').subscribe(({ type }) => (ended += Number(type === 'end')));
    await app.publish('work', { type: 'go', partitionkey: 'ada', data: 100 });
    return { blockMs: await longestBlockMs(() => until(() => ended === size)) };
  },

  async replay(size: number): Promise<Figures> {
    let isWaiting = false;
    const work = defineWorkflow({
      name: 'work',
      startOn: 'go',
      async run(_, { step, map, waitFor }) {
        await map(numbers(size), (number) => step(`step ${number}`, () => number), { concurrency: 100 });
        isWaiting = true;
        await waitFor('approved');
      },
    });
    const app = defineApp({ handlers: [work] });
    await app.publish('work', eventsOf('go', 1));
    await until(() => isWaiting);
    await app.stop();
    await app.start();
    return {
      blockMs: await longestBlockMs(() => app.publish('work', eventsOf('approved', 1)).then(() => untilDone(app, 1))),
    };
  },

  /** Rebuilds the store of so many runs, and erases them. */
  async keys(size: number): Promise<Figures> {
    const work = defineWorkflow({ name: 'work', startOn: 'go', run: (_, { step }) => step('one', () => rowsOf(3)) });
    const app = defineApp({ handlers: [work] });
    await app.publish('work', eventsOf('go', size));
    await untilDone(app, size);
    await app.stop();
    rmSync('data/stores', { recursive: true });
    const rebuildBlockMs = await longestBlockMs(() => app.start().then(() => app.stateOf('work', 'key/0')));
    return { rebuildBlockMs, eraseBlockMs: await longestBlockMs(() => app.erase({ prefix: 'key/' })) };
  },

  /** The host blocks its thread for so many milliseconds during a commit. */
  async blocked(size: number): Promise<Figures> {
    const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, size);
    const handle = () => {
      setImmediate(block);
      return { state: 1 };
    };
    const app = defineApp({ handlers: [defineHandler({ name: 'work', state: true, create: () => ({ handle }) })] });
    await app.request('work', { type: 'go', partitionkey: 'ada' }, PATIENT);
    await app.stop();
    return {};
  },
};

const [name, size] = process.argv.slice(2);
const figures = await LOADS[name as LoadName](Number(size));
process.send?.({ ...figures, peakMiB: process.resourceUsage().maxRSS >> 10 }, () => process.exit());
