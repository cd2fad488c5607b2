/**
 * `threads-player.js SEED THREADS HALF FOLDER` plays one half of an oracle's plan, and writes what it has seen to `seen.json` there.
 * With threads, those end at random calls, and the first half ends with SIGKILL in the middle of its backlogs.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setEnvironmentData } from 'node:worker_threads';
import { loadBuild } from '../release/oracle/build.ts';
import { type Definition, planOf } from '../release/oracle/plan.ts';
import { playHalf } from '../release/oracle/play.ts';
import { Prng } from '../simulation/prng.ts';
import { THIS_CHECKOUT } from '../support/releases.ts';
import type { Shared } from './threaded-definitions.ts';

const [seed = 0, threads = 0, half] = process.argv.slice(2, 5).map(Number);
const folder = process.argv[5] ?? '';
const drawn = planOf(seed);
// Each run has its own first half, so all leave out what depends on the moment of a kill.
const plan = { ...drawn, changesBuild: false, isKilled: true, definitions: drawn.definitions.map(withOneOrder) };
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

/**
 * An expired event is settled before its turn. After a kill, it no longer holds up the earlier times behind it in a merge, with or
 * without threads (input-ledger.ts). Both orders are valid, so the backlog that is cut has no such event.
 */
function withOneOrder(definition: Definition): Definition {
  const { isMerged, backlog } = definition;
  if (!isMerged || !backlog?.isBegun) return definition;
  const events = Object.entries(backlog.events).map(([topic, all]) => [
    topic,
    all.filter(({ expiresat }) => expiresat === undefined),
  ]);
  return { ...definition, backlog: { ...backlog, events: Object.fromEntries(events) } };
}
