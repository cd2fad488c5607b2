/**
 * The template package, examples/threadkeeper-plugin-template, as a user has it after copying: in a separate project
 * that depends on Threadkeeper. Its own test passes, and `threadkeeper start` finds the plugin by its package name.
 */

import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { connect } from '../../runtime/client/index.ts';
import { readVersion } from '../../runtime/kit/package-version.ts';
import { eventually } from '../support/eventually.ts';
import { newUserEnvironment } from '../support/packages.ts';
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

t('it asks for ^0.3.0 as its engine and as its peer, and npm installs it beside this version', async () => {
  assert.match(readFileSync(join(copy, 'index.js'), 'utf8'), "engine: '^0.3.0'");
  assert.is(JSON.parse(readFileSync(join(copy, 'package.json'), 'utf8')).peerDependencies.threadkeeper, '^0.3.0');
  // npm judges a peer by its name and version. Our dependencies would need a registry.
  const cwd = join(project.path, 'installed');
  mkdirSync(join(cwd, 'peer'), { recursive: true });
  writeFileSync(join(cwd, 'peer/package.json'), JSON.stringify({ name: 'threadkeeper', version: readVersion() }));
  writeFileSync(join(cwd, 'package.json'), '{ "private": true }');
  const args = ['install', '--offline', '--no-audit', '--install-links', '--strict-peer-deps', './peer', copy];
  const { stdout } = await promisify(execFile)('npm', args, { cwd, env: newUserEnvironment() });
  assert.match(stdout, 'added 2 packages');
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
