/** `threadkeeper events state`, `timers` and `cancel` beside a running process. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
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

t('a pipeline without state is refused with the reason', async () => {
  const { exitCode, stderr } = await events('state', 'plain');
  assert.is.not(exitCode, 0);
  assert.match(stderr, /pipeline plain has no state/);
});

t.run();
