/** Runs with rounds. A seam between two rounds lasts for one commit, so these steps aim their events, cancels and restarts at it. */

import type { Prng } from '../../simulation/prng.ts';
import { VERSION_MAX } from '../app/program.ts';
import { billKeyOf, isLasting, PLAN_PARTS, type Plan } from '../auditor/history.ts';
import type { Mix, StepKinds } from '../contracts.ts';
import { rollOut } from '../operations/releases.ts';
import { cancelRun } from './commands.ts';
import { callStep, KEYS } from './picks.ts';
import type { Recorder } from './recorder.ts';
import { awaitResult, pickAgain, pickWork, read } from './work-steps.ts';

const pipeline = 'plan';
/** A run that is held or cancelled reaches no further seam. */
const SEAM_PATIENCE_MS = 20_000;

type Act = (recorder: Recorder, via: number, key: string) => Promise<unknown>;

const AT_A_SEAM = {
  read: (recorder, via, key) => read(recorder, via, pipeline, key),
  cancel: (recorder, via, key) =>
    cancelRun(recorder, via, pipeline, key, true).then(() => read(recorder, via + 1, pipeline, key)),
  deploy: ({ world }) => rollOut(world, { version: Math.min(VERSION_MAX, world.site.release.version + 1) }),
  kill: (recorder, via) => recorder.kill(via),
} satisfies Record<string, Act>;

function pickSeam(chance: Prng, { kinds }: Mix) {
  const restarts = (['deploy', 'kill'] as const).filter((kind) => kinds.includes(kind));
  return {
    // From the end of the round's last step.
    lagMs: chance.pick([-20, -2, -1, 0, 0, 0.5, 1, 2, 5]),
    notes: chance.between(0, 3),
    act: chance.chance(0.25) ? chance.pick(['cancel', ...restarts] as const) : ('read' as const),
  };
}

function pickPlan(chance: Prng, mix: Mix, child: Plan['child']) {
  const work = pickWork(chance);
  const rounds = chance.between(2, 4);
  // A held child would keep a shared key, and hold plans that have no mishap.
  const billKeys = isLasting(work) ? (['round', 'plan'] as const) : (['round', 'plan', 'tenant', 'tenant'] as const);
  return {
    pipeline,
    owner: chance.pick(KEYS),
    plan: {
      ...work,
      rounds,
      strikes: chance.pick(PLAN_PARTS),
      inRound: chance.between(1, rounds),
      stepMs: chance.pick([0, 5, 40, 400]),
      isDeclined: chance.chance(0.25),
      child,
      billKeyPer: chance.pick(billKeys),
    },
    seams: Array.from({ length: rounds - 1 }, () => pickSeam(chance, mix)),
    againAfterMs: pickAgain(chance),
  };
}

async function playPlan(args: ReturnType<typeof pickPlan>, recorder: Recorder, via: number): Promise<void> {
  const { owner, plan, seams, againAfterMs } = args;
  const { clock } = recorder.world;
  const given = { ...plan, id: recorder.newId() };
  const key = `${owner}/plan-${given.id.replaceAll('=', '')}.`;
  const send = (to: { pipeline: string; key: string }, type: string): Promise<void> => {
    const id = recorder.newId();
    return recorder.repeat(
      via + 1,
      { name: 'approve', ...to, given: { id } },
      (shop) => shop.runs(to.pipeline).send(to.key, type, { key: to.key }, { id }),
      againAfterMs,
    );
  };
  const sendNotes = async (count: number): Promise<void> => {
    for (let sent = 0; sent < count; sent += 1) await send({ pipeline, key }, 'note');
  };
  const start = recorder.repeat(
    via,
    { name: 'start', pipeline, key, given },
    (shop) => shop.runs(pipeline).start(given, { key, id: given.id }),
    againAfterMs,
  );
  const calls: Promise<unknown>[] = [start.then(() => awaitResult(recorder, via, pipeline, key))];
  // This webhook usually comes before its child has begun.
  if (plan.child === 'bill' && plan.billKeyPer === 'round')
    calls.push(send({ pipeline: 'bill', key: billKeyOf(given, key, 2) }, 'paid'));
  for (const { lagMs, notes, act } of seams) {
    await Promise.race([recorder.outside.untilBegun(given.id, 'close'), clock.sleep(SEAM_PATIENCE_MS)]);
    await clock.sleep(Math.max(0, plan.stepMs + lagMs));
    calls.push(sendNotes(notes), AT_A_SEAM[act](recorder, via, key));
  }
  await Promise.all(calls);
}

export const PLAN_STEPS: StepKinds = {
  rounds: callStep({ type: 'work', pick: (chance, mix) => pickPlan(chance, mix, null), play: playPlan }),

  'keyed-child': callStep({
    type: 'work',
    pick: (chance, mix) => pickPlan(chance, mix, chance.pick(['bill', 'receipt'] as const)),
    play: playPlan,
  }),
};
