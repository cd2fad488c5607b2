/** A fast sender, a late event and a quiet topic in a real app, wherever its steps run and its topics are. */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { assert } from '../../support/suite.ts';
import { definitionText, makeProject } from '../../support/threaded-project.ts';

/** Sessions set a late value aside wherever their results go. */
const STEPS = `from('in').window({ session: { gapMs: 500 } }).aggregate({ n: { by: 'count' } }).scan((sum, { n }) => sum + n, 0).keep()`;

const MAIN = `import { setTimeout as pause } from 'node:timers/promises';
import { app } from './app.mjs';
const at = (ms) => ({ type: 't', partitionkey: 'k', time: new Date(ms).toISOString() });
const letters = async () =>
  (await app.catchUp('flow'), await app.deadLetters('flow')).map(({ setAside, offset, event }) => [setAside.cause, offset, event.redrives ?? 0]);
if (process.argv[2] === 'first') {
  await app.pause('flow');
  const nowMs = Date.now();
  await app.publish('in', [at(nowMs + 8000), at(nowMs + 7000)]);
  // Both times have passed when it reads them, but neither had when they were stored.
  await pause(nowMs + 8000 - Date.now());
  await app.resume('flow');
  await app.publish('in', [at(nowMs - 60_000), at(nowMs + 600_000)]);
  await app.catchUp('flow');
  await app.redrive('flow');
  await app.catchUp('flow');
  await app.publish('in', { type: 't', partitionkey: 'k' });
} else {
  while ((await app.stateOf('flow', 'k')) !== 3) await pause(100);
}
console.log(JSON.stringify(await letters()));
await app.stop();`;

interface Setting {
  readonly threads?: number;
  readonly hasOwnThread?: boolean;
  readonly propagator?: object;
}

export async function playClockStory({ threads = 0, hasOwnThread = false, propagator }: Setting): Promise<void> {
  const project = makeProject();
  const config = JSON.stringify({ ensemble: { dataDir: './data' }, propagator });
  const app = `import { defineApp } from 'threadkeeper';
import flow from './flow.mjs';
export const app = defineApp({ handlers: [flow], log() {}, config: ${config}, ownThread: ${hasOwnThread} && import.meta.url });`;
  try {
    const flow = definitionText('flow', STEPS, `{ threads: ${threads}, file: import.meta.url }`);
    project.write({ 'flow.mjs': flow, 'app.mjs': app, 'main.mjs': MAIN });
    for (const run of ['first', 'again']) {
      const { stdout } = await promisify(execFile)(process.execPath, ['main.mjs', run], {
        cwd: project.path,
        timeout: 120_000,
      });
      assert.equal(
        JSON.parse(stdout),
        [
          ['late', 2, 1],
          ['too-early', 3, 1],
        ],
        `${run}: ${stdout}`,
      );
    }
  } finally {
    project.remove();
  }
}
