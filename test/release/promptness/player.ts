/** `player.js ROOT` plays live programs on one build: it answers each order of its parent with the timeline. */

import { answerOrders } from '../../support/build-process.ts';
import { loadBuild } from '../behaviour/scene.ts';
import { LIVE_PROGRAMS, type LiveName } from './programs.ts';
import { Stage } from './stage.ts';

export interface LiveOrder {
  readonly program: LiveName;
}

const root = process.argv[2] ?? '';
const loading = loadBuild(root);
// The product yields after some real time. The machine's load would then decide what runs first.
const startMs = performance.now();
performance.now = () => startMs;

answerOrders(async ({ program }: LiveOrder) => {
  const stage = new Stage(root, await loading);
  await LIVE_PROGRAMS[program](stage);
  return await stage.close();
});
