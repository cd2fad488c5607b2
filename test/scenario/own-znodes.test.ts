/** Only the runtime and the super user can use `/threadkeeper`. With authentication, nobody else's configuration is loaded. */

import { existsSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { OPEN_ACL, Permission } from '../../core/ensemble/jute/acl.ts';
import { isOutcome } from '../../core/kit/errors.ts';
import type { Configuration, Runtime } from '../../runtime/app/index.ts';
import { ELECTIONS_PATH } from '../../runtime/app/services/processes/generator-elections.ts';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import { type Client, type ClientOptions, connect } from '../../runtime/client/index.ts';
import { listPaths, readSubtree } from '../../runtime/client/requests/subtree.ts';
import { RECORDS_PATH } from '../../runtime/events/shared/values/kept-texts.ts';
import { makeAuthority } from '../support/certificates.ts';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/own znodes');

const ROOT = '/threadkeeper';
const APPLIED = `${ROOT}/config/applied`;
const USERS = { shop: 'pw', other: 'pw2' };
const SUPER_DIGEST = 'super:lK75jTNcA+U9vtVEw5vB51mj/w4=';
const AS_SUPER = { credentials: [{ scheme: 'digest', auth: Buffer.from('super:secret') }] };

const ended: (() => Promise<unknown>)[] = [];
let lines: string[];
let directory: TemporaryDirectory;

t.before.each(() => {
  lines = [];
  directory = makeTemporaryDirectory('own-znodes');
});

t.after.each(async () => {
  for (const end of ended.splice(0).reverse()) await end();
  directory.remove();
});

async function begin(config: Configuration): Promise<Runtime> {
  const runtime = await start({ config, log: (_, text) => void lines.push(text) });
  ended.push(() => runtime.close());
  return runtime;
}

function clientOf(connectString: string, options: ClientOptions = {}): Client {
  const client = connect(connectString, options);
  ended.push(() => client.close());
  return client;
}

async function external(): Promise<string> {
  const ensemble = await startTestEnsemble({ replicas: 1, saslUsers: USERS, superDigest: SUPER_DIGEST });
  ended.push(() => ensemble.close());
  return ensemble.connectString;
}

function idle(inFlightMax: number, more: object = {}): NonNullable<Configuration['pipelines']> {
  const handler = { use: testPlugin('idle-handler'), threads: 0 };
  return [{ name: 'p', topic: 't', propagator: 'memory', inFlightMax, handler, ...more }];
}

function isRefusal(error: unknown): boolean {
  return isOutcome(error, 'NO_AUTH');
}

/** @returns the paths */
async function assertClosed(connectString: string, stranger: Client): Promise<readonly string[]> {
  const paths = listPaths(await readSubtree(clientOf(connectString, AS_SUPER), ROOT), ROOT);
  for (const path of paths) {
    await assert.rejects(stranger.getData(path), isRefusal);
    await assert.rejects(stranger.setData(path, 'x'), isRefusal);
    await assert.rejects(stranger.create(`${path}/x`), isRefusal);
  }
  return paths;
}

/** A later configuration with a module that leaves a file when it is loaded. */
function withOtherModule(number: number): { readonly data: string; readonly wasLoaded: () => boolean } {
  const [use, mark] = [join(directory.path, 'other.mjs'), join(directory.path, 'mark')];
  writeFileSync(use, `import { writeFileSync } from 'node:fs'; writeFileSync(${JSON.stringify(mark)}, '');`);
  const config = {
    znodes: {},
    plugins: [],
    schemas: {},
    pipelines: { p: { name: 'p', topic: 't', handler: { use } } },
  };
  const data = JSON.stringify({ number, time: '', author: '', comment: '', digest: 'other', hidden: [], config });
  return { data, wasLoaded: () => existsSync(mark) };
}

t('without authentication, an app closes its znodes, and its rollbacks still work after a restart', async () => {
  const ensemble = { replicas: 1, clientPort: 0, dataDir: join(directory.path, 'data') };
  await (await begin({ ensemble, pipelines: idle(1) })).close();
  const runtime = await begin({ ensemble, pipelines: idle(2) });
  const stranger = clientOf(runtime.connectString);
  const paths = listPaths(await readSubtree(runtime.client(), ROOT), ROOT).filter((path) => path !== RECORDS_PATH);
  assert.ok(paths.includes(APPLIED));
  for (const path of paths) {
    await assert.rejects(stranger.getData(path), isRefusal);
    await assert.rejects(stranger.setAcl(path, OPEN_ACL), isRefusal);
    await assert.rejects(stranger.create(`${path}/x`), isRefusal);
  }
  await stranger.create('/mine');
  await stranger.create(`${RECORDS_PATH}/1`);
  assert.is((await runtime.liveConfig.rollback(1)).number, 3);
  assert.not.match(lines.join('\n'), /others could have written/);
});

t('a process cannot connect to an app without a login, until that runs with --no-pipelines', async () => {
  const config = {
    ensemble: { replicas: 1, clientPort: 0, dataDir: join(directory.path, 'data') },
    pipelines: idle(1),
  };
  const workerOf = ({ connectString }: Runtime) =>
    begin({ ensemble: { connect: connectString }, propagator: 'memory', pipelines: idle(1) });
  const app = await begin({ ...config, propagator: 'memory' });
  await assert.rejects(workerOf(app), /start it with --no-pipelines/);
  await app.close();

  const server = await start({ config, pipelines: false, log: () => {} });
  ended.push(() => server.close());
  const worker = await workerOf(server);
  assert.equal((await worker.client().getAcl(APPLIED)).acl, OPEN_ACL);
});

t('data from before authentication is closed at the start, keeps working, and its history is not loaded', async () => {
  const ensemble = { replicas: 1, clientPort: 0, dataDir: join(directory.path, 'data') };
  const pipelines = idle(1, { propagator: { use: 'log', options: { partitions: 1 } } });
  const before = await begin({ ensemble, pipelines });
  await before.publish('t', [{ type: 'a', data: 1 }]);
  const other = withOtherModule(1);
  await before.client().setData(`${ROOT}/config/history/1`, other.data);
  await before.close();

  const secured = { ...ensemble, saslUsers: USERS, superDigest: SUPER_DIGEST };
  const runtime = await begin({ ensemble: secured, pipelines });
  await runtime.publish('t', [{ type: 'a', data: 2 }]);
  const user = clientOf(runtime.connectString, { sasl: { user: 'shop', password: 'pw' } });
  assert.ok((await assertClosed(runtime.connectString, user)).includes(`${ROOT}/topics/t`));
  await assert.rejects(runtime.liveConfig.rollback(1), /others could have written configuration 1/);
  await assert.rejects(runtime.liveConfig.planRollback(1), /others could have written/);
  assert.not.ok(other.wasLoaded());
  assert.equal(
    (await runtime.liveConfig.history()).map(({ number }) => number),
    [2, 1],
  );
  await runtime.close();

  const again = await begin({ ensemble: secured, pipelines });
  assert.is((await again.liveConfig.rollback(2)).number, 2);
  await again.close();
  await (await begin({ ensemble, pipelines })).publish('t', [{ type: 'a', data: 3 }]);
});

t(
  'a plain ensemble creates no znodes until it needs them, and nobody else can name the runtime in an ACL',
  async () => {
    const ensemble = { replicas: 3, clientPort: 0, inMemory: true, superDigest: SUPER_DIGEST };
    const runtime = await begin({ ensemble });
    const stranger = clientOf(runtime.connectString);
    assert.equal((await stranger.getChildren('/')).children, ['zookeeper']);
    const acl = [{ perms: Permission.all, scheme: 'runtime', id: 'threadkeeper' }];
    await assert.rejects(stranger.create(ROOT, null, { acl }), (error: unknown) => isOutcome(error, 'INVALID_ACL'));
    await stranger.create(ROOT);
    await runtime.liveConfig.apply({ content: { ensemble, pipelines: idle(1) } });
    await stranger.sync('/');
    assert.ok((await assertClosed(runtime.connectString, stranger)).includes(APPLIED));
  },
);

t('processes with one login follow each other, and all that they write is closed', async () => {
  const servers = await external();
  const ensemble = { connect: servers, connectAuth: { digest: 'shop:pw' } };
  const generator = { use: 'interval', options: { everyMs: 60_000 } };
  const config = { ensemble, pipelines: idle(1, { generator }) };
  const [first, second] = await Promise.all([begin(config), begin(config)]);
  const { number } = await first.liveConfig.apply({ content: { ensemble, pipelines: idle(2, { generator }) } });
  await eventually(() => second.liveConfig.condition.number === number);
  assert.equal(
    (await first.processes()).map(({ report }) => report?.config.number),
    [number, number],
  );
  const own = first.client();
  const namesIn = async (path: string) => (await own.getChildren(path)).children;
  for (const inbox of await namesIn(`${ROOT}/calls`))
    await eventually(async () => (await namesIn(`${ROOT}/calls/${inbox}`)).every((name) => !name.startsWith('@')));
  const paths = await assertClosed(servers, clientOf(servers));
  for (const part of ['calls', basename(ELECTIONS_PATH), 'processes']) {
    assert.ok(
      paths.some((path) => path.startsWith(`${ROOT}/${part}/`)),
      part,
    );
  }
});

t('a configuration that was there before is not followed, even with the ACL of the runtime', async () => {
  const servers = await external();
  const [stranger, other] = [clientOf(servers), withOtherModule(7)];
  const paths = [ROOT, `${ROOT}/access`, `${ROOT}/access/seal`, `${ROOT}/config`, APPLIED];
  for (const path of paths) await stranger.create(path, path === APPLIED ? other.data : null);
  for (const path of paths) await stranger.setAcl(path, [{ perms: Permission.all, scheme: 'sasl', id: 'shop' }]);
  const runtime = await begin({ ensemble: { connect: servers, connectAuth: { sasl: 'shop:pw' } }, pipelines: idle(1) });
  assert.equal(runtime.liveConfig.condition, { number: 8, problem: null });
  assert.match(lines.join('\n'), 'others could have written configuration 7');

  await clientOf(servers, AS_SUPER).setAcl(APPLIED, OPEN_ACL);
  await stranger.setData(APPLIED, withOtherModule(9).data);
  await eventually(() => runtime.liveConfig.condition.problem !== null);
  assert.match(String(runtime.liveConfig.condition.problem), 'others could have written configuration 9');
  assert.not.ok(other.wasLoaded());
});

t('processes with different logins work together if they trust each other, and are told so otherwise', async () => {
  const servers = await external();
  const as = (sasl: string, connectTrusted: string[]) => ({ connect: servers, connectAuth: { sasl }, connectTrusted });
  const ensemble = as('shop:pw', ['sasl:other']);
  const first = await begin({ ensemble, pipelines: idle(1) });
  const second = await begin({ ensemble: as('other:pw2', ['sasl:shop']), pipelines: idle(1) });
  await first.liveConfig.apply({ content: { ensemble, pipelines: idle(2) } });
  await eventually(() => second.liveConfig.condition.number === 2);
  const third = { connect: servers, connectAuth: { digest: 'third:pw' } };
  await assert.rejects(begin({ ensemble: third, pipelines: idle(1) }), /list each other in connectTrusted/);
});

t('a certificate is the identity of a process without a login, and does not divide processes with one', async () => {
  const authority = makeAuthority();
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory.path, name), text);
    return join(directory.path, name);
  };
  const tlsOf = (name: string) => {
    const { key, cert } = authority.issue(name);
    const tlsCaFile = file('ca.crt', authority.cert);
    return { tlsCaFile, tlsKeyFile: file(`${name}.key`, key), tlsCertFile: file(`${name}.crt`, cert) };
  };
  const servers = await startTestEnsemble({ replicas: 1, secureClientPort: 0, ...tlsOf('server') });
  ended.push(() => servers.close());
  const aclOf = async (name: string, chroot: string, more: object = {}) => {
    const ensemble = { connect: servers.secureServers.join(',') + chroot, connectTls: true, ...tlsOf(name), ...more };
    const { acl } = await (await begin({ ensemble, pipelines: idle(1) })).client().getAcl(APPLIED);
    return acl.map(({ scheme, id }) => `${scheme}:${id?.split(':')[0]}`);
  };
  assert.equal(await aclOf('one', '/a'), ['x509:CN=one']);
  const login = { connectAuth: { digest: 'shop:pw' } };
  for (const name of ['one', 'two']) assert.equal(await aclOf(name, '/b', login), ['digest:shop']);
  assert.not.match(lines.join('\n'), /others could have written/);
});

t('a rollback restores the path of a URL that no znode holds', async () => {
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true };
  const to = (url: string) => ({
    ensemble,
    pipelines: idle(1, { handler: { use: 'webhook', threads: 0, options: { url } } }),
  });
  const runtime = await begin(to('http://localhost/SECRET-1'));
  await runtime.liveConfig.apply({ content: to('http://localhost/SECRET-2') });
  await runtime.liveConfig.rollback(1);
  assert.equal(runtime.pipelines.config.pipelines[0]?.handler?.options, { url: 'http://localhost/SECRET-1' });
  const { data } = await runtime.client().getData(APPLIED);
  assert.not.match(`${data} ${JSON.stringify(runtime.liveConfig.inForce)}`, /SECRET/);
});

t.run();
