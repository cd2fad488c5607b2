/** Commands with which you repair an app that has jobs. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineHandler, fields } from '../../core/hooks/index.ts';
import { defineJob, defineWorkflow, runsOf } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/cli repairs');
const directory = makeTemporaryDirectory('cli-repairs');
const echo = defineJob({ name: 'echo', run: ({ data }) => data });
const trip = defineWorkflow({ name: 'trip', version: 1, input: fields({}), run: async () => 'over' });
const carts = defineHandler({
  name: 'carts',
  state: true,
  entries: true,
  labels: true,
  create: () => ({ handle: () => ({}) }),
});
let clientPort = 0;
let app: Runtime;

const type = (line: string, ...words: string[]) =>
  typeCommand([...line.split(' '), ...words, '--client-port', `${clientPort}`]);

async function output(line: string, ...words: string[]): Promise<string> {
  const { stdout, stderr, exitCode } = await type(line, ...words);
  assert.is(exitCode, 0, stderr);
  return stdout;
}

t.before(async () => {
  [clientPort = 0] = await findFreePorts(1);
  const ensemble = { clientPort, replicas: 1, inMemory: true };
  const pipelines = [
    { name: 'echo', topic: 'echo', handler: echo },
    { name: 'trip', topic: 'trip', handler: trip },
    { name: 'carts', topic: 'items', handler: carts },
  ];
  app = await start({ config: { ensemble, propagator: 'log', pipelines }, log() {} });
});

t.after(async () => {
  await app.close();
  directory.remove();
});

t('set-state sets entries and labels, and delete-state deletes them', async () => {
  await output('events set-state carts --key ada 1 --entries {"tea":2} --labels {"tier":"gold"}');
  assert.match(await output('events export-state carts --where tier=gold'), '"tea":2');
  assert.is(await output('events export-state carts --where tier=tin'), '');
  assert.match((await type('events set-state carts --key ada --tasks {')).stderr, '--tasks is not valid JSON');
  assert.match((await type('events set-state carts --key ada')).stderr, 'give a STATE');
  await output('events delete-state carts --key ada');
  assert.is(await output('events export-state carts --prefix ada'), '');
});

t('erase --file erases only the keys in the file, and none in a dry run', async () => {
  const file = join(directory.path, 'keys.txt');
  const keysLeft = async () => (await output('events state carts --prefix eu/')).match(/eu\/\d/g);
  for (const key of ['eu/1', 'eu/2', 'eu/3']) await output(`events set-state carts --key ${key} 1`);
  assert.match((await type('events erase --yes --file', file)).stderr, 'keys.txt');
  writeFileSync(file, '\ufeffeu/1\r\n\r\neu/3\r\n');
  assert.match(await output('events erase --yes --dry-run --file', file), /^keys: 2\n.*nothing was erased/s);
  assert.equal(await keysLeft(), ['eu/1', 'eu/2', 'eu/3']);
  await output('events erase --yes --file', file);
  assert.equal(await keysLeft(), ['eu/2']);
});

t('runs start replaces an ended run only with --replace', async () => {
  const jobs = runsOf(app, echo);
  await output('events runs start echo --key a --data 1');
  assert.is(await jobs.result('a'), 1);
  assert.match((await type('events runs start echo --key a --data 2')).stderr, 'add --replace');
  await output('events runs start echo --key a --data 3 --replace');
  assert.is(await jobs.result('a'), 3);
});

t('jobs and workflows still run after a rollback of the configuration', async () => {
  await app.liveConfig.rollback(1);
  await output('events runs start echo --key b --data 1');
  await output('events runs start trip --key b --data {}');
  assert.equal([await runsOf(app, echo).result('b'), await runsOf(app, trip).result('b')], [1, 'over']);
});

t.run();
