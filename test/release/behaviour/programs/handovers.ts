/**
 * Aims whatever can disturb a short job at each point of its way. Each case has three jobs: `ahead`, `target` and `behind`.
 * An odd seed plays all cases, and an even one, which has a plugin, a quarter.
 * The dice choose their order, and which jobs somebody observes.
 */

import { lastValueFrom, toArray } from 'rxjs';
import type { Scene } from '../scene.ts';
import { DEED_NAMES, type Deed, LONG_MS, ShortJobs } from '../short-jobs.ts';

const ORIGINS = ['fresh', 'stored'] as const;
/** Where the target is: without a slot, in `run`, in the last moment of `run`, or with its commit on the way. */
const POINTS = ['waiting', 'running', 'returning', 'committing'] as const;
type Point = (typeof POINTS)[number];

/** The job that has the slot at each point, and so can throw, write or take long. */
const DOERS = { waiting: 'ahead', running: 'target', committing: 'behind' } as const;
const NAMES = Object.values(DOERS);
const COMMIT_MS = 10;
const AGAIN = { name: 'again' };

interface Aim {
  readonly scene: Scene;
  readonly queue: ShortJobs;
  readonly key: string;
}

const CALLS: Record<string, (aim: Aim) => Promise<unknown>> = {
  update: ({ queue, key }) => queue.handle.start(AGAIN, { key }),
  reschedule: ({ queue, key }) => queue.handle.start(AGAIN, { key, ifOpen: 'reschedule', delayMs: 500 }),
  ignore: ({ queue, key }) => queue.handle.start(AGAIN, { key, ifOpen: 'ignore' }),
  duplicate: ({ queue, key }) => queue.handle.start(AGAIN, { key, id: key }),
  cancel: ({ queue, key }) => queue.handle.cancel(key),
  'cancel of a selection': ({ queue, key }) => queue.handle.cancel({ prefix: key }),
  'unknown event': ({ scene, key }) => scene.topology.publish('job', { type: 'unknown', partitionkey: key }),
  'write from outside': async ({ queue, key }) => await queue.contexts.get(key)?.write('outside'),
  'pause of the queue': ({ queue }) => queue.handle.pause(),
  'pause of the pipeline': ({ scene }) => scene.topology.pause('job'),
  stop: ({ scene }) => scene.restart(),
};

interface Case {
  readonly origin: (typeof ORIGINS)[number];
  readonly point: Point;
  readonly deed?: Deed;
  readonly call?: string;
}

const CASES = ORIGINS.flatMap((origin) =>
  POINTS.flatMap((point): Case[] => [
    ...(point in DOERS ? DEED_NAMES.map((deed) => ({ origin, point, deed })) : []),
    ...Object.keys(CALLS).map((call) => ({ origin, point, call })),
  ]),
);

export async function playHandovers(scene: Scene): Promise<void> {
  const queue = new ShortJobs(scene);
  await queue.open();
  const drawn = CASES.map((one) => ({ one, rank: scene.dice.unit() }));
  const chosen = drawn.filter(({ rank }) => scene.seed % 2 === 1 || rank < 0.25);
  for (const { one } of chosen.sort((a, b) => a.rank - b.rank)) await playCase(scene, queue, one);
  scene.trace.note('queue', 'counts', await queue.handle.counts());
}

async function playCase(scene: Scene, queue: ShortJobs, { origin, point, deed, call = '' }: Case): Promise<void> {
  const { clock, trace } = scene;
  const group = `${deed ?? call} while ${point}, ${origin}`;
  const aim = { scene, queue, key: `${group}/target` };
  const doer = point === 'returning' ? null : DOERS[point];
  const start = (name: string) =>
    queue.handle.start(
      { name, deed: name === doer ? deed : undefined },
      { key: `${group}/${name}`, id: `${group}/${name}` },
    );

  if (origin === 'stored') await queue.handle.pause();
  for (const name of NAMES) await start(name);
  if (origin === 'stored') await clock.advance(LONG_MS).then(() => queue.handle.resume());
  const observer = scene.dice.chance(0.3) ? queue.handle.get$(aim.key).subscribe({ error() {} }) : undefined;
  await actAt(point, aim, async () => {
    const called = CALLS[call]?.(aim);
    if (called !== undefined) await trace.noteOutcome(`${group}, call`, call, called);
  });
  await queue.noteList(group);
  trace.note(`${group}, order`, '(later)');
  if (call === 'pause of the queue') await queue.handle.resume();
  if (call === 'pause of the pipeline') await scene.topology.resume('job');
  await clock.advance(3000);
  observer?.unsubscribe();
  for (const name of NAMES) await scene.readRun(queue.handle, `${group}/${name}`);
  if ((deed ?? call).startsWith('write')) await noteStream({ ...aim, key: deed ? `${group}/${doer}` : aim.key });
}

/** Resolves once the act is over, and before a retry is due. @throws if the target misses the point */
async function actAt(point: Point, { scene, queue, key }: Aim, act: () => Promise<void>): Promise<void> {
  let acting: Promise<void> | undefined;
  let isCommitting = false;
  queue.onEnd = (ended) => {
    if (ended !== key) return;
    queue.onEnd = () => {};
    if (point === 'returning') acting = act();
    if (point === 'committing') delayNextCommit(scene, () => (isCommitting = true));
  };
  const isThere = {
    waiting: () => !queue.contexts.has(key),
    running: () => queue.contexts.has(key),
    returning: () => acting !== undefined,
    committing: () => isCommitting,
  }[point];
  await scene.clock.advance(LONG_MS, isThere);
  if (!isThere()) throw new Error(`${key} has missed its point`);
  await Promise.all([acting ?? act(), scene.clock.advance(100)]);
  await scene.clock.advance(100);
}

function delayNextCommit({ topology: { znodes }, clock }: Scene, onHeld: () => void): void {
  znodes.beforeCommit = () => {
    znodes.beforeCommit = () => {};
    onHeld();
    return new Promise((resolve) => clock.startTimer(COMMIT_MS, resolve));
  };
}

async function noteStream({ scene, queue, key }: Aim): Promise<void> {
  const items = await lastValueFrom(queue.handle.stream(key).pipe(toArray()));
  scene.trace.note(key, 'stream', ...items.map((item) => ('data' in item ? item.data : 'end')));
}
