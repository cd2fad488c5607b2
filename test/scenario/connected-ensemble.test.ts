/** A runtime without replicas: everything that they would keep is in an ensemble elsewhere, reached over TCP, which may be away. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineGenerator } from 'threadkeeper/plugin';
import { ConfigError, type Configuration, type Runtime, start } from '../../runtime/app/index.ts';
import { startTestEnsemble, type TestEnsemble, VirtualClock } from '../../runtime/app/testing.ts';
import { parseSessionId } from '../../runtime/client/index.ts';
import { fourLetterWord } from '../support/apache-zookeeper.ts';
import { makeAuthority } from '../support/certificates.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { startTcpProxy } from '../support/tcp-proxy.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/connected ensemble');

let elsewhere: TestEnsemble;
t.before(async () => {
  elsewhere = await startTestEnsemble({ replicas: 1, fourLetterWords: ['*'] });
});
t.after(() => elsewhere.close());

const ended: (() => Promise<unknown>)[] = [];
t.after.each(async () => {
  for (const end of ended.splice(0).reverse()) await end();
});

const lines: string[] = [];

async function begin(config: Configuration): Promise<Runtime> {
  lines.length = 0;
  const runtime = await start({
    config: { propagator: 'memory', ...config },
    log: (level, text) => void lines.push(`${level} ${text}`),
  });
  ended.push(() => runtime.close());
  return runtime;
}

const seen = new Set<number>();

/** Adds up numbers in a znode: each event must count once. */
function summing(count: number): Configuration['pipelines'] {
  const generator = { use: testPlugin('counting-generator'), options: { count, keys: 7 } };
  seen.clear();
  const add = ({ data }: { readonly data?: unknown }) => {
    seen.add(Number(data));
    const fields = { count: { by: 'sum', value: 1 }, sum: { by: 'sum', value: Number(data) } } as const;
    return { znodes: [{ type: 'combine', path: '/total', fields }] } as const;
  };
  return [{ name: 'summing', topic: 'numbers', generator, handler: { use: add } }];
}

async function read(path: string): Promise<string | undefined> {
  const client = elsewhere.client();
  try {
    await client.sync('/');
    return (await client.exists(path)) === null ? undefined : (await client.getData(path)).data?.toString();
  } finally {
    await client.close();
  }
}

/** More than there is time for. */
const MANY = 100_000_000;
const sumOf = (count: number): string => JSON.stringify({ count, sum: (count * (count - 1)) / 2 });

/**
 * Stops the generator; then all that it has made must have counted, without a gap. A generator that was stopped in an outage may have
 * gone back to its checkpoint.
 */
async function assertEachCounted(runtime: Runtime, path: string): Promise<void> {
  assert.ok(await runtime.pipelines.drain('summing', { withinMs: 60_000 }));
  const { generated = 0 } = runtime.pipelines.status().pipelines[0] ?? {};
  assert.is(JSON.parse((await read(path)) ?? '{}').count, generated);
  const last = [...seen].reduce((most, number) => Math.max(most, number), -1);
  assert.is(seen.size, last + 1);
}

t('znodes, checkpoints and the history of configurations are kept below the path of the connect string', async () => {
  const connect = `${elsewhere.connectString}/teams/one`;
  const runtime = await begin({ ensemble: { connect }, znodes: { '/greeting': 'hello' }, pipelines: summing(500) });
  await eventually(async () => (await read('/teams/one/total')) === sumOf(500));
  assert.is(await read('/teams/one/greeting'), 'hello');
  await eventually(async () => (await read('/teams/one/threadkeeper/pipelines/summing/checkpoint')) === '500');
  assert.equal(
    (await runtime.liveConfig.history()).map(({ number, comment }) => [number, comment]),
    [[1, 'start']],
  );
  const { replicas, connection } = await runtime.status();
  assert.equal([replicas, connection?.connectString, connection?.state], [[], connect, 'connected']);
  assert.is((await runtime.client().getData('/greeting')).data?.toString(), 'hello');
});

t('a start waits for an ensemble that is not there yet, and says so', async () => {
  const [port = 0] = await findFreePorts(1);
  const beginning = begin({ ensemble: { connect: `127.0.0.1:${port}` }, znodes: { '/late': 'but there' } });
  await eventually(() => lines.some((line) => line.includes(`waits for the ensemble at 127.0.0.1:${port}`)));
  const late = await startTestEnsemble({ replicas: 1, clientPort: port });
  ended.unshift(() => late.close());
  const runtime = await beginning;
  assert.is((await runtime.client().getData('/late')).data?.toString(), 'but there');
  assert.ok(lines.some((line) => /^info connected to 127\.0\.0\.1:\d+ after \d+ s/.test(line)));
});

