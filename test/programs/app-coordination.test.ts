/** Coordination in an app that is a process of its own: the command line, signals, threads, and what is loaded. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('programs/app-coordination');
const directory = makeTemporaryDirectory('app-coordination');
/** Commands then see only this file's processes. */
const env = { TMPDIR: directory.path };
let runs = 0;
let cwd: string;
let running: ThreadkeeperProcess | undefined;

const PRELUDE = `import { defineApp } from '${import.meta.resolve('threadkeeper')}';
import { defineHandler, defineZnode, fields, number } from '${import.meta.resolve('threadkeeper/plugin')}';
const sale = defineZnode('/sale', fields({ percent: number() }), { default: { percent: 0 } });
`;

function run(code: string, more: Readonly<Record<string, string>> = {}): ThreadkeeperProcess {
  writeFileSync(join(cwd, 'main.mjs'), PRELUDE + code);
  running = new ThreadkeeperProcess([], { cwd, env: { ...env, ...more }, main: 'main.mjs' });
  return running;
}

t.before.each(() => {
  cwd = join(directory.path, String(runs++));
  mkdirSync(cwd);
});
t.after.each(() => running?.kill9());
t.after(() => directory.remove());

t(
  'cli reaches an app without a port, status shows its typo, and a stopped app is not looked for on port 2181',
  async () => {
    const command = (...args: string[]) => runThreadkeeper(args, { cwd, env });
    const app = run('defineApp().watch(sale).subscribe(({ percent }) => console.log(percent));');
    await eventually(() => app.stdout === '0\n');
    assert.is((await command('cli', '-waitforconnection', 'create', '/sale', '{"percent":20,}')).exitCode, 0);
    await eventually(() => app.stderr.includes('znode /sale has an invalid value'));
    assert.match((await command('status')).stdout, /^znode \/sale has an invalid value.*it is not JSON/m);
    await command('cli', '-waitforconnection', 'set', '/sale', '{"percent":20}');
    await eventually(() => app.stdout === '0\n20\n');
    await app.kill9();
    const { exitCode, stderr } = await command('cli', 'get', '/sale');
    assert.equal(
      [exitCode, /you have no threadkeeper running with the data directory/.test(stderr)],
      [3, true],
      stderr,
    );
  },
);

t('an app loads no code of coordination until it uses it, and no lock for a value', async () => {
  const app = run(`import { Session } from 'node:inspector';
    const session = new Session();
    const urls = [];
    session.connect();
    session.on('Debugger.scriptParsed', ({ params }) => urls.push(params.url));
    session.post('Debugger.enable');
    const loaded = () => urls.flatMap((url) => /dist.(?:core|runtime).*(?:coordination|recipes)\\/(.*)\\.js/.exec(url)?.[1] ?? []);
    const app = defineApp({ handlers: [defineHandler({ name: 'a', create: () => ({ handle() {} }) })] });
    await app.request('a', { type: 'a' });
    await app.status();
    console.log(loaded().join());
    await app.get(sale);
    console.log(loaded().includes('coordinator'), loaded().includes('place-in-line'));
    await app.stop();`);
  assert.is(await app.ended, 0, app.stderr);
  assert.is(app.stdout, 'coordinated-operations\ntrue false\n');
});

t('a host that handles SIGTERM stops leading at once, keeps its lock, and ends by itself', async () => {
  const app = run(`const app = defineApp();
    process.on('SIGTERM', () => {});
    app.watch(sale).subscribe();
    await app.lock('/lock', async ({ signal }) => {
      await app.leader('/leader').forEach((isLeader) => {
        console.log(isLeader);
        if (isLeader) process.kill(process.pid, 'SIGTERM');
      });
      console.log('aborted', signal.aborted);
    });`);
  assert.is(await app.ended, 0, app.stderr);
  assert.is(app.stdout, 'false\ntrue\nfalse\naborted false\n');
});

t('a remote app whose host handles SIGTERM stops leading and consuming at once', async () => {
  const ui = { port: await findFreePortRun(1), password: 'secret' };
  const app = run(`const ui = ${JSON.stringify(ui)};
    const config = { ensemble: { ui }, topics: { orders: { propagator: 'log' } } };
    const worker = defineApp({ config, signals: false });
    await worker.start();
    const app = defineApp({ remote: { url: 'http://127.0.0.1:' + ui.port, password: ui.password } });
    process.on('SIGTERM', () => {});
    await app.publish('orders', { type: 'order' });
    let consuming;
    await new Promise((work) => (consuming = app.consume('orders', { group: 'g' }, work).forEach(() => {})));
    await app.leader('/leader').forEach((isLeader) => isLeader && process.kill(process.pid, 'SIGTERM'));
    await consuming;
    console.log(await app.lock('/lock', () => 'still served'));
    await app.stop();
    await worker.stop();`);
  await eventually(() => app.stdout === 'still served\n');
  assert.is(await app.ended, 0, app.stderr);
});

t('a handler on a thread can import its app, and take a lock there', async () => {
  const app = `export const app = defineApp({ handlers: [new URL('./locker.mjs', import.meta.url)] });`;
  writeFileSync(join(cwd, 'app.mjs'), PRELUDE + app);
  writeFileSync(
    join(cwd, 'locker.mjs'),
    `${PRELUDE}import { app } from './app.mjs';
    const handle = async () => ({ reply: await app.lock('/lock', () => app.set(sale, { percent: 5 })) });
    export default defineHandler({ name: 'locker', create: () => ({ handle }) });`,
  );
  const main = run(`import { app } from './app.mjs';
    console.log(await app.request('locker', { type: 'a' }), await app.lock('/lock', () => app.get(sale)));
    await app.stop();`);
  assert.is(await main.ended, 0, main.stderr);
  assert.is(main.stdout, '{ percent: 5 } { percent: 5 }\n');
});

for (const call of ['watch(sale)', "leader('/leader')", "members('/group', { as: 1 })"])
  t(`${call} at the top of a module neither fails a framework's build nor keeps it from ending`, async () => {
    const build = run(`defineApp().${call}.subscribe();`, { NEXT_PHASE: 'phase-production-build' });
    assert.is(await build.ended, 0, build.stderr);
    assert.match(build.stderr, 'the app does not run during a build');
  });

t('a second process says that an older one runs its job, but only if their code differs', async () => {
  const write = (file: string, code: string): void => writeFileSync(join(cwd, file), code);
  const program = (
    result: string,
  ): string => `import { defineJob } from '${import.meta.resolve('threadkeeper/workflow')}';
    import { text } from './text.mjs';
    const app = defineApp({ handlers: [defineJob({ name: 'mail', run: () => ${result} })] });
    await app.start();`;
  const logOfSecond = async (result: string): Promise<string> => {
    write('second.mjs', `${PRELUDE}${program(result)} await app.stop();`);
    return (await runThreadkeeper([], { cwd, env, main: 'second.mjs' })).stderr;
  };
  write('text.mjs', "export const text = 'hello';");
  const first = run(`${program('text')} console.log('runs');`);
  await eventually(() => first.stdout.includes('runs'));
  assert.is(await logOfSecond('text'), '');
  assert.match(await logOfSecond('text + text'), `an older process (pid ${first.pid}) runs mail with different code`);
  write('text.mjs', "export const text = 'goodbye';");
  assert.match(await logOfSecond('text'), /runs mail with its code from before \S+text\.mjs changed/);
});

t.run();
