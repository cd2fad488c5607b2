/** `config lint` and `events forget` around a deploy that removes a pipeline: with the process running, and with only its data. */

import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/cli forget');
const directory = makeTemporaryDirectory('cli-forget');
const cwd = directory.path;
const LEFT = /pipeline carts is missing, and leaves 1 key with state behind/;
const type = (...args: string[]) => typeCommand(args, { cwd });
let running: ThreadkeeperProcess | null = null;

function digestOfData(): string {
  const hash = createHash('sha256');
  for (const file of readdirSync(join(cwd, 'data'), { recursive: true, withFileTypes: true }))
    if (file.isFile()) hash.update(file.name).update(readFileSync(join(file.parentPath, file.name)));
  return hash.digest('hex');
}

t.before(async () => {
  const [clientPort] = await findFreePorts(1);
  const ensemble = { replicas: 1, clientPort, dataDir: './data', storeDir: './keys' };
  const base = { strict: true, ensemble, propagator: 'log', topics: { ledger: {} } };
  const carts = { name: 'carts', topic: 'items', handler: { use: testPlugin('life-ledger'), options: { life: 0 } } };
  const files = {
    'old.json': { ...base, pipelines: [carts] },
    'renamed.json': { ...base, pipelines: [{ ...carts, name: 'baskets', formerly: 'carts' }] },
    'loose.json': { ...base, strict: false },
    'other.json': { ...base, ensemble: { ...ensemble, dataDir: './other' } },
    '.threadkeeperrc.json': base,
  };
  for (const [name, content] of Object.entries(files)) writeFileSync(join(cwd, name), JSON.stringify(content));
  running = await startThreadkeeper(['old.json'], { cwd });
  await eventually(async () => (await type('events', 'produce', 'items', '--key', 'ada', '{"id":1}')).exitCode === 0);
  await eventually(async () => (await type('events', 'state', 'carts')).stdout.includes('ada'));
});
t.after(async () => {
  await running?.kill9();
  directory.remove();
});

async function checkLint(): Promise<void> {
  const strict = await type('config', 'lint');
  assert.match(strict.stdout, LEFT);
  assert.is(strict.exitCode, 2);
  const loose = await type('config', 'lint', 'loose.json');
  assert.match(loose.stdout, LEFT);
  assert.is(loose.exitCode, 0);
  for (const file of ['old.json', 'renamed.json', 'other.json']) {
    const { exitCode, stdout } = await type('config', 'lint', file);
    assert.not.match(stdout, /missing|not compared/);
    assert.is(exitCode, 0);
  }
}

t('lint compares with the running process, which refuses to forget what it runs', async () => {
  await checkLint();
  assert.match((await type('config', 'plan', 'renamed.json')).stdout, 'rename pipeline  carts to baskets');
  assert.match((await type('events', 'forget', 'carts', '--yes')).stderr, 'pipeline carts is in use');
  assert.match((await type('events', 'forget', 'carts', '--config', 'other.json')).stderr, 'has the data directory');
});

t('lint compares with the data directory of a killed process, and changes no file', async () => {
  await running?.kill9();
  const before = digestOfData();
  await checkLint();
  assert.is(digestOfData(), before);
});

t('the start is refused until forget has deleted the pipeline, which needs a confirmation and no process', async () => {
  const refused = await runThreadkeeper(['start'], { cwd });
  assert.match(refused.stderr, LEFT);
  assert.is(refused.exitCode, 2);
  const declined = await runThreadkeeper(['events', 'forget', 'carts'], { cwd, input: 'no\n' });
  assert.match(declined.stdout, /on log: its offsets in topic items, 1 key with state\n.*\nnothing was deleted/);
  assert.is(declined.exitCode, 1);
  assert.match((await type('config', 'lint')).stdout, LEFT);
  assert.equal(readdirSync(join(cwd, 'keys')), ['carts']);
  // After a kill, the write-ahead log can have a newer copy of every page.
  rmSync(join(cwd, 'keys/carts/store.sqlite-wal'), { force: true });
  writeFileSync(join(cwd, 'keys/carts/store.sqlite'), 'damaged'.repeat(1000));
  assert.match((await type('verify', 'data', '--store-dir', 'keys')).stdout, 'this store of keys is damaged');
  assert.is((await runThreadkeeper(['events', 'forget', 'carts'], { cwd, input: 'yes\n' })).exitCode, 0);
  assert.equal(readdirSync(join(cwd, 'keys')), []);
  assert.match((await type('events', 'forget', 'carts', '--yes')).stderr, 'no pipeline carts has run here');
  running = await startThreadkeeper([], { cwd });
  const { stdout } = await eventually(async () => {
    const listed = await type('events', 'topics');
    assert.match(listed.stdout, 'ledger');
    return listed;
  });
  assert.match(stdout, 'items');
  assert.not.match(stdout, 'carts.state');
});

t.run();
