/** Many starts in one turn, with priorities, delays, retries and `ifOpen`. More starts, cancels and lists come while they drain. */

import { RETRY, type Scene } from '../scene.ts';
import { LONG_MS, ShortJobs, type Work } from '../short-jobs.ts';

/** Where the jobs wait: nowhere, behind a long job, in a pause, or through a restart. */
const ORIGINS = ['fresh', 'busy', 'paused', 'restarted'] as const;
const STARTS = 30;
const LISTS = [undefined, 'waiting', 'delayed', 'failed'] as const;

export async function playBacklogs(scene: Scene): Promise<void> {
  // Retries become due while the backlog drains.
  const queue = new ShortJobs(scene, { ...RETRY, delayMs: 21 });
  await queue.open();
  for (const origin of ORIGINS) {
    await playBacklog(scene, queue, origin, 'plain');
    await playBacklog(scene, queue, origin, 'mixed');
  }
}

async function playBacklog(scene: Scene, queue: ShortJobs, origin: (typeof ORIGINS)[number], kind: 'plain' | 'mixed') {
  const { clock, dice, trace } = scene;
  const group = `${kind} ${origin} backlog`;
  const keys = Array.from({ length: STARTS }, (_, at) => `${group}/${at}`);
  const startPlain = (key: string) => queue.handle.start(drawWork(scene), { key });
  const startMixed = () => queue.handle.start(drawWork(scene), { key: dice.pick(keys), ...drawOptions(scene) });
  const isPaused = origin === 'paused' || origin === 'restarted';

  if (origin === 'busy') await queue.handle.start({ name: 'long', deed: 'long call' }, { key: `${group}/long` });
  // Which of a turn's starts meet a free slot is a race, unless they are all alike.
  if (origin === 'fresh' && kind === 'mixed') await queue.handle.start({ name: 'short' }, { key: `${group}/short` });
  if (isPaused) await queue.handle.pause();
  await Promise.all(keys.map(kind === 'plain' ? startPlain : startMixed));
  if (origin !== 'fresh') await clock.advance(LONG_MS);
  if (origin === 'restarted') await scene.restart();
  if (origin !== 'fresh' && dice.chance(0.5)) await queue.noteList(group, LISTS);
  if (isPaused) await queue.handle.resume();
  for (let move = 0; move < 6; move += 1) {
    await clock.advance(dice.between(5, 15));
    await scene.move([
      [2, () => startPlain(`${group}/late${move}`)],
      [3, startMixed],
      [1, () => queue.handle.cancel(dice.pick(keys))],
    ]);
  }
  for (const ms of [200, 3000]) {
    await clock.advance(ms);
    await queue.noteList(group, LISTS);
    trace.note(`${group}, counts`, await queue.handle.counts());
  }
  for (const key of keys) await scene.readRun(queue.handle, key);
}

function drawWork(scene: Scene): Work {
  const { dice } = scene;
  const deed = dice.chance(0.2) ? dice.pick(['throw', 'throw', 'refusal', 'throw', 'retry later'] as const) : undefined;
  return { name: `job${scene.count('jobs')}`, deed, isInstant: dice.chance(0.3) };
}

function drawOptions({ dice }: Scene) {
  return {
    delayMs: dice.pick([undefined, undefined, undefined, dice.between(1, 60), LONG_MS + dice.between(1, 60)]),
    priority: dice.pick([undefined, dice.between(1, 5)]),
    ifOpen: dice.pick([undefined, 'update', 'reschedule', 'ignore'] as const),
  };
}
