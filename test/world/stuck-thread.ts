/** A player's thread for faults/world-watchdog.test.ts, with steps that never end. */

import { type StepKind, stepKind } from './contracts.ts';
import { STEP_KINDS } from './tables.ts';
import './player-thread.ts';

const endless = (play: StepKind['play']): StepKind => stepKind({ type: 'work', pick: () => ({}), play });

Object.assign(STEP_KINDS, {
  block: endless(async () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)),
  spin: endless(async (_, { clock }) => {
    for (;;) await clock.sleep(0);
  }),
});
