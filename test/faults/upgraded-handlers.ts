/** The handlers with which earlier releases wrote the fixtures of runs and tasks. Their work only ends after the upgrade. */

import { defineHandler, NonRetryableError } from '../../core/hooks/index.ts';
import { defineWorkflow, type StepCall } from '../../plugins/workflow/index.ts';

const WAIT_MS = 300_000;
const RETRY = { delayMs: WAIT_MS, maxDelayMs: WAIT_MS };

interface Release {
  readonly isUpgraded: boolean;
  /** Gets a line for each step, undo and task. */
  readonly calls: string[];
}

/** A key's name says where its run stops. */
export function ordersOf({ isUpgraded, calls }: Release) {
  return defineWorkflow({
    name: 'orders',
    // Its stored runs began without one.
    version: 1,
    startOn: 'placed',
    retry: RETRY,
    async run(_, { key, step, sleep, waitFor, call }) {
      const act = (what: string, { id, attempt }: Pick<StepCall, 'id' | 'attempt'>, failsFor = ''): string => {
        calls.push(`${key}: ${what} ${attempt}`);
        if (key === failsFor && !isUpgraded) throw new Error(id);
        return id;
      };
      await step('reserve', (one) => act('reserve', one), { undo: (_, one) => act('release', one, 'undoing') });
      await step('charge', (one) => act('charge', one), { undo: (_, one) => act('refund', one) });
      if (key === 'undoing') throw new NonRetryableError('refused');
      if (key === 'failed' && !isUpgraded) throw new Error('a bug');
      if (key === 'sleeping') await sleep('grace', WAIT_MS);
      if (key === 'sleeping' || key === 'waiting') await waitFor('approved');
      if (key === 'calling') await call('child', 'orders', { type: 'placed', partitionkey: 'waiting' });
      return await step('ship', (one) => act('ship', one, 'retrying'));
    },
  });
}

/** An event's data is its task's setting. */
export function chatOf({ isUpgraded, calls }: Release) {
  return defineHandler({
    name: 'chat',
    tasks: true,
    entries: true,
    labels: true,
    create: () => ({
      handle: ({ data }) => ({
        tasks: { answer: data as object },
        entries: { question: 'why?' },
        labels: { status: 'answering' },
      }),
      async runTask({ key }, { attempt, write, checkpoint, resumed }) {
        calls.push(`${key} ${attempt}`);
        write(isUpgraded ? 'new' : 'old');
        if (isUpgraded) return resumed ?? 'whole';
        if (key === 'ended') return 'long'.repeat(300_000);
        if (key === 'retrying') throw new Error('busy');
        await checkpoint('half');
        write('void');
        return await new Promise(() => {});
      },
      onTask: ({ result, error }) => ({ entries: { answer: result ?? error?.code }, labels: { status: 'idle' } }),
    }),
  });
}

export function jobsOf({ isUpgraded, calls }: Release) {
  return defineHandler({
    name: 'jobs',
    create: () => ({
      async handle({ id }) {
        if (!isUpgraded) await new Promise(() => {});
        calls.push(id);
      },
    }),
  });
}
