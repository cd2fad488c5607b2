/** `threadkeeper events move` where it cannot begin: what is missing is named, and nothing is changed. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { KAFKA_CLIENT } from '../support/packages.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/cli events move');

/** To the process, Kafka's client is not installed, as for those who never asked for it. */
const WITHOUT_CLIENT = `
import { register } from 'node:module';
const hook = \`export async function resolve(specifier, context, next) {
  if (!specifier.startsWith('@platformatic/')) return next(specifier, context);
  throw Object.assign(new Error('Cannot find package ' + specifier), { code: 'ERR_MODULE_NOT_FOUND' });
}\`;
register('data:text/javascript,' + encodeURIComponent(hook));
`;
const directory = makeTemporaryDirectory('cli-events-move');
let running: ThreadkeeperProcess;

t.before(async () => {
  const file = join(directory.path, 'rc.json');
  const pipelines = [{ name: 'orders', topic: 'orders', propagator: { use: 'log' } }];
  writeFileSync(file, JSON.stringify({ ensemble: { inMemory: true, clientPort: 0, replicas: 1 }, pipelines }));
  const nodeArgs = ['--import', `data:text/javascript,${encodeURIComponent(WITHOUT_CLIENT)}`];
  running = await startThreadkeeper([file], { nodeArgs });
});
t.after(async () => {
  await running.signal('SIGTERM');
  directory.remove();
});

async function move(...words: readonly string[]) {
  const port = String(running.clientPorts[0]);
  const { exitCode, stderr } = await typeCommand(['events', 'move', ...words, '--client-port', port]);
  return [exitCode, stderr.split('\n')[0]];
}

t('without the package that speaks to Kafka, its name and the command that installs it', async () => {
  const missing = `threadkeeper: the package @platformatic/kafka is missing: npm install ${KAFKA_CLIENT}`;
  assert.equal(await move('orders', '--to', 'kafka://127.0.0.1:1'), [1, missing]);
  assert.equal(await move('orders', '--from', 'kafka://127.0.0.1:1'), [1, missing]);
});

t('without a topic, an address, or with two of them', async () => {
  assert.match(String((await move('nowhere', '--to', 'kafka://127.0.0.1:1'))[1]), /there is no topic nowhere/);
  assert.equal(await move('orders'), [2, 'threadkeeper: expected --to or --from with the address of Kafka']);
  for (const words of [[], ['orders', '--all']])
    assert.equal(await move(...words, '--to', 'kafka://a:1'), [2, 'threadkeeper: expected either --all or a topic']);
  assert.match(String((await move('--all', '--to', 'kafka://a:1/other'))[1]), /topics keep their names/);
  const [exitCode, text] = await move('orders', '--to', 'kafka://a:1', '--from', 'kafka://a:1');
  assert.is(exitCode, 2);
  assert.match(String(text), /cannot be used with option/);
  assert.is((await move('orders', '--to', 'localhost:9092'))[0], 2);
});

t.run();
