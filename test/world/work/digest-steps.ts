/** `send` with `start`. A digest's phases are about as long as the gaps between its comments, so those meet each point of a run's end. */

import type { WorkflowRun } from 'threadkeeper/workflow';
import { DIGEST_ENDINGS, DIGEST_STEP_MS } from '../app/digests.ts';
import type { Shop } from '../app/program.ts';
import type { StepKinds } from '../contracts.ts';
import { callStep } from './picks.ts';
import { all, fieldsOf } from './reads.ts';

const pipeline = 'digest';
const COMMENTS = 6;

export const DIGEST_STEPS: StepKinds = {
  'send-with-start': callStep({
    type: 'work',
    pick: (chance, { kinds }) => ({
      comments: Array.from({ length: COMMENTS }, () => ({
        gapMs: chance.pick([0, 0.5, 1, 1, 1.5, 2, 4]) * DIGEST_STEP_MS + chance.between(0, 8),
        data: { reads: chance.between(1, 2), ending: chance.pick(DIGEST_ENDINGS) },
        followsCancel: chance.chance(0.15),
        againAfterMs: chance.pick([null, null, 0, 60, 500]),
      })),
      killAfterMs: kinds.includes('kill') && chance.chance(0.3) ? chance.below(COMMENTS * DIGEST_STEP_MS) : null,
    }),
    async play({ comments, killAfterMs }, recorder, via) {
      const { clock } = recorder.world;
      const key = `digest-${recorder.newId().replaceAll('=', '')}.`;
      const calls: unknown[] = [killAfterMs !== null && clock.sleep(killAfterMs).then(() => recorder.kill(via))];
      for (const [at, { gapMs, data, followsCancel, againAfterMs }] of comments.entries()) {
        const id = recorder.newId();
        const send = (shop: Shop) => shop.runs(pipeline).send(key, 'comment', { id }, { id, start: { data } });
        if (followsCancel) calls.push(recorder.reach(via + at, (shop) => shop.runs(pipeline).cancel(key)));
        calls.push(recorder.repeat(via + at, { name: 'comment', pipeline, key, given: { id } }, send, againAfterMs));
        await clock.sleep(gapMs);
      }
      await Promise.all(calls);
    },
  }),
};

/** See `Survey.comments`. */
export async function readComments({ app, nameOf }: Shop): Promise<Record<string, string[]>> {
  const keys = await all(app.states<WorkflowRun>(nameOf(pipeline)));
  const idsIn = (run?: WorkflowRun) => run?.early.map(({ event }) => String(fieldsOf(event.data).id)) ?? [];
  return Object.fromEntries(keys.map(({ key, state }) => [key, idsIn(state)]));
}
