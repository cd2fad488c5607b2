/** A story that the simulated world has found. It needs two processes on Kafka, and reads within the growth. */

import { assert, suite } from '../support/suite.ts';
import type { Step } from '../world/contracts.ts';
import { play } from '../world/play.ts';

const t = suite('faults/read during growth', { timeoutMs: 300_000 });

const JOB = {
  pipeline: 'mail',
  owner: 'dee',
  hasOwnKey: true,
  waitMs: 0,
  mishap: 'none',
  delayMs: 0,
  ifOpen: 'update',
};

t('get finds a start that is unread in the partition that its key has just left', async () => {
  const six = (stepAt: (at: number) => Step): Step[] => Array.from({ length: 6 }, (_, at) => stepAt(at));
  const steps: Step[] = [
    { kind: 'pause', afterMs: 4000, args: { pipeline: 'mail', isTasksOnly: false, forMs: 10_000, via: 0 } },
    ...six(() => ({ kind: 'job', afterMs: 100, args: { ...JOB, via: 0 } })),
    { kind: 'grow', afterMs: 100, args: { topic: 'mail', partitions: 6 } },
    ...[0, 1, 0, 1, 0, 1, 0, 1].flatMap((via) =>
      six((ago) => ({ kind: 'read', afterMs: 15, args: { pipeline: 'mail', ago, how: 'get', via } })),
    ),
  ];
  const { failure } = await play({ seed: 1, mix: { site: 'kafka', kinds: ['job'], settings: 1 }, steps });
  assert.is(failure?.message, undefined);
});

t.run();
