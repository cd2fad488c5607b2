/** The kinds of work, and reads. A seed's mix turns each row on or off. */

import type { Prng } from '../../simulation/prng.ts';
import { type Chunk, type Line, type Mishap, ORDER_PARTS, type Order, type Posting } from '../auditor/history.ts';
import type { StepKinds } from '../contracts.ts';
import { consume } from './consumer.ts';
import { callStep, KEYS, pickPipeline, pickRecent, QUEUES, recentKey } from './picks.ts';
import { awaitEnding, getRun, listRuns, readLines } from './reads.ts';
import type { Recorder } from './recorder.ts';

const MISHAPS: readonly Mishap[] = [
  ...(['throws', 'throws', 'unavailable', 'later', 'much-later', 'much-later', 'much-later'] as const),
  ...(['hangs', 'broken', 'broken', 'fatal'] as const),
];
const WAITS_MS = [0, 0, 0, 0, 5, 5, 40, 40, 400, 400, 3000, 12_000, 12_000];
const RESULT_MS = 45_000;
const PAGE_ASKS_AFTER_MS = 100;

function pickWork(chance: Prng): { waitMs: number; mishap: Mishap } {
  return { waitMs: chance.pick(WAITS_MS), mishap: chance.chance(0.35) ? chance.pick(MISHAPS) : 'none' };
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
    items: chance.pick([0, 0, 0, 3, 4]),
    child,
    childTimeoutMs: child === null ? null : chance.pick([null, null, null, 2000, 10_000]),
  };
}

async function startOrder(args: ReturnType<typeof pickOrder>, recorder: Recorder, via: number): Promise<void> {
  const { pipeline, owner, approveAfterMs, ...order } = args;
  const given = { ...order, id: recorder.newId() };
  const key = `${owner}/order-${given.id.replaceAll('=', '')}.`;
  await recorder.call(via, { name: 'start', pipeline, key, given }, (shop) =>
    shop.runs(pipeline).start(given, { key }),
  );
  if (approveAfterMs === null || given.approvalMs === null) return;
  await recorder.world.clock.sleep(approveAfterMs);
  await recorder.call(via + 1, { name: 'approve', pipeline, key, given: {} }, (shop) =>
    shop.runs(pipeline).send(key, 'approved'),
  );
}

export function read(recorder: Recorder, via: number, pipeline: string, key: string): Promise<unknown> {
  const target = { pipeline, key, given: {} };
  if (pipeline === 'ledger')
    return recorder.call(via, { name: 'state', ...target }, (shop) => readLines(shop, pipeline, key));
  return recorder.call(via, { name: 'get', ...target }, (shop) => getRun(shop, pipeline, key));
}

/** As a route that waits for the result, while its page asks for the phase. */
async function awaitResult(recorder: Recorder, via: number, pipeline: string, key: string): Promise<void> {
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
      const given = { id: recorder.newId(), waitMs, mishap };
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
      if (isSetAtStart) recorder.atNextStart(() => publish({ ...posting, waitMs: 0, mishap: 'none' }, recorder, via));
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

  job: callStep({
    type: 'work',
    weight: 3,
    pick: (chance) => ({
      ...pickWork(chance),
      pipeline: chance.pick(['mail', 'mail', 'report']),
      owner: chance.pick(KEYS),
      hasOwnKey: chance.chance(0.4),
      delayMs: chance.pick([0, 0, 0, 1000, 15_000]),
      ifOpen: chance.pick(['update', 'update', 'reschedule', 'ignore'] as const),
      awaitsResult: chance.chance(0.5),
    }),
    async play({ pipeline, owner, hasOwnKey, waitMs, mishap, delayMs, ifOpen, awaitsResult }, recorder, via) {
      const work = { id: recorder.newId(), waitMs, mishap };
      const key = hasOwnKey ? `${owner}/job-${work.id.replaceAll('=', '')}.` : owner;
      await recorder.call(via, { name: 'start', pipeline, key, given: { ...work, delayMs, ifOpen } }, (shop) =>
        shop.runs(pipeline).start(work, { key, ifOpen, delayMs: delayMs || undefined }),
      );
      if (awaitsResult) await awaitResult(recorder, via, pipeline, key);
    },
  }),

  /** The schedule fires by itself. This step asks for one of its jobs now. */
  schedule: callStep({
    type: 'work',
    weight: 0.3,
    pick: () => ({}),
    play: (_, recorder, via) => recorder.reach(via, (shop) => shop.runs('tick').start(null, { key: 'schedule' })),
  }),

  workflow: callStep({ type: 'work', weight: 2, pick: (chance) => pickOrder(chance, null), play: startOrder }),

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
