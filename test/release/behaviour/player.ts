/** `player.js ROOT` plays seeds on one build: it answers each `Play` of its parent with the trace. */

import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { Prng } from '../../simulation/prng.ts';
import { answerOrders } from '../../support/build-process.ts';
import { type Play, PROGRAMS } from './programs.ts';
import { loadBuild, Scene } from './scene.ts';
import type { Subjects } from './trace.ts';

const loading = loadBuild(process.argv[2] ?? '');
const realNow = performance.now.bind(performance);
const realBytes = crypto.randomBytes;
const dice = new Prng(1);
const seededBytes = (length: number) => Buffer.from(Array.from({ length }, () => dice.below(256)));

async function traceOf({ program, seed }: Play): Promise<Subjects> {
  const { play, isInRealTime } = PROGRAMS[program];
  const scene = new Scene(await loading, seed);
  // Even on a virtual clock, the product yields after some real time. The machine's load would then decide what runs first.
  const startMs = realNow();
  performance.now = isInRealTime ? realNow : () => startMs;
  // A handle draws the prefix of its commands' ids once in a process, and stored ids are hashed from them.
  Object.assign(crypto, { randomBytes: isInRealTime ? realBytes : seededBytes });
  syncBuiltinESMExports();
  await play(scene);
  await scene.close();
  return scene.trace.subjects;
}

answerOrders(traceOf);
