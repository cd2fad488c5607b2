/** `player.js ROOT` plays on one build: it answers each `Order` of its parent with what it has seen. */

import { loadBuild } from './build.ts';
import { planOf } from './plan.ts';
import { type Half, playHalf } from './play.ts';

export interface Order {
  readonly seed: number;
  readonly half: Half;
  readonly folder: string;
}

const loading = loadBuild(process.argv[2] ?? '');

// A call that throws ends this process, which fails its seed.
process.on('message', async ({ seed, half, folder }: Order) => {
  process.send?.(await playHalf(await loading, planOf(seed), half, folder));
});
process.on('disconnect', () => process.exit());
