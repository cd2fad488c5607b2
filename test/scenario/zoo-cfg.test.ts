/** `threadkeeper start zoo.cfg`, as a user types it who has one: servers become replicas, settings hold, mistakes are told. */
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '../../runtime/client/index.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/zoo.cfg');
let root: TemporaryDirectory;
let running: ThreadkeeperProcess | null = null;
t.before.each(() => {
  root = makeTemporaryDirectory('zoo-cfg');
});
t.after.each(async () => {
  await running?.kill9();
  running = null;
  root.remove();
});

function write(text: string): string {
  const path = join(root.path, 'zoo.cfg');
  writeFileSync(path, text);
  return path;
}

async function rolesAt(port: number): Promise<readonly string[]> {
  const { stdout } = await typeCommand(['status', '--client-port', String(port), '--json']);
  const { replicas }: { readonly replicas: readonly { readonly role: { readonly state: string } }[] } =
    JSON.parse(stdout);
  return replicas.map(({ role }) => role.state).sort();
}

t('three servers and an observer: four replicas, each in its folder, with the logs apart', async () => {
  const port = await findFreePortRun(4);
  const file = write(`
    tickTime=2000
    initLimit=10
    syncLimit=5
    dataDir=${root.path}/data
    dataLogDir=${root.path}/logs
    clientPort=${port}
    clientPortAddress=127.0.0.1
    admin.enableServer=false
    autopurge.purgeInterval=1
    4lw.commands.whitelist=*
    server.1=localhost:2888:3888
    server.2=localhost:2889:3889
    server.3=localhost:2890:3890
    server.7=localhost:2891:3891:observer;127.0.0.1:${port + 3}
  `);
  running = await startThreadkeeper([file]);
  assert.equal(running.clientPorts, [port, port + 1, port + 2, port + 3]);
  assert.equal(await rolesAt(port), ['following', 'following', 'leading', 'observing']);
  const client = connect(running.connectString);
  await client.create('/there', 'x');
  const { data } = await client.getData('/zookeeper/config');
  assert.match(Buffer.from(data ?? '').toString(), `server.7=127.0.0.1:2894:3894:observer;127.0.0.1:${port + 3}`);
  assert.match(
    Buffer.from(data ?? '').toString(),
    'server.3=127.0.0.1:2890:3890:participant\n',
    'no address, as Apache',
  );
  await client.close();
  assert.is(await running.signal('SIGTERM'), 0, running.stderr);
  assert.equal(
    readdirSync(join(root.path, 'data')).filter((name) => /^\d+$/.test(name)),
    ['1', '2', '3', '7'],
  );
  assert.ok(readdirSync(join(root.path, 'logs/7/version-2')).every((name) => name.startsWith('log.')));
  // A slow disk is nobody's setting, and a zoo.cfg opens its ports to all by default.
  const warnings = running.stderr
    .split('\n')
    .filter((line) => / WARN /.test(line) && !/a sync of the log took|no authentication is configured/.test(line));
  assert.equal(warnings, []);

  running = await startThreadkeeper([file]);
  const again = connect(`127.0.0.1:${port + 3}`);
  assert.ok(await again.exists('/there'));
  await again.close();
});

t('what gives up safety is a warning at the start, what cannot be is exit code 2 with file, line and key', async () => {
  const port = await findFreePortRun(1);
  const base = `dataDir=${root.path}/data\nclientPort=${port}\nadmin.enableServer=false\n`;
  running = await startThreadkeeper([write(`${base}forceSync=no\ncnxTimeout=5\n`)]);
  assert.match(running.stderr, 'zoo.cfg:4: forceSync = no: acknowledged writes may be lost');
  assert.match(running.stderr, 'zoo.cfg:5: cnxTimeout is ignored');
  await running.kill9();
  running = null;

  const bad = await typeCommand([
    'start',
    write(`dataDir=${root.path}/other\nclientPort=${port}\ntickTime=fast\nserver.x=a\n`),
  ]);
  assert.is(bad.exitCode, 2);
  assert.match(bad.stderr, 'zoo.cfg:3: tickTime: expected a whole number of 10 to 60000, found "fast"');
  assert.match(bad.stderr, 'zoo.cfg:4: server.x: expected a server number of 1 to 254');
  assert.not(existsSync(join(root.path, 'other')));
});

t('one server’s data is not made an ensemble’s by mistake', async () => {
  const port = await findFreePortRun(3);
  const single = `dataDir=${root.path}/data\nclientPort=${port}\nadmin.enableServer=false\n`;
  running = await startThreadkeeper([write(single)]);
  const client = connect(running.connectString);
  await client.create('/precious');
  await client.close();
  await running.signal('SIGTERM');
  running = null;
  const servers = [1, 2, 3].map((id) => `server.${id}=localhost:${2887 + id}:${3887 + id}\n`).join('');
  const { exitCode, stderr } = await typeCommand(['start', write(single + servers)]);
  assert.is(exitCode, 2);
  assert.match(stderr, /zoo\.cfg:1: dataDir: expected a directory with a folder for each of the servers 1, 2, 3/);
});

t('the files of three machines, counted from 0 and with one client port, start and serve as one ensemble', async () => {
  const port = await findFreePortRun(3);
  const servers = [0, 1, 2].map((id) => `server.${id}=zoo${id}:2888:3888\n`).join('');
  const files = [0, 1, 2].map((id) => {
    const dataDir = join(root.path, `machine-${id}`);
    mkdirSync(dataDir);
    writeFileSync(join(dataDir, 'myid'), `${id}\n`);
    const file = join(root.path, `zoo${id}.cfg`);
    writeFileSync(file, `dataDir=${dataDir}\nclientPort=${port}\nadmin.enableServer=false\n${servers}`);
    return file;
  });
  running = await startThreadkeeper(files);
  assert.equal(running.clientPorts, [port, port + 1, port + 2]);
  const atZero = connect(`127.0.0.1:${port}`);
  await atZero.create('/counted-from-0', 'x');
  await atZero.close();
  assert.is(await running.signal('SIGTERM'), 0, running.stderr);
  assert.ok(existsSync(join(root.path, 'machine-0/version-2')));
});

t(
  'a login configuration for clients alone, keys that are gone and another machine’s address cost no more than their own',
  async () => {
    const port = await findFreePortRun(1);
    const jaas = join(root.path, 'jaas.conf');
    writeFileSync(jaas, 'Client { a.Module required username="bob" password="secret"; };');
    const base = `dataDir=${root.path}/data\nclientPort=${port}\nadmin.enableServer=false\n`;
    const login = `java.security.auth.login.config=${jaas}\n`;
    const tls = `secureClientPort=0\nssl.clientAuth=none\nssl.keyStore.location=${root.path}/gone.p12\n`;
    // An address for documentation, which no machine has.
    running = await startThreadkeeper([write(`${base}clientPortAddress=192.0.2.1\n${login}${tls}`)]);
    assert.match(running.stderr, /jaas\.conf: .* found no section Server: nobody can log in by SASL/);
    assert.match(running.stderr, /gone\.p12: .*: no port speaks TLS/);
    assert.match(running.stderr, /192\.0\.2\.1 is not an address of this machine/);
    const client = connect(`127.0.0.1:${port}`);
    await client.create('/served');
    await client.close();
  },
);

t.run();