t('while the ensemble is away, pipelines wait; then each event counts once', async () => {
  const [address = ''] = elsewhere.connectString.split(',');
  const proxy = await startTcpProxy(Number(address.split(':')[1]));
  ended.push(() => proxy.stop());
  const runtime = await begin({ ensemble: { connect: `127.0.0.1:${proxy.port}/away` }, pipelines: summing(MANY) });
  for (let outage = 1; outage <= 3; outage += 1) {
    const before = await read('/away/total');
    await eventually(async () => (await read('/away/total')) !== before);
    proxy.refuse();
    await eventually(async () => (await runtime.status()).connection?.server === null);
    proxy.restore();
  }
  await assertEachCounted(runtime, '/away/total');
});

t('sessions that expire are replaced, and pipelines go on', async () => {
  const port = Number(elsewhere.connectString.split(':')[1]);
  const runtime = await begin({ ensemble: { connect: `127.0.0.1:${port}/expired` }, pipelines: summing(MANY) });
  await eventually(async () => (await read('/expired/total')) !== undefined);
  const sessions = [...(await fourLetterWord(port, 'cons')).matchAll(/sid=(0x[0-9a-f]+)/g)];
  assert.ok(sessions.length > 1);
  for (const [, id = ''] of sessions) await elsewhere.expire(parseSessionId(id));
  const before = await read('/expired/total');
  await eventually(async () => (await read('/expired/total')) !== before);
  await assertEachCounted(runtime, '/expired/total');
  await eventually(async () => (await runtime.status()).connection?.state === 'connected');
});

t('a session that is given up in an outage ends when the ensemble is back, and its ephemerals with it', async () => {
  // By a clock that stands still, the server lets no session expire.
  const patient = await startTestEnsemble({ replicas: 1, tickTimeMs: 100, clock: new VirtualClock() });
  ended.push(() => patient.close());
  const proxy = await startTcpProxy(Number(patient.connectString.split(':')[1]));
  ended.push(() => proxy.stop());
  const client = (await begin({ ensemble: { connect: `127.0.0.1:${proxy.port}` } })).client();
  await client.create('/mine', null, { mode: 'ephemeral' });
  proxy.refuse();
  await eventually(() => client.state === 'lost');
  const witness = patient.client();
  assert.ok(await witness.exists('/mine'));
  proxy.restore();
  await eventually(async () => (await witness.exists('/mine')) === null);
});

t('it connects by TLS, as who the configuration says; a wrong password ends the start', async () => {
  const authority = makeAuthority();
  const server = authority.issue('server');
  const directory = makeTemporaryDirectory('connected-tls');
  const file = (name: string, text: string): string => {
    const path = join(directory.path, name);
    writeFileSync(path, text);
    return path;
  };
  const tlsCaFile = file('ca.crt', authority.cert);
  const secured = await startTestEnsemble({
    replicas: 1,
    secureClientPort: 0,
    tlsKeyFile: file('server.key', server.key),
    tlsCertFile: file('server.crt', server.cert),
    tlsClientAuth: 'none',
    saslUsers: { bob: 'secret: of bob' },
  });
  ended.push(() => secured.close().then(() => directory.remove()));
  const connect = secured.secureServers.join(',');
  const as = (sasl: string) => ({ connect, connectTls: true, tlsCaFile, connectAuth: { sasl, digest: 'ann:a' } });
  const runtime = await begin({ ensemble: as('bob:secret: of bob'), znodes: { '/a': 'x' } });
  const users = (await runtime.client().whoAmI()).map(({ scheme, user }) => `${scheme} ${user}`);
  assert.equal(users.filter((user) => !user.startsWith('ip')).sort(), ['digest ann', 'sasl bob']);
  await assert.rejects(begin({ ensemble: as('bob:a guess') }), /authentication was refused/);
});

t('what needs replicas in the process is refused by name, all at once', async () => {
  const log = { use: 'log' };
  const error = await assert.rejects(
    start({
      config: {
        ensemble: { connect: 'zk1:2181', replicas: 3, dataDir: './data', maxFrameBytes: 1 << 20 },
        propagator: 'memory',
        pipelines: [
          { name: 'a', topic: 'a', propagator: log },
          { name: 'b', topic: 'b', generator: { use: 'topic-replay', options: { topic: 'a' } } },
        ],
      },
    }),
    ConfigError,
  );
  assert.equal(
    error.problems.map(({ key }) => key),
    ['ensemble.replicas', 'ensemble.dataDir', 'pipelines[0].propagator', 'pipelines[1].generator'],
  );
});

t('any generator that declares that it needs the event log is refused', async () => {
  const use = defineGenerator({ name: 'reader', flow: () => ({ needs: 'eventLog' }), async *generate() {} });
  const pipelines = [{ name: 'a', topic: 'a', generator: { use } }];
  await assert.rejects(
    begin({ ensemble: { connect: elsewhere.connectString }, pipelines }),
    /reader, for topics of the event log/,
  );
});

t('the event log, local reads and faults of replicas say why they are not there', async () => {
  const runtime = await begin({ ensemble: { connect: elsewhere.connectString } });
  for (const call of [
    () => runtime.eventLog(),
    () => runtime.client({ reads: 'local' }),
    () => runtime.killReplica('leader'),
  ]) {
    await assert.rejects(call(), /ensemble\.connect/);
  }
  assert.equal(await runtime.topics(), []);
});

t.run();
