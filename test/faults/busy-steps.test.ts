/** Steps that block the app's thread get the notice that names `threads`, and its advice ends it. */

import { start } from 'threadkeeper';
import { assert, suite } from '../support/suite.ts';
import { definitionText, makeProject } from '../support/threaded-project.ts';

const t = suite('faults/busy steps');
const BLOCKING = `from('in').map(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500)).keep()`;

t("only the definition that blocks the app's thread gets the notice, in status and once in the log", async () => {
  const project = makeProject();
  const pipelines = ['./slow.mjs', './light.mjs', './moved.mjs', { name: 'moved', threads: 1 }];
  const ensemble = { replicas: 1, clientPort: 0, dataDir: 'data' };
  project.write({
    'slow.mjs': definitionText('slow', BLOCKING),
    'moved.mjs': definitionText('moved', BLOCKING),
    'light.mjs': definitionText('light', `from('in').keep()`),
    '.threadkeeperrc.json': JSON.stringify({ ensemble, propagator: 'log', pipelines }),
  });
  const lines: string[] = [];
  const app = await start({ cwd: project.path, env: {}, log: (...parts) => void lines.push(parts.join(' ')) });
  try {
    await app.publish('in', Array(30).fill({ type: 'seen', partitionkey: 'ada', data: 1 }));
    for (const name of ['slow', 'moved', 'light']) await app.catchUp(name);
    const { notices = [] } = await app.status();
    assert.equal(
      notices.map(({ code, pipeline }) => `${code} ${pipeline}`),
      ['busy-thread slow'],
    );
    assert.match(notices[0]?.advice ?? '', '{ threads: 1,', 'its topic has one partition');
    assert.is(lines.filter((line) => /% of the app's thread.* set threads/.test(line)).length, 1, lines.join('\n'));
  } finally {
    await app.stop();
    project.remove();
  }
});

t.run();
