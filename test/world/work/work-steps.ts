/** The kinds of work, and reads. A seed's mix turns each row on or off. */

import type { Prng } from '../../simulation/prng.ts';
import { pipelinesOf } from '../app/program.ts';
import { type Chunk, type Line, type Mishap, ORDER_PARTS, type Order, type Posting } from '../auditor/history.ts';
import type { StepKinds } from '../contracts.ts';
import { cancelRun, drop, inPause } from './commands.ts';
import { consume } from './consumer.ts';
import { callStep, KEYS, pickPipeline, pickRecent, QUEUES, recentKey } from './picks.ts';
import { awaitEnding, getRun, listRuns, readLines } from './reads.ts';
import type { Recorder } from './recorder.ts';

const MISHAPS: readonly Mishap[] = ['throws', 'throws', 'unavailable', 'later', 'hangs', 'broken', 'broken', 'fatal'];
const WAITS_MS = [0, 0, 0, 0, 5, 5, 40, 40, 400, 400, 3000, 12_000];
const INSTANT = { waitMs: 0, mishap: 'none' } as const;
const SLOW = { waitMs: 12_000, mishap: 'none' } as const;
const BACKING_OFF = { waitMs: 0, mishap: 'much-later' } as const;
export const NEW_JOB = {
  pipeline: 'mail',
  hasOwnKey: true,
  delayMs: 0,
  ifOpen: 'update',
  againAfterMs: null,
  awaitsResult: false,
} as const;
const RESULT_MS = 45_000;
const PAGE_ASKS_AFTER_MS = 100;

export function pickWork(chance: Prng): { waitMs: number; mishap: Mishap } {
  return { waitMs: chance.pick(WAITS_MS), mishap: chance.chance(0.3) ? chance.pick(MISHAPS) : 'none' };
}

/** See `Recorder.repeat`. */
export function pickAgain(chance: Prng): number | null {
  return chance.chance(0.25) ? chance.pick([0, 20, 500, 5000]) : null;
}

function pickPosting(chance: Prng) {
  return { pipeline: 'ledger', key: chance.pick(KEYS), ...pickWork(chance) };
}

type Posted = Omit<Posting, 'id'> & { readonly key: string; readonly priority?: number };

function publish({ key, priority, waitMs, mishap, delayMs, timer, task }: Posted, recorder: Recorder, via: number) {
  const extras = { ...(delayMs && { delayMs }), ...(timer && { timer }), ...(task && { task }) };
  const given = { id: recorder.newId(), waitMs, mishap, ...extras };
  return recorder.call(via, { name: 'post', pipeline: 'ledger', key, given }, async ({ app }, { thread }) => {
    await app.publish('ledger', {
      type: 'posted',
      id: given.id,
      partitionkey: key,
      data: given,
      ...(priority && { priority }),
      ...(delayMs && { notbefore: new Date(thread.now() + delayMs).toISOString() }),
    });
    return undefined;
  });
}

function pickOrder(chance: Prng, child: Order['child']) {
  return {
    ...pickWork(chance),
    pipeline: 'order',
    owner: chance.pick(KEYS),
    at: chance.pick(ORDER_PARTS),
    isDeclined: chance.chance(0.25),
    approvalMs: chance.pick([null, null, 1000, 8000]),
    approveAfterMs: chance.pick([null, 0, 900, 5000]),
    againAfterMs: pickAgain(chance),
    items: chance.pick([0, 0, 0, 3, 4]),
    child,
    childTimeoutMs: child === null ? null : chance.pick([null, null, null, 2000, 10_000]),
  };
}

async function startOrder(args: ReturnType<typeof pickOrder>, recorder: Recorder, via: number): Promise<void> {
  const { pipeline, owner, approveAfterMs, againAfterMs, ...order } = args;
  const given = { ...order, id: recorder.newId() };
  const key = `${owner}/order-${given.id.replaceAll('=', '')}.`;
  await recorder.repeat(
    via,
    { name: 'start', pipeline, key, given },
    (shop) => shop.runs(pipeline).start(given, { key, id: given.id }),
    againAfterMs,
  );
  if (approveAfterMs === null || given.approvalMs === null) return;
  await recorder.world.clock.sleep(approveAfterMs);
  const id = recorder.newId();
  await recorder.repeat(
    via + 1,
    { name: 'approve', pipeline, key, given: { id } },
    (shop) => shop.runs(pipeline).send(key, 'approved', null, { id }),
    againAfterMs,
  );
}

function pickJob(chance: Prng) {
  return {
    ...pickWork(chance),
    pipeline: chance.pick(['mail', 'mail', 'report']),
    owner: chance.pick(KEYS),
    hasOwnKey: chance.chance(0.4),
    delayMs: chance.pick([0, 0, 0, 1000, 15_000]),
    ifOpen: chance.pick(['update', 'update', 'reschedule', 'ignore'] as const),
    againAfterMs: pickAgain(chance),
    awaitsResult: chance.chance(0.5),
  };
}

