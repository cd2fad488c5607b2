/**
 * Several `threadkeeper start` with the same file over one ensemble: a schedule fires once although processes are killed, and each of them
 * knows and steers the others.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ELECTIONS_PATH } from '../../runtime/app/services/processes/generator-elections.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import type { ObservableClient } from '../../runtime/client/index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('faults/processes');
const directory = makeTemporaryDirectory('processes');
const file = join(directory.path, 'threadkeeper.json');
let ensemble: TestEnsemble;
let client: ObservableClient;
const running = new Map<string, ThreadkeeperProcess>();

t.before(async () => {
  ensemble = await startTestEnsemble({ replicas: 1 });
  client = ensemble.client();
});
t.after.each(async () => {
  await Promise.all([...running.values()].map((one) => one.kill9()));
  running.clear();
});
t.after(async () => {
  await ensemble.close();
  directory.remove();
});

/** The file that all processes start with; each test has its own path of the ensemble. */
function configure(path: string, pipelines: readonly unknown[]): void {
  writeFileSync(
    file,
    JSON.stringify({ ensemble: { connect: `${ensemble.connectString}/${path}` }, propagator: 'memory', pipelines }),
  );
}

async function begin(name: string): Promise<ThreadkeeperProcess> {
  const started = await startThreadkeeper([file], { cwd: directory.path, env: { THREADKEEPER_NAME: name } });
  running.set(name, started);
  return started;
}

async function ask(name: string, ...words: readonly string[]): Promise<string> {
  const typed = [...words, '--pid', String(running.get(name)?.pid)];
  const { stdout, stderr, exitCode } = await typeCommand(typed, { cwd: directory.path });
  assert.is(exitCode, 0, stderr);
  return stdout;
}

async function json(path: string): Promise<Readonly<Record<string, unknown>>> {
  return JSON.parse((await client.getData(path)).data?.toString() ?? '{}');
}

const SECOND_MS = 1000;
const everySecond = { use: 'cron', options: { schedule: '* * * * * *' } };
const counting = { use: 'znode-aggregate', options: { root: '/fired', groups: { 'by-time': { by: 'time' } } } };

/** Which process runs the generator; its checkpoint and its last event are in znodes, and the next one is almost a second away. */
async function untilFired(path: string): Promise<string> {
  const checkpoint = `/${path}/threadkeeper/pipelines/clock/checkpoint`;
  const last = await json(checkpoint).catch(() => ({ lastMs: 0 }));
  return await eventually(async () => {
    const { lastMs } = await json(checkpoint);
    const time = new Date(Number(lastMs)).toISOString();
    if (lastMs === last.lastMs || (await client.exists(`/${path}/fired/by-time/${time}`)) === null) return '';
    const [contender = ''] = (await client.getChildren(`/${path}${ELECTIONS_PATH}/clock`)).children;
    return String((await client.getData(`/${path}${ELECTIONS_PATH}/clock/${contender}`)).data);
  });
}

t('a schedule that two processes share fires once each time, although the one that runs it is killed', async () => {
  configure('clock', [{ name: 'clock', topic: 'ticks', generator: everySecond, handler: counting }]);
  await Promise.all([begin('one'), begin('two')]);
  for (let kills = 0; kills < 2; kills += 1) {
    const owner = await untilFired('clock');
    await running.get(owner)?.kill9();
    running.delete(owner);
    const next = await untilFired('clock');
    assert.not.equal(next, owner);
    await begin(owner);
  }
  await untilFired('clock');
  const { children } = await client.getChildren('/clock/fired/by-time');
  const fired = children.toSorted().map((time) => Date.parse(time));
  const [first = 0] = fired;
  assert.ok(fired.length >= 5, `${fired.length} seconds: each wait saw another one`);
  assert.equal(
    fired,
    fired.map((_, index) => first + index * SECOND_MS),
  );
  for (const time of children) assert.is((await json(`/clock/fired/by-time/${time}`)).count, 1, time);
});

t('one process shows all, pauses all, and what it applies all run', async () => {
  const clock = { name: 'clock', topic: 'ticks', generator: everySecond, handler: counting };
  configure('steered', [clock]);
  await Promise.all([begin('one'), begin('two'), begin('three')]);
  await eventually(async () => /clock +ticks +running +running in (one|two|three) /.test(await ask('one', 'status')));
  const shown = await ask('two', 'status');
  for (const [name, { pid }] of running) {
    assert.match(shown, new RegExp(`^${name} +\\d+\\.\\d+\\.\\d+\\.\\d+ +\\d+\\.\\d+\\.\\d+ +${pid} +\\S+Z +1$`, 'm'));
  }
  await ask('three', 'events', 'pause', 'clock');
  await eventually(async () => / ticks +paused /.test(await ask('one', 'status')));
  await ask('one', 'events', 'resume', 'clock');
  configure('steered', [clock, { name: 'second', topic: 'others', generator: everySecond }]);
  await ask('two', 'config', 'apply');
  await eventually(async () => {
    const status = JSON.parse(await ask('one', 'status', '--json'));
    return status.processes.every(
      ({ report }: { report: { config: { number: number }; pipelines: unknown[] } }) =>
        report.config.number === 2 && report.pipelines.length === 2,
    );
  });
  const two = running.get('two');
  assert.ok(two);
  process.kill(two.pid, 'SIGSTOP');
  assert.match(await ask('one', 'status'), /^two .* does not answer$/m);
  await two.kill9();
  await eventually(async () => !/^two /m.test(await ask('one', 'status')));
});

t.run();
