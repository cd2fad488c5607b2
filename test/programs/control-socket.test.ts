/** A command reaches the process that it means, or none. Every test has its own temp folder, so it sees only its own processes. */

import { chmodSync, mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('programs/control socket');

const SMALL = { replicas: 1, inMemory: true };
const usualTemp = process.env.TMPDIR;
let temp: TemporaryDirectory;
const running: ThreadkeeperProcess[] = [];

t.before.each(() => {
  temp = makeTemporaryDirectory('c');
  process.env.TMPDIR = temp.path;
});

t.after.each(async () => {
  if (usualTemp === undefined) delete process.env.TMPDIR;
  else process.env.TMPDIR = usualTemp;
  await Promise.all(running.splice(0).map((one) => one.kill9()));
  temp.remove();
});

function project(name: string, config: object): string {
  const cwd = join(temp.path, name);
  mkdirSync(cwd, { recursive: true });
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(config));
  return cwd;
}

async function startIn(cwd: string): Promise<ThreadkeeperProcess> {
  const started = await startThreadkeeper([], { cwd });
  running.push(started);
  return started;
}

function socketDirectory(): string {
  return join(temp.path, `threadkeeper-${process.getuid?.()}`);
}

t('a runtime that a program started answers commands until it is closed', async () => {
  const runtime = await start({ config: { ensemble: { ...SMALL, clientPort: 0 } } });
  const status = (...args: string[]) => runThreadkeeper(['status', ...args], { cwd: temp.path });
  try {
    assert.is((await status('--client-port', String(runtime.clientPorts[0]))).exitCode, 0);
    assert.match((await status()).stderr, `--pid ${process.pid} (client port ${runtime.clientPorts[0]})`);
    assert.is((await status('--pid', String(process.pid))).exitCode, 0);
  } finally {
    await runtime.close();
  }
  assert.equal(readdirSync(socketDirectory()), []);
});

t('a command that finds no process lists each other one once, and those with a port first', async () => {
  const portless = () => start({ config: { ensemble: { ...SMALL, clientPort: null } } });
  const runtimes = [
    await portless(),
    await portless(),
    await start({ config: { ensemble: { ...SMALL, clientPort: 0 } } }),
  ];
  try {
    const { stderr } = await runThreadkeeper(['status', '--client-port', '1'], { cwd: temp.path });
    const { pid } = process;
    assert.match(stderr, `runs: --pid ${pid} (client port ${runtimes[2]?.clientPorts[0]}), --pid ${pid}\n`);
  } finally {
    for (const runtime of runtimes) await runtime.close();
  }
});

t('a runtime without a client port opens none, also after a crash, and commands find it from its folder', async () => {
  const cwd = project('a', { ensemble: { replicas: 1, clientPort: null } });
  const runtime = await start({ cwd });
  try {
    assert.is((await runThreadkeeper(['debug', 'kill', '1'], { cwd })).exitCode, 0);
    await eventually(() => runtime.state.leader !== null);
    await runtime.client().create('/a');
    assert.equal([runtime.clientPorts, runtime.connectString, runtime.state.replicas[0]?.clientPort], [[], '', null]);
    const other = await runThreadkeeper(['status'], { cwd: project('b', { ensemble: { clientPort: null } }) });
    assert.match(other.stderr, 'no threadkeeper running with the data directory');
  } finally {
    await runtime.close();
  }
});

t('of two processes with the same port, a command reaches the configured one, or none', async () => {
  const first = await startIn(project('a', { ensemble: { ...SMALL, clientPort: 0 } }));
  const [clientPort] = first.clientPorts;
  // This shell cannot complete the file, which must not change the process that is asked.
  const a = project('a', { ensemble: { ...SMALL, clientPort }, pipelines: 'wrong' });
  const ensemble = { ...SMALL, clientPort, host: '127.0.0.2' };
  const b = project('b', { ensemble, pipelines: [{ name: 'only-in-b', topic: 't' }] });
  const second = await startIn(b);
  const status = (cwd: string, ...args: string[]) => runThreadkeeper(['status', '--json', ...args], { cwd });

  assert.equal(JSON.parse((await status(a)).stdout).pipelines.pipelines, []);
  assert.match((await status(b)).stdout, 'only-in-b');
  const unclear = await status(a, '--client-port', String(clientPort));
  assert.is(unclear.exitCode, 2);
  for (const { pid } of [first, second]) assert.match(unclear.stderr, `--pid ${pid}`);

  await second.kill9();
  assert.match((await status(b)).stderr, 'no threadkeeper running');
});

t('the socket of another network is neither asked nor removed, and that of a killed process goes', async () => {
  const cwd = project('a', { ensemble: { ...SMALL, clientPort: 0 } });
  const other = await startIn(cwd);
  const [name = ''] = readdirSync(socketDirectory());
  const foreign = name.replace(/^\w+/, 'other');
  renameSync(join(socketDirectory(), name), join(socketDirectory(), foreign));
  const asked = await runThreadkeeper(['status', '--client-port', String(other.clientPorts[0])], { cwd });
  assert.match(asked.stderr, 'no threadkeeper running');

  await other.kill9();
  await (await startIn(cwd)).kill9();
  const last = await startIn(cwd);
  const left = readdirSync(socketDirectory()).filter((one) => !one.includes(`-${last.pid}-`));
  assert.equal(left, [foreign]);
});

t('a socket directory that others can open is not used', async () => {
  mkdirSync(socketDirectory());
  chmodSync(socketDirectory(), 0o777);
  const lines: string[] = [];
  const config = { ensemble: { ...SMALL, clientPort: 0 } };
  const runtime = await start({ config, log: (_, line) => lines.push(line) });
  await runtime.close();
  assert.match(lines.join('\n'), 'must be a directory that only you can open');
});

t.run();
