/**
 * The template package, examples/threadkeeper-plugin-template, as a user has it after copying: in a separate project
 * that depends on Threadkeeper. Its own test passes, and `threadkeeper start` finds the plugin by its package name.
 */

import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { connect } from '../../runtime/client/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('programs/plugin template');

const ROOT = resolve(import.meta.dirname, '../../..');
const NAME = 'threadkeeper-plugin-template';
const TEST_MS_MAX = 100_000;
const project = makeTemporaryDirectory('plugin-template');
const packages = join(project.path, 'node_modules');
const copy = join(packages, NAME);

t.before(() => {
  mkdirSync(packages);
  symlinkSync(ROOT, join(packages, 'threadkeeper'));
  cpSync(join(ROOT, 'examples', NAME), copy, { recursive: true });
});
t.after(() => project.remove());

t('its own test passes', async () => {
  const reporter = '--test-reporter=tap';
  const { stdout } = await promisify(execFile)('npm', ['test', '--', reporter], { cwd: copy, timeout: TEST_MS_MAX });
  assert.match(stdout, /^# pass 9$/m);
  assert.match(stdout, /^# fail 0$/m);
});

t('threadkeeper start loads it by the name of its package, and its handler writes what it was sent', async () => {
  const run = await startThreadkeeper([join(copy, 'threadkeeper.config.json')], { cwd: project.path });
  const client = connect(run.connectString);
  try {
    for (const sensor of ['north', 'south']) {
      const path = `/stations/garden/${sensor}`;
      await eventually(async () => (await client.exists(path)) !== null);
      assert.match(String((await client.getData(path)).data), /^\{"celsius":[\d.]+,"isHot":true\}$/);
    }
    // Of the alarms, the handler of the second pipeline tells.
    await eventually(() => run.stdout.includes('"above":5'));
  } finally {
    await client.close();
    assert.is(await run.signal('SIGTERM'), 0);
  }
});

t.run();
