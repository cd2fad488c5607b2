import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { loadUsable } from '../../../../../runtime/app/config/load.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const t = suite('config/build-output');
const project = makeTemporaryDirectory('build-output');
t.after(() => project.remove());

async function warningsIn(folder: string, ensemble: object = {}, env = {}): Promise<string> {
  return (await loadUsable({ inline: { ensemble }, env, cwd: join(project.path, folder) })).warnings.join('\n');
}

t('a relative directory in the output of a build is refused, with a path to use', async () => {
  const hasFix = (error: unknown) =>
    String(error).includes(`THREADKEEPER_DATA_DIR to an absolute path, such as ${join(project.path, 'data')}`);
  await assert.rejects(warningsIn('.next/standalone'), hasFix);
  await assert.rejects(warningsIn('', { dataDir: '.output/data' }), hasFix);
  await assert.rejects(warningsIn('.svelte-kit', {}, { THREADKEEPER_DATA_DIR: 'data' }), hasFix);
  await assert.rejects(warningsIn('', { dataLogDir: '.next/logs' }), /dataLogDir/);
});

t('a start with a directory outside it, or without one, is accepted', async () => {
  assert.is(await warningsIn('.next/standalone', { dataDir: '../../data' }), '');
  assert.is(await warningsIn('.next/standalone', {}, { THREADKEEPER_DATA_DIR: join(project.path, 'data') }), '');
  assert.is(await warningsIn('.next/standalone', { inMemory: true }), '');
});

t('existing data and an absolute path get a warning', async () => {
  mkdirSync(join(project.path, '.nuxt/data/version-2'), { recursive: true });
  assert.match(await warningsIn('.nuxt'), /the next build deletes .*move the data/);
  assert.match(await warningsIn('', { dataDir: join(project.path, '.next/data') }), /the next build deletes/);
});

t('dist counts only in a package with a build script', async () => {
  assert.is(await warningsIn('dist'), '');
  writeFileSync(join(project.path, 'package.json'), '{ "scripts": { "build": "nest build" } }');
  await assert.rejects(warningsIn('dist'), /the next build deletes/);
});

t.run();
