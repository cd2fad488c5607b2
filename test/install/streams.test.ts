// timeout: 600s
/** Definitions in a project that has installed the package: their types on the oldest TypeScript, and `threadkeeper start`. */

import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { makeShop } from '../support/installed-shop.ts';
import { assertStreamErrors, STREAM_PROGRAMS } from '../support/stream-types.ts';
import { assert, suite } from '../support/suite.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('install/streams', { timeoutMs: 300_000 });

const { project, add, install, remove } = makeShop('jobs');
t.before(install);
t.after(remove);

t('each step infers its values on TypeScript 5.4, and each mistake gets one error', async () => {
  await add('oldest-typescript@npm:typescript@5.4.5');
  const files = Object.entries(STREAM_PROGRAMS).map(([name, source]) => {
    writeFileSync(join(project, `${name}.mts`), source);
    return `${name}.mts`;
  });
  const flags = '--strict --noEmit --skipLibCheck --module nodenext --target es2022 --pretty false'.split(' ');
  const args = ['node_modules/oldest-typescript/bin/tsc', ...flags, ...files];
  assertStreamErrors(spawnSync(process.execPath, args, { cwd: project, encoding: 'utf8' }).stdout);
});

t('definitions run from the rc file, as TypeScript and as plain JavaScript', async () => {
  const files = {
    'typed.ts': `import { definePipeline } from 'threadkeeper/streams';
      export default definePipeline('typed', (from) =>
        from('ticks').keyBy((): string => 'all').scan((count: number) => count + 1, 0).keep().to('counts'));`,
    'plain.js': `import { definePipeline } from 'threadkeeper/streams';
      export default definePipeline('plain', (from) => from('counts').map((count) => \`tick number \${count}\`).to('lines'));`,
    '.threadkeeperrc.json': JSON.stringify({
      ensemble: { replicas: 1, clientPort: null },
      propagator: 'log',
      pipelines: [
        { name: 'clock', topic: 'ticks', generator: { use: 'interval', options: { everyMs: 100 } } },
        './typed.ts',
        './plain.js',
        { name: 'print', topic: 'lines', handler: 'log' },
      ],
    }),
  };
  await runUntil(files, (output) => output.includes('tick number 3'));
});

t('a definition in TypeScript runs on two threads from the rc file alone', async () => {
  const files = {
    'where.ts': `import { threadId } from 'node:worker_threads';
      import { definePipeline } from 'threadkeeper/streams';
      export default definePipeline('where', (from) =>
        from('spread').scan((count: number) => count + 1, 0).map((): string => \`on thread \${threadId}.\`).to('lines'));`,
    'keys.js': `import { definePipeline } from 'threadkeeper/streams';
      export default definePipeline('keys', (from) => from('ticks').keyBy((_, { event }) => event.id).to('spread'));`,
    '.threadkeeperrc.json': JSON.stringify({
      ensemble: { replicas: 1, clientPort: null, dataDir: 'threads-data' },
      propagator: 'log',
      topics: { spread: { partitions: 2 } },
      pipelines: [
        { name: 'clock', topic: 'ticks', generator: { use: 'interval', options: { everyMs: 100 } } },
        './keys.js',
        './where.ts',
        { name: 'where', threads: 2 },
        { name: 'print', topic: 'lines', handler: 'log' },
      ],
    }),
  };
  await runUntil(files, (output) => new Set(output.match(/on thread [1-9]\d*\./g)).size === 2);
});

async function runUntil(files: Record<string, string>, isDone: (output: string) => boolean): Promise<void> {
  for (const [name, content] of Object.entries(files)) writeFileSync(join(project, name), content);
  const main = join(project, 'node_modules/threadkeeper/dist/runtime/app/cli/main.js');
  const running = await startThreadkeeper([], { cwd: project, main });
  try {
    await eventually(() => isDone(running.stdout + running.stderr));
    assert.is(await running.signal('SIGTERM'), 0, running.stderr);
  } finally {
    await running.kill9();
  }
}

t.run();
