/** `threadkeeper events state`, `timers` and `cancel` beside a running process. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/cli state');

const directory = makeTemporaryDirectory('cli-state');
let running: ThreadkeeperProcess;

const events = (...words: string[]) => typeCommand(['events', ...words, '--client-port', `${running.clientPorts[0]}`]);

t.before(async () => {
  const file = join(directory.path, 'state.json');
  const handler = { use: testPlugin('counting-handler'), threads: 0 };
  const pipelines = [
    { name: 'visits', topic: 'in', propagator: { use: 'log' }, handler },
    { name: 'plain', topic: 'other' },
  ];
  writeFileSync(file, JSON.stringify({ ensemble: { inMemory: true, clientPort: 0, replicas: 1 }, pipelines }));
  running = await startThreadkeeper([file]);
  await events('produce', 'in', '--key', 'ada', '1', '2');
  await events('produce', 'in', '--key', 'bob', '3');
  await events('drain', 'visits');
});

t.after(async () => {
  await running.kill9();
  directory.remove();
});

t('state prints one key or all, and says when the limit hides some', async () => {
  const one = await events('state', 'visits', '--key', 'ada', '--json');
  assert.equal(JSON.parse(one.stdout), [{ key: 'ada', state: 2 }]);
  assert.match((await events('state', 'visits')).stdout, /^bob +1$/m);
  assert.match((await events('state', 'visits', '--limit', '1')).stderr, /there are more than 1/);
});

t('timers prints when each is due', async () => {
  assert.match((await events('timers', 'visits', '--key', 'bob')).stdout, /^2999-01-01T00:00:00.000Z +bob +idle +-$/m);
});

t('cancel drops the events of a key that a paused pipeline has not read, and keeps its timer', async () => {
  await events('pause', 'visits');
  await events('produce', 'in', '--key', 'bob', '4', '5');
  assert.match((await events('cancel', 'visits', '--key', 'bob')).stdout, /^cancelled \d running or waiting events/);
  await events('produce', 'in', '--key', 'bob', '6');
  await events('resume', 'visits');
  await events('drain', 'visits');
  assert.match((await events('state', 'visits')).stdout, /^bob +2$/m);
  assert.match((await events('timers', 'visits', '--key', 'bob')).stdout, /idle/);
  assert.match((await events('cancel', 'visits', '--key', '')).stderr, /needs its id/);
});

t('set-state, export-state, delete-state and import-state change keys, and state pages through them', async () => {
  await events(
    'set-state',
    'visits',
    '--key',
    'eu/a',
    '5',
    '--timers',
    '{"idle":{"at":"2998-01-01T00:00:00Z","data":1}}',
  );
  await events('set-state', 'visits', '--key', 'eu/b', '6');
  assert.match(
    (await events('set-state', 'visits', '--key', 'eu/b', '7', '--if-state', '1')).stderr,
    /differs from ifState/,
  );
  const { stdout: exported } = await events('export-state', 'visits', '--prefix', 'eu/');
  assert.match(exported, /^{"key":"eu\/a","state":5,"timers":\[{"name":"idle".*\n{"key":"eu\/b","state":6,.*\n$/);
  assert.match((await events('state', 'visits', '--prefix', 'eu/', '--limit', '1')).stderr, /--after "eu\/a"/);
  assert.equal(JSON.parse((await events('state', 'visits', '--after', 'eu/a', '--json')).stdout), [
    { key: 'eu/b', state: 6 },
  ]);
  for (const key of ['eu/a', 'eu/b']) await events('delete-state', 'visits', '--key', key);
  assert.is((await events('export-state', 'visits', '--prefix', 'eu/')).stdout, '');

  const many = Array.from({ length: 1200 }, (_, at) => `{"key":"many/${at}","state":${at}}\r\n`).join('');
  const args = ['events', 'import-state', 'visits', '--client-port', `${running.clientPorts[0]}`];
  const imported = await runThreadkeeper(args, { input: `\ufeff${exported}\n{"state":1}\n${many}` });
  assert.match(imported.stderr, /line 4: expected an object with a key/);
  assert.equal([imported.exitCode, imported.stdout], [1, 'imported 1202 keys into visits; 1 failed\n']);
  assert.is((await events('export-state', 'visits', '--prefix', 'eu/')).stdout, exported);
  assert.is((await events('export-state', 'visits', '--prefix', 'many/')).stdout.split('\n').length, 1201);
});

function piped(input: string, ...words: string[]) {
  return runThreadkeeper(['events', ...words, '--client-port', `${running.clientPorts[0]}`], { input });
}

t('an import keeps 64-bit digits, and names each bad line and unknown field', async () => {
  const id = '9007199254740993123';
  const lines = [
    `{"key":"id/a","state":${id},"owner":"x"}`,
    '{"key":"id/typo","state":1,"timer":{}}',
    `{"key":"id/${'k'.repeat(70_000)}","state":1}`,
    'x'.repeat(15 << 20),
    '{"key":"id/b","state":2,"owner":"y"}',
  ];
  const { stdout, stderr } = await piped(lines.join('\n'), 'import-state', 'visits');
  assert.is(stdout, 'imported 2 keys into visits; 3 failed\n');
  assert.match(stderr, /^line 1: .*owner.*\nline 2: .*mean timers\?\nline 3: .*too long.*\nline 4: .*longer.*\n$/);
  await events('set-state', 'visits', '--key', 'id/b', id);
  assert.equal(JSON.parse((await events('state', 'visits', '--prefix', 'id/', '--json')).stdout), [
    { key: 'id/a', state: id },
    { key: 'id/b', state: id },
  ]);
});

t('erase --prefix previews and erases a tenant, and refuses an empty prefix or one beside keys', async () => {
  for (const key of ['acme/1', 'acme2/1']) await events('set-state', 'visits', '--key', key, '1');
  assert.match((await piped('', 'erase', '--prefix', '', '--yes')).stderr, 'would erase every key');
  assert.match((await piped('', 'erase', '--prefix', 'acme', '/', '--yes')).stderr, 'either keys or one --prefix');
  assert.match(
    (await piped('no\n', 'erase', '--prefix', 'acme/')).stdout,
    /^keys: 1, such as "acme\/1"\n.*nothing was erased/s,
  );
  await events('erase', '--prefix', 'acme/', '--yes');
  assert.equal(JSON.parse((await events('erase', '--prefix', 'acme', '--yes', '--json')).stdout).found, {
    count: 1,
    examples: ['acme2/1'],
  });
});

t('erase reads keys from stdin, and names those without records', async () => {
  await events('set-state', 'visits', '--key', 'gone', '1');
  assert.match((await piped('gone\r\ny\r\n', 'erase')).stdout, /topics: "y"\n.*nothing was erased: add --yes/s);
  assert.equal(JSON.parse((await piped('gone\r\ny\r\n', 'erase', '--yes', '--json')).stdout).notFound, ['y']);
  assert.is((await events('export-state', 'visits', '--prefix', 'gone')).stdout, '');
});

t('a pipeline without state is refused with the reason', async () => {
  const { exitCode, stderr } = await events('state', 'plain');
  assert.is.not(exitCode, 0);
  assert.match(stderr, /pipeline plain has no state/);
});

t.run();
