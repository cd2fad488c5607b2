/** Removals and mass expiry. Each step fills a prefix of its own, and starts some of its keys again just as their runs go. */

import type { Prng } from '../../simulation/prng.ts';
import { KEEP_MS, SHORT_LIVED } from '../auditor/history.ts';
import type { Mix, StepKinds } from '../contracts.ts';
import { callStep } from './picks.ts';
import { listRuns } from './reads.ts';
import type { Recorder } from './recorder.ts';

/** One run of each batch stays open until the others have expired. */
const OPEN_MS = KEEP_MS + 4000;
const SUCCESSORS = 4;

interface Batch {
  readonly recorder: Recorder;
  readonly via: number;
  readonly pipeline: string;
  readonly prefix: string;
}

function pickBatch(chance: Prng, { kinds }: Mix) {
  const pipeline = chance.pick(SHORT_LIVED);
  return {
    pipeline,
    // The largest batch is more than a page.
    count: chance.pick(pipeline === 'memo' ? [5, 20, 130] : [5, 20]),
    gapMs: chance.pick([0, 1, 5, 30]),
    killAfterMs: kinds.includes('kill') && chance.chance(0.3) ? chance.skewed(0, 40) : null,
  };
}

type Picked = ReturnType<typeof pickBatch>;

function add({ recorder, via, pipeline, prefix }: Batch, at: number, delayMs = 0): Promise<unknown> {
  const key = `${prefix}${at}.`;
  const id = recorder.newId();
  return recorder.call(via + at, { name: 'add', pipeline, key, given: { id, delayMs } }, (shop) =>
    shop.runs(pipeline).start({ id }, { key, delayMs }),
  );
}

/** Lists the runs, once their earlier starts are handled. */
export function look({ recorder, via, pipeline, prefix }: Batch, isLast = false) {
  const request = { name: 'look', pipeline, key: prefix, isPrefix: true, given: { isLast } } as const;
  return recorder.call(via + 1, request, async (shop) => {
    await shop.app.catchUp(shop.nameOf(pipeline));
    return await listRuns(shop, pipeline, prefix);
  });
}

async function fill({ pipeline, count }: Picked, recorder: Recorder, via: number): Promise<Batch> {
  const batch = { recorder, via, pipeline, prefix: `batch-${recorder.newId().replaceAll('=', '')}/` };
  await Promise.all([...Array.from({ length: count }, (_, at) => add(batch, at)), add(batch, count, OPEN_MS)]);
  return batch;
}

/** Starts keys again, and may kill a process. */
async function disturb(batch: Batch, { gapMs, killAfterMs }: Picked): Promise<void> {
  const { recorder, via } = batch;
  const { clock } = recorder.world;
  const starts = Array.from({ length: SUCCESSORS }, (_, at) => clock.sleep(at * gapMs).then(() => add(batch, at)));
  await Promise.all([...starts, killAfterMs !== null && clock.sleep(killAfterMs).then(() => recorder.kill(via))]);
  await recorder.untilReady(via + 1);
}

function remove({ recorder, via, pipeline, prefix }: Batch, isPrefix: boolean): Promise<unknown> {
  const key = isPrefix ? prefix : `${prefix}${SUCCESSORS}.`;
  return recorder.call(via, { name: 'remove', pipeline, key, isPrefix, given: {} }, (shop) =>
    shop.runs(pipeline).remove(isPrefix ? { prefix } : key),
  );
}

export const CLEANUP_STEPS: StepKinds = {
  remove: callStep({
    type: 'operation',
    pick: (chance, mix) => ({
      ...pickBatch(chance, mix),
      lagMs: chance.pick([0, 300, 2000, KEEP_MS]),
      isPrefix: chance.chance(0.8),
    }),
    async play(args, recorder, via) {
      const batch = await fill(args, recorder, via);
      await recorder.world.clock.sleep(args.lagMs);
      await look(batch);
      await Promise.all([remove(batch, args.isPrefix), disturb(batch, args)]);
      await look(batch);
    },
  }),

  'mass-expiry': callStep({
    type: 'operation',
    pick: (chance, mix) => ({ ...pickBatch(chance, mix), lagMs: chance.between(-5, 10) }),
    async play(args, recorder, via) {
      const { clock } = recorder.world;
      const batch = await fill(args, recorder, via);
      await Promise.all([
        clock.sleep(KEEP_MS - 1000).then(() => look(batch)),
        clock.sleep(KEEP_MS + args.lagMs).then(() => disturb(batch, args)),
      ]);
      await clock.sleep(1000);
      await look(batch);
    },
  }),
};
