/** `player.js ROOT` plays on one build: it answers each `Order` of its parent with what it has seen. */

import { writeFileSync } from 'node:fs';
import { setEnvironmentData } from 'node:worker_threads';
import { loadBuild } from './build.ts';
import { castOf, SCRIPT, scriptOf } from './cast.ts';
import type { Observation } from './observations.ts';
import { type Half, planOf } from './plan.ts';
import { playHalf } from './play.ts';

export interface Order {
  readonly seed: number;
  readonly half: Half;
  readonly folder: string;
  /** Where to leave the answer before a kill, as JSON. Null: the app stops. */
  readonly will: string | null;
}

const root = process.argv[2] ?? '';
const loading = loadBuild(root);

// A call that throws ends this process, which fails its seed.
process.on('message', async ({ seed, half, folder, will }: Order) => {
  const [build, plan] = [await loading, planOf(seed)];
  const script = scriptOf(root, plan, half);
  setEnvironmentData(SCRIPT, script);
  const beforeStop = (seen: readonly Observation[]): void => {
    if (will === null) return;
    writeFileSync(will, JSON.stringify(seen));
    process.kill(process.pid, 'SIGKILL');
  };
  process.send?.(await playHalf(build, plan, half, folder, { ...castOf(build, script), beforeStop }));
});
process.on('disconnect', () => process.exit());
