/** An app as a process of its own: importing it, signals, and commands in its folder. */

import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('programs/app-process');
const directory = makeTemporaryDirectory('app-process');
/** Commands then see only this file's processes. */
const env = { TMPDIR: directory.path };
let runs = 0;
let cwd: string;
let running: ThreadkeeperProcess | undefined;

const PRELUDE = `import { defineApp } from '${import.meta.resolve('threadkeeper')}';
import { defineHandler } from '${import.meta.resolve('threadkeeper/plugin')}';
const job = { type: 'job', partitionkey: 'ada' };
const counter = (name, work = () => {}) =>
  defineHandler({ name, state: true, create: () => ({ handle: async (_, { state = 0 }) => (await work(), { state: state + 1 }) }) });
`;

/** Its handler gets the signal, and finishes only during the stop. */
const SIGNALLED = `setInterval(() => {}, 1000);
const app = defineApp({ handlers: [counter('jobs', async () => {
  process.kill(process.pid, 'SIGTERM');
  while ((await app.statusOf('jobs')).state !== 'draining');
})] });
console.log(await app.stateOf('jobs', 'ada'));
await app.request('jobs', job);
console.log('replied');`;

function run(code: string): ThreadkeeperProcess {
  writeFileSync(join(cwd, 'main.mjs'), PRELUDE + code);
  running = new ThreadkeeperProcess([], { cwd, env, main: 'main.mjs' });
  return running;
}

async function command(...args: string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await runThreadkeeper(args, { cwd, env });
  assert.is(exitCode, 0, stdout + stderr);
  return stdout;
}

t.before.each(() => {
  cwd = join(directory.path, String(runs++));
  mkdirSync(cwd);
});
t.after.each(() => running?.kill9());
t.after(() => directory.remove());

t('a process that only defines an app and its page ends by itself, and leaves no file', async () => {
  assert.is(
    await run("defineApp({ handlers: [counter('jobs')] }).page({ base: '/', authorize: () => false });").ended,
    0,
  );
  assert.equal(readdirSync(cwd), ['main.mjs']);
});

t('SIGTERM finishes the handler, and then ends the process unless it has a listener of its own', async () => {
  const alone = run(SIGNALLED);
  assert.equal([await alone.ended, alone.stdout], [null, 'undefined\nreplied\n']);
  const own = run(`process.once('SIGTERM', () => app.stop().then(() => setImmediate(process.exit, 7)));${SIGNALLED}`);
  assert.equal([await own.ended, own.stdout], [7, '1\nreplied\n']);
  const again = run(`process.once('SIGTERM', () => process.kill(process.pid, 'SIGTERM'));${SIGNALLED}`);
  assert.equal([await again.ended, again.stdout], [null, '2\nreplied\n']);
});

t('commands find the app from its folder, and a reload of the rc file keeps its handlers', async () => {
  const rc = (concurrency: number) => JSON.stringify({ pipelines: [{ name: 'jobs', handler: { concurrency } }] });
  writeFileSync(join(cwd, '.threadkeeperrc.json'), rc(2));
  const app = run(
    "await defineApp({ handlers: [counter('jobs')], flags: { dataDir: 'elsewhere' } }).request('jobs', job); console.log('up');",
  );
  await eventually(() => app.stdout === 'up\n');
  writeFileSync(join(cwd, '.threadkeeperrc.json'), rc(7));
  await command('config', 'apply');
  assert.is(JSON.parse(await command('status', '--json')).pipelines.pipelines[0].slots, 7);
});

t('a removed handler is refused until you run the command that the error names', async () => {
  writeFileSync(
    join(cwd, '.threadkeeperrc.json'),
    '{ "pipelines": [{ "name": "kept", "handler": { "concurrency": 2 } }] }',
  );
  const program = (names: readonly string[]) =>
    run(`const app = defineApp({ handlers: ${JSON.stringify(names)}.map((name) => counter(name)) });
      await app.request('${names[0]}', job); await app.stop();`);
  assert.is(await program(['old', 'kept']).ended, 0);
  assert.match(await command('config', 'lint'), 'ok: no problems');
  const refused = program(['kept']);
  assert.is(await refused.ended, 1);
  assert.match(refused.stderr, 'events forget old');
  await command('events', 'forget', 'old', '--yes');
  assert.is(await program(['kept']).ended, 0);
});

t.run();
