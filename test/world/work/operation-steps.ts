/** The operations that are public calls. Most end with a read, which has to reflect them. */

import { acknowledged, CHILDREN } from '../auditor/history.ts';
import type { StepKinds } from '../contracts.ts';
import { cancelRun, drop, EVERY_KEY, erase, inPause } from './commands.ts';
import { release, retryStuck } from './finish.ts';
import { callStep, KEYS, pickPipeline, pickRecent, QUEUES, recentKey } from './picks.ts';
import { read } from './work-steps.ts';

type GroupSummary = { group: string; partitions: { partition: number; offset: number }[] };

export const OPERATION_STEPS: StepKinds = {
  pause: callStep({
    type: 'operation',
    pick: (chance, mix) => ({
      pipeline: pickPipeline(chance, mix, ['ledger', 'mirror', 'mail', 'order', 'plan', ...CHILDREN]),
      isTasksOnly: chance.chance(0.4),
      forMs: chance.pick([100, 3000, 10_000, 40_000]),
    }),
    play: ({ pipeline, isTasksOnly, forMs }, recorder, via) =>
      inPause(recorder, via, { pipeline, only: isTasksOnly ? 'tasks' : undefined }, () =>
        recorder.world.clock.sleep(forMs),
      ),
  }),

  cancel: callStep({
    type: 'operation',
    weight: 3,
    pick: (chance, mix) => ({
      pipeline: pickPipeline(chance, mix, ['ledger', ...QUEUES]),
      ago: pickRecent(chance),
      isOneEvent: chance.chance(0.5),
      undo: chance.chance(0.85),
      isByRuntime: chance.chance(0.3),
    }),
    async play({ pipeline, ago, isOneEvent, undo, isByRuntime }, recorder, via) {
      const key = recentKey(recorder, pipeline, ago);
      if (pipeline === 'ledger') {
        const id = isOneEvent ? acknowledged(recorder.history, 'post', { key }).at(-1)?.given.id : undefined;
        await drop(recorder, via, pipeline, key, id);
      } else if (isByRuntime) await drop(recorder, via, pipeline, key);
      else await cancelRun(recorder, via, pipeline, key, undo);
      await read(recorder, via + 1, pipeline, key);
    },
  }),

  /** All runs of a tenant, or those that are not in a step. It may also cancel children. */
  'cancel-many': callStep({
    type: 'operation',
    weight: 0.5,
    pick: (chance, mix) => ({
      pipeline: pickPipeline(chance, mix, [...QUEUES, ...CHILDREN]),
      keepRunning: chance.chance(0.3),
    }),
    play({ pipeline, keepRunning }, recorder, via) {
      const given = { undo: true, isSelective: keepRunning };
      return recorder.call(via, { name: 'cancel', pipeline, key: 'acme/', isPrefix: true, given }, (shop) =>
        shop.runs(pipeline).cancel({ prefix: 'acme/', keepRunning }),
      );
    },
  }),

  retry: callStep({
    type: 'operation',
    pick: (chance, mix) => ({
      pipeline: pickPipeline(chance, mix, [...QUEUES, ...CHILDREN]),
      repairs: chance.chance(0.7),
    }),
    play({ pipeline, repairs }, recorder, via) {
      if (repairs) recorder.outside.repair();
      return recorder.call(via, { name: 'retry', pipeline, ...EVERY_KEY, given: {} }, (shop) =>
        retryStuck(shop, pipeline),
      );
    },
  }),

  redrive: callStep({
    type: 'operation',
    pick: (chance) => ({ pipeline: 'ledger', repairs: chance.chance(0.7) }),
    play({ pipeline, repairs }, recorder, via) {
      if (repairs) recorder.outside.repair();
      return recorder.call(via, { name: 'redrive', pipeline, ...EVERY_KEY, given: {} }, ({ app, nameOf }) =>
        app.redrive(nameOf(pipeline)),
      );
    },
  }),

  /** With this row, the ledger parks what keeps failing. */
  release: callStep({
    type: 'operation',
    pick: (chance) => ({ pipeline: 'ledger', repairs: chance.chance(0.7) }),
    play({ repairs }, recorder, via) {
      if (repairs) recorder.outside.repair();
      return release(recorder, via);
    },
  }),

  /** On Kafka, only its own tools can seek. */
  seek: callStep({
    type: 'operation',
    weight: 0.5,
    sites: ['log'],
    pick: (chance) => ({ pipeline: 'ledger', to: chance.pick(['start', 'start', 'end'] as const) }),
    play: ({ pipeline, to }, recorder, via) =>
      recorder.call(via, { name: 'seek', pipeline, ...EVERY_KEY, given: { to } }, ({ ask, nameOf }) =>
        ask('events.seek', { topic: pipeline, group: nameOf(pipeline), to, keepState: true }),
      ),
  }),

  /** Repeats the last few events of each partition. */
  'seek-back': callStep({
    type: 'operation',
    sites: ['log'],
    pick: (chance) => ({ pipeline: 'ledger', by: chance.between(1, 3) }),
    play: ({ pipeline: topic, by }, recorder, via) =>
      recorder.call(via, { name: 'seek', pipeline: topic, ...EVERY_KEY, given: { to: 'back' } }, async ({ ask }) => {
        // A group keeps the first name of its pipeline.
        const groups = (await ask('events.groups', { topic })) as GroupSummary[];
        for (const { partition, offset } of groups.find(({ group }) => group === topic)?.partitions ?? [])
          await ask('events.seek', {
            topic,
            group: topic,
            partition,
            to: { offset: Math.max(0, offset - by) },
            keepState: true,
          });
      }),
  }),

  erase: callStep({
    type: 'operation',
    pick: (chance, mix) => ({
      pipeline: pickPipeline(chance, mix, ['ledger', ...QUEUES]),
      ago: pickRecent(chance),
      tenant: chance.chance(0.4) ? chance.pick(KEYS).replace(/\/.*/, '/') : null,
    }),
    async play({ pipeline, ago, tenant }, recorder, via) {
      const key = recentKey(recorder, pipeline, ago);
      await erase(recorder, via, { key: tenant ?? key, isPrefix: tenant !== null });
      await read(recorder, via + 1, pipeline, key);
    },
  }),
};
