/** What depends on all that a process has open, and so needs a process of its own. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('programs/open-handles');
const directory = makeTemporaryDirectory('open-handles');
const cwd = directory.path;
t.after(() => directory.remove());

function writePlugin(code: string): void {
  writeFileSync(
    join(cwd, 'plugin.mjs'),
    `import { createServer } from 'node:net'; export default { name: 'untidy', apply() {} }; ${code}`,
  );
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true };
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify({ ensemble, plugins: ['./plugin.mjs'] }));
}

t('start exits after its stop, and names what a plugin has left', async () => {
  writePlugin("setInterval(() => {}, 1000); createServer().listen(0, '127.0.0.1');");
  const started = await startThreadkeeper([], { cwd });
  // A stop during the start exits at once. Only after the start does it respond to SIGHUP.
  process.kill(started.pid, 'SIGHUP');
  await eventually(() => started.stderr.includes('SIGHUP'));
  assert.is(await started.signal('SIGTERM'), 0);
  assert.match(started.stderr, /a plugin has left a timer, a server on port \d+\./);
});

t('a start that fails exits too, with the same code as without leftovers', async () => {
  writePlugin("throw new Error('broken');");
  const tidy = await runThreadkeeper(['start'], { cwd });
  writePlugin("setInterval(() => {}, 1000); throw new Error('broken');");
  const untidy = await runThreadkeeper(['start'], { cwd });
  assert.ok(tidy.exitCode);
  assert.is(untidy.exitCode, tidy.exitCode);
  assert.equal([/has left/.test(tidy.stderr), /has left a timer/.test(untidy.stderr)], [false, true]);
});

t("a topology's advance skips a job that the test holds, and waits for real work wherever it has begun", async () => {
  writeFileSync(
    join(cwd, 'gates.mjs'),
    `import { pbkdf2 } from 'node:crypto';
    import { setTimeout as pause } from 'node:timers/promises';
    import { testTopology } from '${import.meta.resolve('threadkeeper/testing')}';
    import { defineJob, runsOf } from '${import.meta.resolve('threadkeeper/workflow')}';
    async function show(run) {
      const job = defineJob({ name: 'job', run });
      const topology = await testTopology({ handlers: [job] });
      await runsOf(topology, job).start(null, { key: 'k' });
      await topology.advance(10);
      console.log((await runsOf(topology, job).get('k')).phase);
      await topology.close();
    }
    await show(() => new Promise(() => {}));
    await show(() => pause(100, null, { ref: false }));
    await show(() => new Promise((resolve) => pbkdf2('a', 'b', 50_000, 32, 'sha256', resolve)));
    const connected = pause(300);
    await show(() => connected);`,
  );
  const { stdout, stderr } = await runThreadkeeper([], { cwd, main: 'gates.mjs' });
  // A wait for the held job would have ended with a warning.
  assert.equal([stdout, stderr], ['running\ndone\ndone\ndone\n', '']);
});

t.run();
