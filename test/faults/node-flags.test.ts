/** Flags and preloads of Node.js that reach into our threads. */

import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'threadkeeper/client';
import { eventually } from '../support/eventually.ts';
import { THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { type CommandOptions, startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('faults/node-flags');
const directory = makeTemporaryDirectory('node-flags');
let runs = 0;
let running: ThreadkeeperProcess | undefined;

/** Starts on a new data directory, and waits until a pool thread has handled an event. */
async function start(options: CommandOptions): Promise<ThreadkeeperProcess> {
  const cwd = join(directory.path, String(runs++));
  const pipeline = {
    name: 'ticks',
    topic: 'ticks',
    generator: { use: 'interval', options: { everyMs: 20 } },
    propagator: { use: 'log' },
    handler: { use: 'log', threads: 1, memoryMiB: 64 },
  };
  mkdirSync(cwd);
  const config = { ensemble: { replicas: 1, clientPort: 0, dataDir: 'data' }, pipelines: [pipeline] };
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(config));
  const started = await startThreadkeeper([], { ...options, cwd });
  running = started;
  await eventually(() => started.stdout.includes('"type":"tick"'));
  return started;
}

// `--watch` passes SIGTERM on to the program, and SIGKILL would leave that running.
t.after.each(async () => void (await running?.signal('SIGTERM')));
t.after(() => directory.remove());

t('node --watch starts on a new data directory without a warning', async () => {
  const { stderr } = await start({ nodeArgs: ['--watch'] });
  assert.not.match(stderr, /lost|is down|memoryMiB/);
});

t('messages from others change nothing, in either direction, even if they look like ours', async () => {
  const preload = join(directory.path, 'chatter.cjs');
  writeFileSync(
    preload,
    `const { parentPort } = require('node:worker_threads');
    const foreign = [{ 'watch:import': ['file:///a.js'] }, null, 'text', { type: 'failed' }, { type: 'exit' }, { ticket: 1 }];
    const chatter = (port) => {
      const send = () => foreign.forEach((message) => port.postMessage(message));
      send();
      setInterval(send, 5).unref();
    };
    if (parentPort) chatter(parentPort);
    // Piscina's own listener reads what pool threads get from their parent.
    process.on('worker', (worker) => worker.resourceLimits.maxOldGenerationSizeMb === 64 || chatter(worker));`,
  );
  const started = await start({ env: { NODE_OPTIONS: `--require ${JSON.stringify(preload)}` } });
  const client = await connect(started.connectString);
  try {
    await client.create('/price', '1');
    const { stat } = await client.getData('/price');
    await client.setData('/price', '2');
    assert.is(String((await client.at(stat.mzxid).getData('/price')).data), '1');
  } finally {
    await client.close();
  }
  assert.not.match(started.stderr, /lost|is down|failed/);
});

t('a program that node reads with --input-type=module can read past values', () => {
  const config = { ensemble: { replicas: 1, clientPort: 0, dataDir: join(directory.path, 'typed') } };
  const program = `import { start } from 'threadkeeper';
    import { connect } from 'threadkeeper/client';
    const runtime = await start({ config: ${JSON.stringify(config)}, log() {} });
    const client = await connect(runtime.connectString);
    await client.create('/price', '1');
    const { stat } = await client.getData('/price');
    await client.setData('/price', '2');
    console.log(String((await client.at(stat.mzxid).getData('/price')).data));
    await client.close();
    await runtime.close();`;
  const options = { cwd: THIS_CHECKOUT, encoding: 'utf8', timeout: 60_000 } as const;
  assert.is(execFileSync(process.execPath, ['--input-type=module', '-e', program], options), '1\n');
});

for (const options of [
  { nodeArgs: ['--max_old_space_size=512'] },
  { env: { NODE_OPTIONS: '--max-old-space-size=512' } },
]) {
  t(`the log says that memoryMiB cannot hold under ${JSON.stringify(options)}`, async () => {
    const started = await start(options);
    await eventually(() => /memoryMiB \(64\) cannot limit the heap .*--max.old.space.size=512/.test(started.stderr));
  });
}

t.run();
