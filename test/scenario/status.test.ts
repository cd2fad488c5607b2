/** A running process can be asked for its status and be hurt on purpose, from another process of the same user. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readVersion } from '../../runtime/kit/package-version.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const status = suite('status');

/** Not the repository, whose configuration opens more ports. */
const home = makeTemporaryDirectory('status');
let running: ThreadkeeperProcess;

status.before(async () => {
  running = await startThreadkeeper(['--in-memory', '--client-port', '0', '--no-pipelines'], { cwd: home.path });
});

status.after(async () => {
  await running.kill9();
  home.remove();
});

interface Status {
  readonly replicas: readonly {
    readonly id: number;
    readonly role: { readonly state: string; readonly active: boolean };
  }[];
}

function firstPort(): string {
  return String(running.clientPorts[0]);
}

async function readStatus(): Promise<Status> {
  const { exitCode, stdout } = await typeCommand(['status', '--json', '--client-port', firstPort()]);
  assert.is(exitCode, 0);
  return JSON.parse(stdout) as Status;
}

function leaderOf({ replicas }: Status): number | undefined {
  return replicas.find(({ role }) => role.state === 'leading' && role.active)?.id;
}

status('names every replica with its role, as a table and as JSON', async () => {
  const { stdout } = await runThreadkeeper(['status', '--client-port', firstPort()]);
  const [verdict, , head, ...rows] = stdout.trim().split('\n');
  assert.is(verdict, 'healthy');
  assert.match(head ?? '', /^replica +role +port +zxid +lag +znodes/);
  assert.is(rows.length, 3);
  assert.equal(
    [head, rows[0]].map((line) => line?.trim().split(' ').at(-1)),
    ['version', readVersion()],
  );
  assert.is((await readStatus()).replicas.length, 3);
});

status('debug kill leader ends the leader, another one leads, and the killed replica comes back', async () => {
  const before = leaderOf(await readStatus());
  const killed = await runThreadkeeper(['debug', 'kill', 'leader', '--client-port', firstPort()]);
  assert.is(killed.stdout.trim(), `killed replica ${before}`);
  await eventually(async () => {
    const now = await readStatus();
    const leader = leaderOf(now);
    const isWhole = now.replicas.length === 3 && now.replicas.every(({ role }) => role.active);
    return isWhole && leader !== undefined && leader !== before;
  });
});

status('a replica that there is not is refused by name', async () => {
  const { exitCode, stderr } = await typeCommand(['debug', 'kill', '9', '--client-port', firstPort()]);
  assert.is(exitCode, 1);
  assert.match(stderr, /there is no replica 9/);
});

status('without a running process it says which port it looked for, and ends with 3', async () => {
  const { exitCode, stderr } = await typeCommand(['status', '--client-port', '1']);
  assert.is(exitCode, 3);
  assert.match(stderr, /you have no threadkeeper running with client port 1/);
});

status('without an address, commands ask the process that the configuration of their directory names', async () => {
  const directory = makeTemporaryDirectory('configured-port');
  const { path: cwd } = directory;
  try {
    writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify({ ensemble: { clientPort: Number(firstPort()) } }));
    assert.is((await typeCommand(['status'], { cwd })).exitCode, 0);
    assert.is((await typeCommand(['events', 'topics'], { cwd })).exitCode, 0);
    assert.match((await runThreadkeeper(['cli', 'ls', '/'], { cwd })).stdout, 'zookeeper');
  } finally {
    directory.remove();
  }
});

status.run();
