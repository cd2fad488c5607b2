/** Runs one program on a simulated computer, for tests that count what depends on time. */

import { Prng } from '../simulation/prng.ts';
import { assert } from '../support/suite.ts';
import { WorldClock } from './machine/clock.ts';
import { WorldComputer } from './machine/computer.ts';
import type { Thread } from './machine/contracts.ts';
import { Network } from './machine/network.ts';

const WORLD_MS_MAX = 600_000;

export async function simulate<Result>(
  program: (thread: Thread, clock: WorldClock) => Promise<Result>,
  { syncMs = 0.5 } = {},
): Promise<Result> {
  const clock = new WorldClock(new Prng(1));
  const results: Result[] = [];
  const errors: unknown[] = [];
  const fail = (...why: unknown[]): void => void errors.push(...why);
  const thread = new WorldComputer('host', { clock, network: new Network(clock), syncMs, fail }).spawn();
  thread.later(0, () => program(thread, clock).then((result) => results.push(result), fail));
  await clock.run(() => results.length + errors.length > 0 || clock.nowMs > WORLD_MS_MAX, fail);
  thread.kill();
  assert.ok(results[0] !== undefined, errors.join(': ') || 'the program hangs');
  return results[0];
}
