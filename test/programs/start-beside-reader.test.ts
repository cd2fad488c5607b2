/** `threadkeeper start` beside a program with `pipelines: false` that follows its table. Either may restart at any time. */

import { join } from 'node:path';
import { useOfDirectories } from '../../runtime/app/data/directory/data-directories.ts';
import { loadForStart } from '../../runtime/app/start/start-runtime.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { definitionText, makeProject, type Project } from '../support/threaded-project.ts';
import { runThreadkeeper, startThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('programs/start beside a reader', { timeoutMs: 180_000 });
const children: ThreadkeeperProcess[] = [];
let project: Project;

t.before.each(async () => {
  project = makeProject();
  const ensemble = { replicas: 1, clientPort: await findFreePortRun(1), host: '127.0.0.1', dataDir: 'data' };
  const pipelines = [{ name: 'ticker', topic: 'ticks', generator: './ticks.mjs' }, './totals.mjs'];
  project.write({
    '.threadkeeperrc.json': JSON.stringify({ ensemble, propagator: 'log', pipelines }),
    'totals.mjs': definitionText('totals', `from('ticks').scan((count) => count + 1, 0).keep()`),
    'ticks.mjs': `import { defineGenerator } from 'threadkeeper/plugin';
export default defineGenerator({ name: 'ticks', async *generate(_, { clock, signal }) {
  for (;;) yield (await clock.wait(100, signal), { type: 'tick', partitionkey: 'ada' });
} });`,
    'reader.mjs': `import { defineApp } from 'threadkeeper';
defineApp({ pipelines: false }).stateOf$('totals', 'ada').subscribe((count) => console.log('count', count));`,
  });
});

t.after.each(async () => {
  await Promise.all(children.splice(0).map((child) => child.kill9()));
  project.remove();
});

async function startServer(...args: string[]): Promise<ThreadkeeperProcess> {
  const server = await startThreadkeeper(args, { cwd: project.path });
  children.push(server);
  return server;
}

function startReader(): ThreadkeeperProcess {
  const reader = new ThreadkeeperProcess([], { cwd: project.path, main: join(project.path, 'reader.mjs') });
  children.push(reader);
  return reader;
}

async function untilOwner({ pid }: ThreadkeeperProcess): Promise<void> {
  const { loaded } = await loadForStart({ cwd: project.path, env: {} });
  await eventually(() => useOfDirectories(loaded.config.ensemble)?.pid === pid);
}

/** A few values may have been on their way from the last server. */
async function untilFollowing(reader: ThreadkeeperProcess): Promise<void> {
  const highest = () =>
    Math.max(0, ...Array.from(reader.stdout.matchAll(/count (\d+)/g), ([, count]) => Number(count)));
  const before = highest();
  await eventually(() => highest() > before + 3, { withinMs: 60_000 });
}

t('the reader follows its table through restarts of either side, in either order', async () => {
  let reader = startReader();
  await untilOwner(reader);
  let server = await startServer();
  await untilFollowing(reader);
  for (const [signal, waits] of [
    ['SIGTERM', true],
    ['SIGTERM', false],
    ['SIGKILL', false],
  ] as const) {
    await server.signal(signal);
    if (waits) await untilOwner(reader);
    server = await startServer();
    await untilFollowing(reader);
  }
  await reader.signal('SIGTERM');
  reader = startReader();
  await untilFollowing(reader);

  await Promise.all([server.signal('SIGTERM'), reader.signal('SIGKILL')]);
  reader = startReader();
  server = await startServer();
  await untilFollowing(reader);
  assert.is(await server.signal('SIGTERM'), 0);
});

t('with topics in memory, it warns of the events that a program has stored while it was away', async () => {
  const ensemble = { replicas: 1, clientPort: await findFreePortRun(1) };
  project.write({
    '.threadkeeperrc.json': JSON.stringify({
      ensemble,
      strict: false,
      propagator: 'memory',
      pipelines: ['./totals.mjs'],
    }),
    'writer.mjs': `import { defineApp } from 'threadkeeper';
const app = defineApp({ pipelines: false, config: { ensemble: { dataDir: 'data' }, topics: { ticks: {} } } });
await app.publish('ticks', { type: 'tick', partitionkey: 'ada' });
await app.stop();`,
  });
  const warning = /topic ticks is in memory, and no pipeline reads .* Set its propagator to log/;
  const first = await startServer();
  await first.signal('SIGTERM');
  assert.not.match(first.stderr, warning);
  const writer = new ThreadkeeperProcess([], { cwd: project.path, main: join(project.path, 'writer.mjs') });
  children.push(writer);
  assert.is(await writer.ended, 0, writer.stderr);
  const second = await startServer();
  await eventually(() => warning.test(second.stderr));
  await second.signal('SIGTERM');

  project.write({
    '.threadkeeperrc.json': JSON.stringify({ ensemble, propagator: 'log', pipelines: ['./totals.mjs'] }),
  });
  await startServer();
  const reader = startReader();
  await eventually(() => reader.stdout.includes('count 1'));
});

t('any other owner makes it fail, and so does a reader if it has no pipelines to offer', async () => {
  const assertRefused = async (...args: string[]): Promise<void> => {
    const { exitCode, stderr } = await runThreadkeeper(['start', ...args], { cwd: project.path });
    assert.equal([exitCode, stderr.includes('stop that process')], [2, true], stderr);
  };
  const reader = startReader();
  await untilOwner(reader);
  await assertRefused('--no-pipelines');
  const server = await startServer();
  await assertRefused();
  await untilFollowing(reader);
  await Promise.all([server.signal('SIGTERM'), reader.signal('SIGKILL')]);
  await startServer('--no-pipelines');
  await assertRefused();
});

t.run();
