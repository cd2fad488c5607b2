/** Files of a zoo.cfg as other machines have them: what ZooKeeper reads starts here too, and what hides a mistake is told. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ConfigError } from '../../../../../../core/kit/errors.ts';
import { type LoadedConfig, loadConfig } from '../../../../../../runtime/app/config/load.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../../../../../support/temporary-directory.ts';

const t = suite('runtime/config/zoo-cfg/foreign set-ups');

let root: TemporaryDirectory;
t.before.each(() => {
  root = makeTemporaryDirectory('foreign');
});
t.after.each(() => root.remove());

function put(name: string, content: string | Uint8Array): string {
  const path = join(root.path, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
  return path;
}

function utf16(text: string): Uint8Array {
  return Buffer.from(`\ufeff${text}`, 'utf16le');
}

const ADMIN_OFF = 'admin.enableServer=false\n';
const BASE = `dataDir=zk\nclientPort=2181\n${ADMIN_OFF}`;

function load(...files: readonly string[]): Promise<LoadedConfig> {
  return loadConfig({ file: files, env: {}, cwd: root.path });
}

/** One file, beside what every file needs. */
function loadWith(lines: string): Promise<LoadedConfig> {
  return load(put('zoo.cfg', `${BASE}${lines}`));
}

async function problemOf(loading: Promise<LoadedConfig>): Promise<string> {
  return (await assert.rejects(loading, ConfigError)).message;
}

function serverLines(...ids: readonly number[]): string {
  return ids.map((id) => `server.${id}=zoo${id}:2888:3888\n`).join('');
}

t('the files of three machines with the same ports become replicas with different ports', async () => {
  const files = [1, 2, 3].map((id) => {
    put(`data${id}/myid`, `${id}\n`);
    return put(
      `zoo${id}.cfg`,
      `dataDir=data${id}\nclientPort=2181\nsecureClientPort=2182\n${TLS}${serverLines(1, 2, 3)}`,
    );
  });
  const { servers } = (await load(...files)).config.ensemble;
  assert.equal(
    servers.map(({ clientPort, secureClientPort }) => [clientPort, secureClientPort]),
    [
      [2181, 2182],
      [2183, 2185],
      [2184, 2186],
    ],
  );
});

const TLS = `ssl.keyStore.location=keys.p12\nssl.clientAuth=none\n${ADMIN_OFF}`;

t('each file sets the TLS port of its replica', async () => {
  const files = [1, 2].map((id) => {
    put(`data${id}/myid`, `${id}\n`);
    const ports = `clientPort=${2180 + id}\nsecureClientPort=${3000 * id}\n`;
    return put(`zoo${id}.cfg`, `dataDir=data${id}\n${ports}${TLS}${serverLines(1, 2)}`);
  });
  const { config, warnings } = await load(...files);
  assert.equal(
    config.ensemble.servers.map(({ secureClientPort }) => secureClientPort),
    [3000, 6000],
  );
  assert.equal(warnings, []);
});

t('files with the same dataDir, as in containers, get a folder each', async () => {
  const text = `dataDir=data\nclientPort=2181\n${ADMIN_OFF}${serverLines(1, 2, 3)}`;
  const files = ['a.cfg', 'b.cfg', 'c.cfg'].map((name) => put(name, text));
  const { servers } = (await load(...files)).config.ensemble;
  assert.equal(
    servers.map(({ id, clientPort, dataDir }) => [id, clientPort, dataDir]),
    [1, 2, 3].map((id) => [id, 2180 + id, join(root.path, 'data', String(id))]),
  );
  assert.match(await problemOf(load(...files.slice(0, 2))), 'server.3: expected the zoo.cfg of every server');
  put('data/version-2/log.1', '');
  assert.match(await problemOf(load(...files)), 'a folder for each of the servers 1, 2, 3');
});

t('servers with the same port on different loopback addresses keep it', async () => {
  const lines = [1, 2].map((id) => `server.${id}=localhost:2888:3888;127.0.0.${id}:2181\n`).join('');
  const { servers } = (await loadWith(lines)).config.ensemble;
  assert.equal(
    servers.map(({ host, clientPort }) => `${host}:${clientPort}`),
    ['127.0.0.1:2181', '127.0.0.2:2181'],
  );
});

t('server numbers may start at 0', async () => {
  const { servers } = (await loadWith(serverLines(0, 1, 2))).config.ensemble;
  assert.equal(
    servers.map(({ id }) => id),
    [0, 1, 2],
  );
  put('zk/myid', '0\n');
  assert.is((await loadWith('')).config.ensemble.servers[0]?.id, 0);
});

