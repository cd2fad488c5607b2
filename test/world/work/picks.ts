/** What the steps of work and operations share: their shape, and how they pick keys. Few keys make steps meet. */

import type { Prng } from '../../simulation/prng.ts';
import { pipelinesOf } from '../app/program.ts';
import { type Args, type Mix, type StepKind, stepKind } from '../contracts.ts';
import { Recorder } from './recorder.ts';

export const KEYS = ['acme/ada', 'acme/bob', 'zeta/cy', 'dee'];
/** The pipelines whose runs a caller starts. */
export const QUEUES = ['mail', 'report', 'order', 'plan'];

interface CallStep<Own extends Args> extends Omit<StepKind<Own>, 'play'> {
  /** @param via  picks the process that makes the call */
  play(args: Own, recorder: Recorder, via: number): Promise<unknown>;
}

/** A step with a `pipeline` does nothing if the app lacks it. */
export function callStep<Own extends Args>(kind: CallStep<Own>): StepKind {
  return stepKind({
    ...kind,
    pick: (chance, mix) => ({ ...kind.pick(chance, mix), via: chance.below(2), waitsForStart: chance.chance(0.5) }),
    async play(args, { auditor, mix }) {
      if (!(auditor instanceof Recorder)) throw new TypeError('these steps need the auditor of createAuditor');
      if (typeof args.pipeline === 'string' && !pipelinesOf(mix).includes(args.pipeline)) return;
      if (args.waitsForStart) await auditor.untilReady(args.via);
      await kind.play(args, auditor, args.via);
    },
  });
}

/** One of these that the app has, if it has any. */
export function pickPipeline(chance: Prng, mix: Mix, among: readonly string[]): string {
  const present = among.filter((name) => pipelinesOf(mix).includes(name));
  return chance.pick(present.length > 0 ? present : among);
}

/** Mostly 0: the key that was used last. */
export function pickRecent(chance: Prng): number {
  return chance.skewed(0, 6);
}

/** The key of the event or start that was sent to a pipeline so many calls ago. */
export function recentKey({ calls }: Recorder, pipeline: string, ago: number): string {
  const sent = calls.filter((call) => call.pipeline === pipeline && (call.name === 'post' || call.name === 'start'));
  return sent.at(-1 - (ago % sent.length))?.key ?? 'dee';
}
