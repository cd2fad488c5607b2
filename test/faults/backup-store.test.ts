/** Whole processes with a mock bucket: a stop during an outage, a provider of credentials, versioning and a proxy. */

import { rmSync, writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { start } from 'threadkeeper';
import { JoinFolder } from '../../runtime/app/data/directory/join-folder.ts';
import { refuseIfInUse } from '../../runtime/kit/files/directory-lock.ts';
import { eventually } from '../support/eventually.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { failure, MOCK_ENV, MockBucket } from '../support/mock-bucket.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('faults/backup store');

let store: MockBucket;
let directory: TemporaryDirectory;
let cwd: string;
let logged: string[];

t.before.each(async () => {
  [store, directory, logged] = [await MockBucket.start(), makeTemporaryDirectory('store'), []];
  cwd = directory.path;
});
t.after.each(async () => {
  await store.close();
  directory.remove();
});

function configOf(more: object = {}) {
  const backup = { to: 's3://bucket/shop', endpoint: store.endpoint, everyMs: 3_600_000, leaseMs: 1000, ...more };
  return { ensemble: { clientPort: 0, replicas: 1, backup } };
}
const options = () => ({ config: configOf(), cwd, env: MOCK_ENV, log: (_: string, text: string) => logged.push(text) });
const firstMoment = () => eventually(() => store.objects.get('shop/head')?.body.includes('moments/'));

t('a stop sends its last moment after more failures than one request is retried for', async () => {
  const first = await start(options());
  await firstMoment();
  await first.client().create('/last', '');
  let failures = 4;
  store.intercept = ({ key }, serve) =>
    key.includes('moments/') && failures-- > 0 ? failure(503, 'SlowDown') : serve();
  assert.is(await first.stop(), true);
  rmSync(join(cwd, 'data'), { recursive: true });
  const second = await start(options());
  assert.ok(
    await second
      .client()
      .exists('/last')
      .finally(() => second.stop()),
  );
});

t('credentials stay out of the status and the log, also if the store repeats them', async () => {
  const env = { ...MOCK_ENV, AWS_SESSION_TOKEN: 'mock-token' };
  const runtime = await start({ ...options(), config: configOf({ everyMs: 100 }), env });
  try {
    await firstMoment();
    const body = `<Error><Code>Denied</Code><Message>not ${Object.values(env).join(' ')}</Message></Error>`;
    store.intercept = () => ({ status: 403, body });
    await runtime.client().create('/more', '');
    let status = '';
    await eventually(async () => {
      status = JSON.stringify(await runtime.status());
      return status.includes('Denied') && logged.join().includes('Denied');
    });
    for (const secret of Object.values(env)) assert.not.match(status + logged.join(), secret);
  } finally {
    store.intercept = (_, serve) => serve();
    await runtime.stop();
  }
});

t('a guest that is stopped in the middle of its takeover sends the last moment', async () => {
  const config = { ...configOf(), propagator: 'log', topics: { orders: { partitions: 1 } } };
  const [owner, guest] = [await joinRuntime({ ...options(), config }), await joinRuntime({ ...options(), config })];
  await firstMoment();
  await owner.publish('orders', { type: 'the-last-order' });
  assert.equal([await owner.stop(), await guest.stop()], [true, true], logged.join('\n'));
  assert.ok([...store.objects.values()].some(({ body }) => body.includes('the-last-order')));
});

t('a stop resolves with false if the guest to which it has left the backup does not take over', async () => {
  const owner = await joinRuntime(options());
  const ticket = await new JoinFolder(join(cwd, 'data')).takeTicket();
  const stopping = owner.stop();
  await eventually(() => {
    refuseIfInUse(join(cwd, 'data'), Date.now());
    return true;
  }).finally(() => ticket.close());
  assert.is(await stopping, false);
  assert.match(logged.join('\n'), 'no guest has taken over');
});

t(
  'the commands use the function for credentials, warn of versioning, and exit with 1 without the last moment',
  async () => {
    const provider = "async () => ({ accessKeyId: 'role-id', secretAccessKey: 'role-secret', refresh() {} })";
    const config = JSON.stringify({ ...configOf({ credentials: 'PROVIDER' }), znodes: { '/a': '' } });
    writeFileSync(join(cwd, 'threadkeeper.config.mjs'), `export default ${config.replace('"PROVIDER"', provider)}`);
    store.isVersioned = true;
    store.intercept = ({ headers }, serve) =>
      headers.authorization?.includes('role-id') ? serve() : failure(403, 'Denied');
    const running = await startThreadkeeper([], { cwd });
    try {
      await firstMoment();
      await eventually(() => /has versioning.*NoncurrentVersionExpiration/.test(running.stderr));
      const restored = await runThreadkeeper(['restore', 'copy'], { cwd });
      assert.is(restored.exitCode, 0, restored.stderr);
      store.intercept = () => failure(503, 'SlowDown');
      writeFileSync(
        join(cwd, 'threadkeeper.config.mjs'),
        `export default ${config.replace('"PROVIDER"', provider).replace('/a', '/b')}`,
      );
      const applied = await runThreadkeeper(['config', 'apply', '--pid', String(running.pid)], { cwd });
      assert.is(applied.exitCode, 0, applied.stderr);
      assert.not.match(applied.stdout + applied.stderr, 'credentials');
    } finally {
      await running.signal('SIGTERM');
    }
    assert.is(await running.ended, 1, running.stderr);
    assert.match(running.stderr, /the backup lacks what came after .*503 SlowDown/);
  },
);

t('with --use-env-proxy, the moments go through the proxy', async () => {
  // The store acts as the proxy, and the endpoint itself must get nothing.
  const direct = await MockBucket.start();
  store.server.on('connect', (_, socket: Socket) => {
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    store.server.emit('connection', socket);
  });
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(configOf({ endpoint: direct.endpoint })));
  const env = { ...MOCK_ENV, HTTP_PROXY: store.endpoint, http_proxy: store.endpoint, NO_PROXY: '', no_proxy: '' };
  const running = await startThreadkeeper([], { cwd, env, nodeArgs: ['--use-env-proxy'] });
  await firstMoment().finally(() => running.signal('SIGTERM').then(() => direct.close()));
  assert.is(direct.objects.size, 0);
});

t.run();