t('a myid in UTF-16 is read; one that is not a number is quoted in the problem', async () => {
  const files = [1, 2].map((id) => {
    put(`data${id}/myid`, utf16(`${id}\r\n`));
    return put(`zoo${id}.cfg`, `dataDir=data${id}\nclientPort=218${id}\n${ADMIN_OFF}${serverLines(1, 2)}`);
  });
  assert.is((await load(...files)).config.ensemble.replicas, 2);
  put('data2/myid', 'two');
  assert.match(await problemOf(load(...files)), /data2\/myid with two/);
  put('data2/myid', '');
  assert.match(await problemOf(load(...files)), /data2\/myid with nothing in it/);
});

t('a zoo.cfg may be in UTF-16', async () => {
  const { servers } = (await load(put('zoo.cfg', utf16(BASE)))).config.ensemble;
  assert.is(servers[0]?.clientPort, 2181);
});

t('a zoo.cfg in ISO-8859-1 is refused with its line, and never read as other letters', async () => {
  const file = put('zoo.cfg', Buffer.from(`${BASE}dataLogDir=größe\n`, 'latin1'));
  assert.match(await problemOf(load(file)), 'found another encoding in line 4: save it as UTF-8');
});

t('a key in the wrong case is named where the right one is missing', async () => {
  const file = put('zoo.cfg', `dataDir=zk\nClientPort=2181\n${ADMIN_OFF}`);
  assert.match(
    await problemOf(load(file)),
    /zoo\.cfg:2: ClientPort: expected a known key \(did you mean clientPort\?\)/,
  );
});

for (const [value, told] of [
  ['"/var/lib/zookeeper"', 'the quotes are part of the path; it is relative'],
  ['~/zookeeper', 'not the home directory; it is relative'],
  ['/var/lib/zookeeper  # on the fast disk', '# and the text after it are part of the path'],
] as const) {
  t(`dataDir=${value} is a warning: ${told}`, async () => {
    const { config, warnings } = await load(put('zoo.cfg', `dataDir=${value}\nclientPort=2181\n${ADMIN_OFF}`));
    assert.is(config.ensemble.dataDir, join(value.startsWith('/') ? '/' : root.path, value));
    assert.is(warnings.length, 1);
    assert.match(String(warnings[0]), told);
  });
}

t('unknown four-letter words give a warning, and the others work', async () => {
  const { config, warnings } = await loadWith('4lw.commands.whitelist=stat, ruok, config, reconfig\n');
  assert.equal(config.ensemble.fourLetterWords, ['stat', 'ruok']);
  assert.match(String(warnings[0]), 'config, reconfig: ignored');
});

t('skipACL needs exactly yes, and forceSync exactly no; other values give a warning', async () => {
  const settingsOf = async (lines: string): Promise<readonly unknown[]> => {
    const { config, warnings } = await loadWith(lines);
    return [config.ensemble.skipAcl, config.ensemble.forceSync, warnings.length];
  };
  assert.equal(await settingsOf('skipACL=yes\nforceSync=no\n'), [true, false, 2]);
  assert.equal(await settingsOf('skipACL=true\nforceSync=false\n'), [false, true, 2]);
  assert.equal(await settingsOf('skipACL=YES\nforceSync=NO\n'), [false, true, 2]);
  assert.equal(await settingsOf('skipACL=no\nforceSync=yes\n'), [false, true, 0]);
});

t('a super digest may have any user name', async () => {
  const { config } = await loadWith('DigestAuthenticationProvider.superDigest=admin:aGFzaA==\n');
  assert.is(config.ensemble.superDigest, 'admin:aGFzaA==');
});

t('required SASL without users refuses all clients, with a warning', async () => {
  const { config, warnings } = await loadWith('sessionRequireClientSASLAuth=true\n');
  assert.equal([config.ensemble.sessionRequireClientSasl, config.ensemble.saslUsers], [true, {}]);
  assert.match(String(warnings[0]), 'sessionRequireClientSASLAuth refuses all clients');
});

t('a password is the first line of its file, in any usual encoding', async () => {
  for (const content of ['\ufeffsecret\r\n', 'secret\nof the key', 'secret\r', utf16('secret\r\n')]) {
    put('password', content);
    const { config } = await loadWith('ssl.keyStore.passwordPath=password\n');
    assert.is(config.ensemble.tlsKeyPassword, 'secret', JSON.stringify(content));
  }
  put('password', ' with spaces \n');
  assert.is((await loadWith('ssl.keyStore.passwordPath=password\n')).config.ensemble.tlsKeyPassword, ' with spaces ');
});

t.run();
