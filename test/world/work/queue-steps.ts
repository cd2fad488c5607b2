/** What a queue's admin page does. Each step first fills the queue, under a prefix of its own, so that its command has work to do. */

import type { Prng } from '../../simulation/prng.ts';
import type { Work } from '../auditor/history.ts';
import type { Mix, StepKinds } from '../contracts.ts';
import { EVERY_KEY } from './commands.ts';
import { callStep, KEYS, recentKey } from './picks.ts';
import type { Recorder } from './recorder.ts';
import { NEW_JOB, read, startJob } from './work-steps.ts';

const pipeline = 'mail';

type Job = Omit<Work, 'id'> & { readonly delayMs?: number };

const JOBS = {
  instant: { waitMs: 0, mishap: 'none' },
  short: { waitMs: 40, mishap: 'none' },
  long: { waitMs: 2900, mishap: 'none' },
  delayed: { waitMs: 0, mishap: 'none', delayMs: 15_000 },
  postponed: { waitMs: 0, mishap: 'later' },
  backingOff: { waitMs: 0, mishap: 'much-later' },
  failing: { waitMs: 0, mishap: 'fatal' },
} as const satisfies Record<string, Job>;

function pickBatch(chance: Prng, { kinds }: Mix, among: readonly (keyof typeof JOBS)[]) {
  return {
    pipeline,
    tenant: chance.pick(KEYS),
    jobs: Array.from({ length: chance.between(3, 8) }, () => chance.pick(among)),
    killAfterMs: kinds.includes('kill') && chance.chance(0.3) ? chance.skewed(0, 20) : null,
  };
}

/** @param command  gets the keys' common part, which a slash follows */
async function withBatch(
  { tenant, jobs, lagMs, killAfterMs }: ReturnType<typeof pickBatch> & { readonly lagMs: number },
  recorder: Recorder,
  via: number,
  command: (owner: string) => Promise<unknown>,
): Promise<void> {
  const { clock } = recorder.world;
  const owner = `${tenant}/batch-${recorder.newId().replaceAll('=', '')}`;
  await Promise.all(jobs.map((job, at) => startJob({ ...NEW_JOB, ...JOBS[job], owner }, recorder, via + at)));
  await clock.sleep(lagMs);
  await Promise.all([command(owner), killAfterMs !== null && clock.sleep(killAfterMs).then(() => recorder.kill(via))]);
}

export const QUEUE_STEPS: StepKinds = {
  /** With this row, the pipelines take their `concurrency` from a znode. */
  concurrency: callStep({
    type: 'operation',
    pick: (chance, mix) => ({
      ...pickBatch(chance, mix, ['long']),
      lagMs: chance.pick([0, 300]),
      slots: chance.pick([1, 1, 2, 3, 8]),
    }),
    play: ({ slots, ...batch }, recorder, via) =>
      withBatch(batch, recorder, via, () =>
        recorder.call(via, { name: 'slots', pipeline: null, ...EVERY_KEY, given: { slots } }, (shop) =>
          shop.app.set(shop.slots, slots).then(() => undefined),
        ),
      ),
  }),

  'empty-queue': callStep({
    type: 'operation',
    pick: (chance, mix) => ({
      ...pickBatch(chance, mix, ['instant', 'short', 'long', 'long', 'delayed', 'delayed', 'backingOff']),
      lagMs: chance.pick([0, 0, 40, 1500]),
      phase: chance.pick([null, null, null, 'waiting', 'delayed'] as const),
    }),
    play: ({ phase, ...batch }, recorder, via) =>
      withBatch(batch, recorder, via, async (owner) => {
        const prefix = `${owner}/`;
        const given = { undo: true, isSelective: phase !== null };
        await recorder.call(via, { name: 'cancel', pipeline, key: prefix, isPrefix: true, given }, (shop) =>
          shop.runs(pipeline).cancel({ prefix, phase: phase ?? undefined }),
        );
        const [first = '', second = ''] = [0, 1].map((ago) => recentKey(recorder, pipeline, ago));
        // The cancel must spare these later starts, of a new key and of a selected one.
        const later = { ...NEW_JOB, ...JOBS.short, awaitsResult: true };
        await Promise.all([
          read(recorder, via + 1, pipeline, first),
          startJob({ ...later, owner }, recorder, via + 1),
          startJob({ ...later, owner: second, hasOwnKey: false }, recorder, via),
        ]);
      }),
  }),

  'retry-now': callStep({
    type: 'operation',
    pick: (chance, mix) => ({
      ...pickBatch(chance, mix, ['backingOff', 'backingOff', 'postponed', 'delayed', 'failing']),
      lagMs: chance.pick([5, 1000, 2500, 2500]),
      endsBackoff: chance.chance(0.7),
    }),
    play: ({ endsBackoff, ...batch }, recorder, via) =>
      withBatch(batch, recorder, via, (owner) => {
        const prefix = `${owner}/`;
        return recorder.call(
          via,
          { name: 'retry', pipeline, key: prefix, isPrefix: true, given: { endsBackoff } },
          (shop) => shop.runs(pipeline).retry({ prefix, phase: endsBackoff ? 'delayed' : undefined }),
        );
      }),
  }),
};