function keyOf({ owner, hasOwnKey }: ReturnType<typeof pickJob>, id: string): string {
  return hasOwnKey ? `${owner}/job-${id.replaceAll('=', '')}.` : owner;
}

export async function startJob(args: ReturnType<typeof pickJob>, recorder: Recorder, via: number): Promise<void> {
  const { pipeline, waitMs, mishap, delayMs, ifOpen, againAfterMs, awaitsResult } = args;
  const work = { id: recorder.newId(), waitMs, mishap };
  const key = keyOf(args, work.id);
  await recorder.repeat(
    via,
    { name: 'start', pipeline, key, given: { ...work, delayMs, ifOpen } },
    (shop) => shop.runs(pipeline).start(work, { key, id: work.id, ifOpen, delayMs: delayMs || undefined }),
    againAfterMs,
  );
  if (awaitsResult) await awaitResult(recorder, via, pipeline, key);
}

export function read(recorder: Recorder, via: number, pipeline: string, key: string): Promise<unknown> {
  const target = { pipeline, key, given: {} };
  if (pipeline === 'ledger')
    return recorder.call(via, { name: 'state', ...target }, (shop) => readLines(shop, pipeline, key));
  return recorder.call(via, { name: 'get', ...target }, (shop) => getRun(shop, pipeline, key));
}

/** As a route that waits for the result, while its page asks for the phase. */
export async function awaitResult(recorder: Recorder, via: number, pipeline: string, key: string): Promise<void> {
  const waiting = recorder.call(via, { name: 'result', pipeline, key, given: {} }, async (shop) => {
    const ending = await awaitEnding(shop, pipeline, key, RESULT_MS);
    await read(recorder, via + 1, pipeline, key);
    return ending;
  });
  const isOver = await Promise.race([waiting, recorder.world.clock.sleep(PAGE_ASKS_AFTER_MS)]);
  if (!isOver) await read(recorder, via, pipeline, key);
  await waiting;
}

