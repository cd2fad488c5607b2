/** Live handlers, jobs and workflows. In each, some work is slow or fails, and the rest must not wait for it. */

import type { CloudEvent } from 'threadkeeper/plugin';
import type { Stage } from './stage.ts';

const SECONDS = 10;
const SLOW_MS = 4000;
const RETRY = { attempts: 3, delayMs: 400, jitter: 0 };

/** A restart in the middle must lose no time either. */
async function liveWithRestart(stage: Stage, onBeat: (beat: number) => unknown): Promise<void> {
  await stage.live(SECONDS, async (beat) => {
    if (beat === 16) await stage.start();
    await onBeat(beat);
  });
}

export async function playHandlers(stage: Stage): Promise<void> {
  const { defineHandler } = stage.build.plugin;
  const handleBatch = (events: readonly CloudEvent[]) => {
    for (const { data } of events) stage.note('batches', data);
  };
  await stage.start({ handlers: [cartsOf(stage), defineHandler({ name: 'audit', create: () => ({ handleBatch }) })] });
  const types = ['slow', 'add', 'flaky', 'remind', 'render'];
  await liveWithRestart(stage, (beat) =>
    stage.topology.publish('carts', {
      type: types[beat % types.length] ?? '',
      partitionkey: `cart-${beat}`,
      data: beat,
    }),
  );
}

function cartsOf(stage: Stage) {
  return stage.build.plugin.defineHandler({
    name: 'carts',
    tasks: true,
    concurrency: 10,
    retry: RETRY,
    create: () => ({
      async handle({ type, data }, { attempt, signal }) {
        if (type === 'slow') await stage.clock.wait(SLOW_MS, signal);
        if (type === 'flaky' && attempt === 1) throw new Error('try again');
        stage.note(type, data);
        if (type === 'remind') return { timers: { idle: { afterMs: 1200 } } };
        if (type === 'render') return { tasks: { render: { data: null } } };
        return { state: data, events: [{ topic: 'audit', event: { type, data } }] };
      },
      onTimer: ({ key }) => stage.note('timers', key),
      runTask: (_, { signal }) => stage.clock.wait(500, signal),
      onTask: ({ key }) => stage.note('tasks', key),
    }),
  });
}

export async function playJobs(stage: Stage): Promise<void> {
  const { defineJob, runsOf } = stage.build.workflow;
  const job = defineJob({
    name: 'mail',
    concurrency: 6,
    retry: RETRY,
    async run({ data }, { key, attempt, signal }) {
      if (data === 'flaky' && attempt === 1) throw new Error('try again');
      await stage.clock.wait(data === 'slow' ? SLOW_MS : 100, signal);
      stage.note(String(data), key);
    },
  });
  await stage.start({ handlers: [job] });
  const kinds = Object.entries({ slow: {}, plain: {}, flaky: {}, delayed: { delayMs: 1500 }, urgent: { priority: 1 } });
  await liveWithRestart(stage, (beat) => {
    const [kind, options] = kinds[beat % kinds.length] ?? [];
    // A start resolves once it is stored, which needs the clock.
    void runsOf(stage.topology, job).start(kind, { key: `mail-${beat}`, ...options });
  });
}

export async function playWorkflows(stage: Stage): Promise<void> {
  const { defineJob, defineWorkflow, runsOf } = stage.build.workflow;
  const parcel = defineJob({ name: 'parcel', run: () => 'sent' });
  const order = defineWorkflow({
    name: 'order',
    version: 1,
    async run({ data }, { step, sleep, waitFor, child }) {
      const reach = (name: string) => step(name, () => stage.note(name, data));
      await reach('first-steps');
      await sleep('pause', 700);
      await reach('after-a-sleep');
      await waitFor('paid', { timeoutMs: 1500 });
      await reach('after-a-wait');
      await child('ship', parcel, data);
      await reach('after-a-child');
    },
  });
  await stage.start({ handlers: [order, parcel] });
  await liveWithRestart(stage, (beat) => {
    const orders = runsOf(stage.topology, order);
    if (beat % 2 === 0) void orders.start(beat, { key: `order-${beat}` });
    // Every other order is paid, and the rest time out.
    if (beat % 4 === 3) void orders.send(`order-${beat - 3}`, 'paid');
  });
}
