/** A process whose file descriptors run out at the moment it is ready, as when all its clients reconnect at once. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { processUnder } from '../kills/hardships.ts';
import { askAdmin } from '../support/ask-admin.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('faults/no descriptors');
const directory = makeTemporaryDirectory('no-descriptors');
let running: ThreadkeeperProcess | null = null;

t.after.each(async () => {
  await running?.kill9();
});
t.after(() => directory.remove());

const AT_READY = `data:text/javascript,${encodeURIComponent(`
  const { log } = console;
  console.log = (line) => {
    log(line);
    if (String(line).startsWith('ready ')) process.emit('SIGUSR2');
  };`)}`;

t('commands work once descriptors are free again, and a signal stops the process cleanly', async () => {
  const file = join(directory.path, 'threadkeeper.json');
  const pipelines = [{ name: 'orders', topic: 'orders', handler: { use: 'file', options: { file: 'orders.ndjson' } } }];
  writeFileSync(file, JSON.stringify({ ensemble: { clientPort: 0, inMemory: true, replicas: 1 }, pipelines }));
  const { nodeArgs = [], ...limited } = processUnder({ clockJumps: false, fewDescriptors: true });
  const options = { ...limited, nodeArgs: [...nodeArgs, '--import', AT_READY], cwd: directory.path };
  running = await startThreadkeeper([file], options);
  const [port = 0] = running.clientPorts;
  await eventually(async () => (await askAdmin(port, 'status')) !== null);
  assert.is(await running.signal('SIGTERM'), 0, running.stderr);
});

t.run();
