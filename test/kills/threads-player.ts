/**
 * `threads-player.js SEED THREADS HALF FOLDER` plays one half of an oracle's plan, and writes what it has seen to `seen.json` there.
 * With threads, those end at random calls, and the first half ends with SIGKILL in the middle of its backlogs.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setEnvironmentData } from 'node:worker_threads';
import { loadBuild } from '../release/oracle/build.ts';
import { planOf } from '../release/oracle/plan.ts';
import { playHalf } from '../release/oracle/play.ts';
import { Prng } from '../simulation/prng.ts';
import { THIS_CHECKOUT } from '../support/releases.ts';
import type { Shared } from './threaded-definitions.ts';

const [seed = 0, threads = 0, half] = process.argv.slice(2, 5).map(Number);
const folder = process.argv[5] ?? '';
const plan = planOf(seed);
const cells = () => new Int32Array(new SharedArrayBuffer(4 * plan.definitions.length));
const shared: Shared = { seed, threads, broken: cells(), fuses: cells(), ends: cells() };
const dice = new Prng(seed + threads);

setEnvironmentData('threaded definitions', shared);
const { default: handlers, settings } = await import('./threaded-definitions.ts');

await playHalf(await loadBuild(THIS_CHECKOUT), plan, half === 0 ? 0 : 1, folder, {
  handlers,
  settings,
  beforeMove() {
    // Only once in a move, because an event that ends two threads is guilty.
    for (const at of shared.fuses.keys()) Atomics.store(shared.fuses, at, dice.chance(0.6) ? dice.between(1, 40) : 0);
  },
  beforeStop(seen) {
    writeFileSync(join(folder, 'seen.json'), JSON.stringify({ seen, ends: shared.ends[0] }));
    if (threads > 0 && half === 0) process.kill(process.pid, 'SIGKILL');
  },
});
