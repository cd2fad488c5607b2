/** Adding partitions to a deployed topic: the checks before a deploy, `events grow`, and the start after it. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/cli grow');
const directory = makeTemporaryDirectory('cli-grow');
const cwd = directory.path;
const type = (...args: string[]) => typeCommand(args, { cwd });
let running: ThreadkeeperProcess | null = null;

/** An event without a key fails in a handler with state. */
async function addDeadLetter(total: number): Promise<void> {
  assert.is((await type('events', 'produce', 'visits', '{}')).exitCode, 0);
  await eventually(async () =>
    JSON.stringify(await type('events', 'dlq', 'list', 'counts')).includes(`${total} of ${total}`),
  );
}

async function checkLintRefuses(): Promise<void> {
  const { stdout, exitCode } = await type('config', 'lint', 'grown.json');
  assert.match(stdout, 'threadkeeper events grow visits --partitions 4');
  assert.is(exitCode, 2);
}

t.before(async () => {
  const [clientPort] = await findFreePorts(1);
  for (const [name, partitions] of Object.entries({ '.threadkeeperrc.json': 2, 'grown.json': 4 })) {
    const config = {
      ensemble: { replicas: 1, clientPort, dataDir: './data' },
      propagator: 'log',
      topics: { visits: { partitions } },
      pipelines: [{ name: 'counts', topic: 'visits', handler: testPlugin('counting-handler') }],
    };
    writeFileSync(join(cwd, name), JSON.stringify(config));
  }
  running = await startThreadkeeper([], { cwd });
  await addDeadLetter(1);
});
t.after(async () => {
  await running?.kill9();
  directory.remove();
});

t('lint refuses more partitions than a topic has, with or without a running process', async () => {
  await checkLintRefuses();
  await running?.kill9();
  await checkLintRefuses();
  running = await startThreadkeeper([], { cwd });
});

t('events grow refuses an unknown topic and fewer partitions', async () => {
  assert.match((await type('events', 'grow', 'none', '--partitions', '4')).stderr, 'there is no topic none');
  assert.match((await type('events', 'grow', 'visits', '--partitions', '1')).stderr, 'can only grow');
});

t('after events grow, lint accepts the old and the new number', async () => {
  assert.match((await type('events', 'grow', 'visits', '--partitions', '4')).stdout, 'visits has 4 partitions');
  assert.is((await type('config', 'lint')).exitCode, 0);
  assert.is((await type('config', 'lint', 'grown.json')).exitCode, 0);
});

t('a pipeline with dead letters from before the growth starts with the new number, and stores more', async () => {
  await running?.kill9();
  running = await startThreadkeeper(['grown.json'], { cwd });
  await addDeadLetter(2);
});

t.run();
