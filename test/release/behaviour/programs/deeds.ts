/** One short job after another: a plain one, a large one, and one for each deed. Nothing races, so each leaves fixed records. */

import type { Scene } from '../scene.ts';
import { DEED_NAMES, ShortJobs, type Work } from '../short-jobs.ts';

const WORKS: readonly Work[] = [
  { name: 'short' },
  { name: 'instant', isInstant: true },
  { name: 'large'.repeat(2000) },
  ...DEED_NAMES.map((deed) => ({ name: deed, deed })),
];

export async function playDeeds(scene: Scene): Promise<void> {
  const queue = new ShortJobs(scene);
  await queue.open();
  for (const [at, work] of WORKS.entries()) {
    await queue.handle.start(work, { key: `deeds/${at}`, id: `start${at}` });
    await scene.clock.advance(3000);
  }
}
