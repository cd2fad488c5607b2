/** A queue's commands, one at a time, and kills at each point of a cancel. In a seed, other steps often hide what these have done. */

import { assert, suite } from '../support/suite.ts';
import type { Args, Step } from './contracts.ts';
import { play } from './play.ts';

const t = suite('world/admin page');

function step(kind: string, jobs: string, args: Args, afterMs = 10_000): Step {
  const usual = { tenant: 'dee', lagMs: 40, killAfterMs: null, via: 0, waitsForStart: true };
  return { kind, afterMs, args: { ...usual, jobs: jobs.split(' '), ...args } };
}

const steps = [
  ...[1, 3, 2].map((slots) => step('concurrency', 'long long long long', { slots })),
  ...[true, false].map((endsBackoff) =>
    step('retry-now', 'backingOff postponed delayed', { lagMs: 1000, endsBackoff }),
  ),
  ...[null, 1, 3, 6].map((killAfterMs) =>
    step('empty-queue', 'long long long long long delayed', { phase: null, killAfterMs }),
  ),
];

for (const threads of [0, 2])
  t(`a queue obeys its concurrency, retries and cancels, with ${threads} worker threads`, async () => {
    const mix = { site: 'log', kinds: ['job', 'concurrency'], settings: 3, threads };
    const { failure } = await play({ seed: 1, mix, steps });
    assert.is(failure?.message, undefined);
  });

t.run();