export const WORK_STEPS: StepKinds = {
  publish: callStep({ type: 'work', weight: 3, pick: pickPosting, play: publish }),

  delay: callStep({
    type: 'work',
    weight: 2,
    pick: (chance) => ({ ...pickPosting(chance), delayMs: chance.pick([300, 3000, 20_000, 40_000]) }),
    play: publish,
  }),

  request: callStep({
    type: 'work',
    pick: (chance) => ({ ...pickPosting(chance), isRepeated: chance.chance(0.5) }),
    async play({ key, waitMs, mishap, isRepeated }, recorder, via) {
      const given = { id: recorder.newId(), waitMs, mishap, isRequest: true };
      const event = { type: 'posted', id: given.id, partitionkey: key, data: given };
      for (const process of isRepeated ? [via, via + 1] : [via])
        await recorder.call(process, { name: 'post', pipeline: 'ledger', key, given }, async ({ app }) => {
          return (await app.request('ledger', event, { onDuplicate: 'reply', timeoutMs: 10_000 })) as Line[];
        });
    },
  }),

  timer: callStep({
    type: 'work',
    weight: 2,
    pick: (chance) => ({
      ...pickPosting(chance),
      timer: { name: chance.pick(['a', 'b']), afterMs: chance.pick([null, 0, 300, 1000, 3000, 3000, 8000, 20_000]) },
      isSetAtStart: chance.chance(0.6),
    }),
    play({ isSetAtStart, ...posting }, recorder, via) {
      // As a server that sets its reminders again when it boots.
      if (isSetAtStart) recorder.atNextStart(() => publish({ ...posting, ...INSTANT }, recorder, via));
      return publish(posting, recorder, via);
    },
  }),

  task: callStep({
    type: 'work',
    weight: 2,
    pick: (chance) => ({
      ...pickPosting(chance),
      waitMs: 0,
      task: {
        name: chance.pick(['a', 'b']),
        work: chance.chance(0.8) ? pickWork(chance) : null,
        eager: chance.chance(0.5),
      },
    }),
    play: publish,
  }),

  /** A backlog of several tenants and priorities. */
  tenants: callStep({
    type: 'work',
    pick: (chance) => ({
      pipeline: 'ledger',
      postings: Array.from({ length: chance.between(2, 8) }, () => ({
        key: chance.pick(KEYS),
        waitMs: chance.pick([0, 40, 400]),
        priority: chance.between(1, 5),
      })),
    }),
    async play({ postings }, recorder, via) {
      for (const posting of postings) await publish({ ...posting, mishap: 'none' }, recorder, via);
    },
  }),

  consume: callStep({
    type: 'work',
    pick: (chance) => ({ forMs: chance.pick([500, 5000, 30_000]), concurrency: chance.pick([1, 4]) }),
    play: ({ forMs, concurrency }, recorder, via) =>
      consume(recorder, via, concurrency, recorder.world.clock.sleep(forMs)),
  }),

  job: callStep({ type: 'work', weight: 3, pick: pickJob, play: startJob }),

  /** Callers start their keys again in a short pause. Some of those starts are cancelled before the worker has seen them. */
  backlog: callStep({
    type: 'work',
    weight: 0.5,
    pick: (chance) => ({
      pipeline: 'mail',
      forMs: chance.pick([20, 300, 300, 2000]),
      jobs: Array.from({ length: chance.between(1, 3) }, () => ({
        ...pickJob(chance),
        cancelBy: chance.pick([null, 'handle', 'runtime'] as const),
      })),
    }),
    async play({ pipeline, forMs, jobs }, recorder, via) {
      const callers = jobs.map((job) => ({ ...job, pipeline, owner: keyOf(job, recorder.newId()), hasOwnKey: false }));
      for (const caller of callers)
        await startJob({ ...caller, ...INSTANT, delayMs: 0, awaitsResult: false }, recorder, via);
      await recorder.world.clock.sleep(forMs);
      const waiting: Promise<void>[] = [];
      await inPause(recorder, via, { pipeline, only: undefined }, async () => {
        waiting.push(...callers.map((caller) => startJob({ ...caller, awaitsResult: true }, recorder, via)));
        await recorder.world.clock.sleep(forMs);
        for (const { owner, cancelBy } of callers) {
          if (cancelBy === 'handle') await cancelRun(recorder, via + 1, pipeline, owner, true);
          if (cancelBy === 'runtime') await drop(recorder, via + 1, pipeline, owner);
        }
      });
      await Promise.all(waiting);
    },
  }),

  /** Jobs, tasks and events that run or back off for a long time. A story often has this step before a fault (story.ts). */
  'long-work': callStep({
    type: 'work',
    weight: 0.3,
    pick(chance, mix) {
      const has = (pipeline: string) => pipelinesOf(mix).includes(pipeline);
      const some = (isPossible: boolean) =>
        [BACKING_OFF, SLOW]
          .filter(() => isPossible && chance.chance(0.6))
          .map((work) => ({ key: chance.pick(KEYS), work }));
      return { jobs: some(has('mail')), tasks: some(mix.kinds.includes('task')), events: some(has('ledger')) };
    },
    async play({ jobs, tasks, events }, recorder, via) {
      for (const { key, work } of jobs) await startJob({ ...NEW_JOB, ...work, owner: key }, recorder, via);
      for (const { key, work } of tasks)
        await publish({ ...INSTANT, key, task: { name: work.mishap, work, eager: false } }, recorder, via);
      for (const { key, work } of events) await publish({ ...work, key }, recorder, via);
    },
  }),

  /** The schedule fires by itself. This step asks for one of its jobs now. */
  schedule: callStep({
    type: 'work',
    weight: 0.3,
    pick: () => ({}),
    play: (_, recorder, via) => recorder.reach(via, (shop) => shop.runs('tick').start(null, { key: 'schedule' })),
  }),

  workflow: callStep({
    type: 'work',
    weight: 2,
    pick: (chance) => pickOrder(chance, null),
    play: startOrder,
  }),

  child: callStep({
    type: 'work',
    weight: 2,
    pick: (chance) => pickOrder(chance, chance.pick(['shipping', 'label'] as const)),
    play: startOrder,
  }),

  read: callStep({
    type: 'work',
    weight: 4,
    pick: (chance, mix) => ({
      pipeline: pickPipeline(chance, mix, ['ledger', ...QUEUES]),
      ago: pickRecent(chance),
      how: chance.pick(['get', 'get', 'result', 'list']),
    }),
    play({ pipeline, ago, how }, recorder, via) {
      const key = recentKey(recorder, pipeline, ago);
      if (pipeline === 'ledger' || how === 'get') return read(recorder, via, pipeline, key);
      if (how === 'list')
        return recorder.call(via, { name: 'list', pipeline, key: '', given: {} }, (shop) => listRuns(shop, pipeline));
      return awaitResult(recorder, via, pipeline, key);
    },
  }),

  /** Reads a stream. With this row, tasks and jobs always write one. */
  follow: callStep({
    type: 'work',
    pick: (chance, mix) => ({ pipeline: pickPipeline(chance, mix, ['ledger', 'mail']), ago: pickRecent(chance) }),
    play({ pipeline, ago }, recorder, via) {
      const key = recentKey(recorder, pipeline, ago);
      return recorder.call(
        via,
        { name: 'follow', pipeline, key, given: {} },
        async ({ app, nameOf, runs }, { thread }) => {
          const chunks: Chunk[] = [];
          const next = (chunk: Chunk) =>
            chunks.push(chunk.type === 'data' ? { ...chunk, data: Number(chunk.data) } : chunk);
          const observer = { next, error() {} };
          const subscription =
            pipeline === 'ledger'
              ? app.stream(nameOf(pipeline), key).subscribe(observer)
              : runs(pipeline).stream(key).subscribe(observer);
          await thread.sleep(15_000);
          subscription.unsubscribe();
          return chunks;
        },
      );
    },
  }),
};
