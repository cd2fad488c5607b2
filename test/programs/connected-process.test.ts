/** `threadkeeper start` with `connect`, and the commands that ask such a process: it has no port to be named by. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/connected process');

const ended: (() => Promise<unknown>)[] = [];
t.after.each(async () => {
  for (const end of ended.splice(0).reverse()) await end();
});

function startIn(cwd: string): ThreadkeeperProcess {
  const run = new ThreadkeeperProcess(['start'], { cwd });
  ended.push(() => run.signal('SIGTERM'));
  return run;
}

t('commands find the process by the configuration of the directory, and one of several by its id', async () => {
  const elsewhere = await startTestEnsemble({ replicas: 1 });
  ended.push(() => elsewhere.close());
  const directory = makeTemporaryDirectory('connected-process');
  ended.push(async () => directory.remove());
  const connect = `${elsewhere.connectString}/shop`;
  writeFileSync(join(directory.path, '.threadkeeperrc.json'), JSON.stringify({ ensemble: { connect } }));
  const ask = (...args: readonly string[]) => typeCommand(args, { cwd: directory.path });
  assert.match((await ask('status')).stderr, 'no threadkeeper running');

  const first = startIn(directory.path);
  await eventually(() => first.stdout.includes(` connected=${connect}`));
  assert.match((await ask('status')).stdout, `connected to ${elsewhere.connectString} of ${connect}`);
  const listed = await runThreadkeeper(['cli', 'ls', '/'], { cwd: directory.path });
  assert.match(listed.stdout, 'threadkeeper');

  const second = startIn(directory.path);
  await eventually(() => second.stdout.includes(' connected='));
  const { exitCode, stderr } = await ask('status');
  assert.is(exitCode, 2);
  for (const { pid } of [first, second]) {
    assert.match(stderr, String(pid));
    assert.is((await ask('status', '--pid', String(pid))).exitCode, 0);
  }
});

t.run();
