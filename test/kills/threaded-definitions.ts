/** The oracle's random definitions of one seed, as a module that worker threads can import. threads-player.ts says which. */

import { getEnvironmentData, isMainThread } from 'node:worker_threads';
import * as plugin from 'threadkeeper/plugin';
import { definePipeline } from 'threadkeeper/streams';
import type { Setting } from '../release/oracle/functions.ts';
import { planOf } from '../release/oracle/plan.ts';
import { addSteps } from '../release/oracle/steps.ts';
import { unchecked } from '../support/unchecked.ts';

export interface Shared {
  readonly seed: number;
  readonly threads: number;
  /** For each definition. */
  readonly broken: Int32Array;
  /** For each definition: after so many calls of its functions, the thread that makes the last one ends. */
  readonly fuses: Int32Array;
  readonly ends: Int32Array;
}

const { seed, threads, broken, fuses, ends } = unchecked<Shared>(getEnvironmentData('threaded definitions'));
const { definitions } = planOf(seed);

export const settings = definitions.map(
  ({ unitMs, size }, at): Setting => ({
    unitMs,
    size,
    get isBroken() {
      return Atomics.load(broken, at) === 1;
    },
    set isBroken(isBroken) {
      Atomics.store(broken, at, Number(isBroken));
    },
    onCall() {
      if (isMainThread || Atomics.sub(fuses, at, 1) !== 1) return;
      Atomics.add(ends, 0, 1);
      process.exit(9);
    },
  }),
);

export default definitions.map(({ name, steps }, at) =>
  definePipeline(name, (from) => addSteps(from, steps, { plugin }, unchecked<Setting>(settings[at])), {
    threads,
    file: import.meta.url,
  }),
);
