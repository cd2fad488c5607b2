/** An orderly end: SIGTERM and SIGINT drain, sync and end with 0, and the next start finds everything that was acknowledged. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { connect } from '../../runtime/client/index.ts';
import { askAdmin } from '../support/ask-admin.ts';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { RecordedWriter } from '../support/recorded-writer.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { assertSameTrees } from '../support/tree-text.ts';

const t = suite('faults/shutdown');
let directory: TemporaryDirectory;
let running: ThreadkeeperProcess | null = null;

t.before.each(() => {
  directory = makeTemporaryDirectory('shutdown');
});
t.after.each(async () => {
  await running?.kill9();
  running = null;
  directory.remove();
});

async function start(args: readonly string[], replicas = 1): Promise<ThreadkeeperProcess> {
  const env = { THREADKEEPER_CLIENT_PORT: '0', THREADKEEPER_REPLICAS: String(replicas) };
  running = await startThreadkeeper(args, { cwd: directory.path, env });
  return running;
}

/** What a shell or npm has left behind. */
function endGroup(pid: number | undefined): void {
  try {
    if (pid !== undefined) process.kill(-pid, 'SIGKILL');
  } catch {
    // Nobody is left.
  }
}

t(
  'SIGTERM and SIGINT under load end with 0, and the next start finds every acknowledged write on every replica',
  async () => {
    let run = await start(['--no-pipelines'], 3);
    for (const signal of ['SIGTERM', 'SIGINT'] as const) {
      const client = connect(run.connectString);
      const member = await client.create(`/member-${signal}`, 'me', { mode: 'ephemeral' });
      const writer = new RecordedWriter({ client, root: `/writer-${signal}` });
      await writer.start();
      await eventually(() => writer.acknowledged > 50);
      assert.is(await run.signal(signal), 0, run.stderr);
      assert.match(run.stderr, `[runtime] ${signal}, draining`);
      const session = client.detach();
      await writer.stop();
      assert.ok(session);

      run = await start(['--no-pipelines'], 3);
      assert.not.match(run.stderr, /unfinished write/, 'an orderly end tears no log');
      const again = connect(run.connectString, { session });
      await writer.check(again);
      assert.equal((await again.exists(member))?.ephemeralOwner, session.id, 'the session has not lived on');
      await again.close();
      await assertSameTrees(run.clientPorts.map((port) => `127.0.0.1:${port}`));
    }
  },
);

t('a SIGINT that npm sends once more, behind the terminal, does not break the drain off', async () => {
  const first = await start([]);
  void first.signal('SIGINT');
  await eventually(() => /SIGINT, draining/.test(first.stderr));
  assert.is(await first.signal('SIGINT'), 0, first.stderr);
});

t('SIGTERM to `npm start` reaches the ensemble, which drains; npm ends with 0 behind it', async () => {
  const args = ['start', '--ignore-scripts', '--', '--client-port', '0', '--in-memory', '--no-pipelines'];
  const cwd = fileURLToPath(new URL('../../..', import.meta.url));
  const npm = spawn('npm', args, { cwd, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [npm.stdout, npm.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
    });
  }
  const ended = once(npm, 'exit');
  try {
    await eventually(() => output.includes('ready ports='));
    npm.kill('SIGTERM');
    assert.equal(await ended, [0, null], output);
    await eventually(() => output.includes('[runtime] SIGTERM, draining'));
  } finally {
    endGroup(npm.pid);
  }
});

t('SIGTERM drains the topics in memory: what was generated is handled, and shows after the next start', async () => {
  const total = 300;
  const config = {
    // A durable topic keeps its backlog for the next start.
    propagator: 'memory',
    pipelines: [
      {
        name: 'burst',
        topic: 'burst',
        generator: { use: testPlugin('burst-generator'), options: { count: total, keys: 7 } },
        handler: { use: testPlugin('slow-handler'), options: { delayMs: 20 }, batchMax: 10 },
      },
    ],
  };
  writeFileSync(join(directory.path, '.threadkeeperrc.json'), JSON.stringify(config));
  const first = await start([]);
  // The generator is far ahead of the handler: its events are in the pipeline when the signal comes.
  const [port = 0] = first.clientPorts;
  await eventually(async () => JSON.stringify(await askAdmin(port, 'status')).includes(`"generated":${total}`));
  assert.is(await first.signal('SIGTERM'), 0, first.stderr);

  const second = await start(['--no-pipelines']);
  const reader = connect(second.connectString);
  const { data } = await reader.getData('/slow/burst');
  assert.equal(JSON.parse(Buffer.from(data ?? []).toString()), { count: total });
  await reader.close();
});

t('a signal before it is ready is obeyed as soon as it is', async () => {
  const early = await start(['--no-pipelines', '--in-memory']);
  // Twice, as an impatient supervisor does.
  const ended = early.signal('SIGTERM');
  void early.signal('SIGTERM');
  assert.is(await ended, 0, early.stderr);
});

t.run();
