/** `start` and `config lint` say what clients of other machines may do without authentication. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/open access');

const directory = makeTemporaryDirectory('open-access');
t.after(() => directory.remove());

/** The keys that `config lint` warns about. It opens no port and no connection. */
async function warned(ensemble: object): Promise<readonly string[]> {
  writeFileSync(join(directory.path, '.threadkeeperrc.json'), JSON.stringify({ ensemble }));
  const { stdout, exitCode } = await typeCommand(['config', 'lint', '--json'], { cwd: directory.path });
  assert.is(exitCode, 0, stdout);
  const { warnings }: { warnings: { code: string; key: string }[] } = JSON.parse(stdout);
  return warnings.filter(({ code }) => code === 'open-access').map(({ key }) => key);
}

t('config lint warns of each port that other machines can use without authentication', async () => {
  const [host, saslUsers] = ['0.0.0.0', { shop: 'pw' }];
  assert.equal(await warned({ kafkaPort: 9092 }), []);
  assert.equal(await warned({ host, kafkaPort: 9092 }), ['ensemble.host', 'ensemble.kafkaSasl']);
  assert.equal(await warned({ host, kafkaPort: 9092, saslUsers }), ['ensemble.kafkaSasl']);
  assert.equal(await warned({ host, kafkaPort: 9092, saslUsers, kafkaSasl: ['PLAIN'] }), []);
  assert.equal(await warned({ host, saslUsers, skipAcl: true }), ['ensemble.skipAcl']);
});

t('config lint warns of an external ensemble without a login', async () => {
  const connect = 'zk.example:2181/shop';
  assert.equal(await warned({ connect }), ['ensemble.connectAuth']);
  assert.equal(await warned({ connect, connectAuth: { ensemble: 'name' } }), ['ensemble.connectAuth']);
  assert.equal(await warned({ connect, connectAuth: { digest: 'shop:pw' } }), []);
});

t('start logs the same warning before it opens a port', async () => {
  const lines: string[] = [];
  const log = (level: string, text: string): never => {
    lines.push(`${level} ${text}`);
    throw new Error('enough');
  };
  // An address reserved for examples: no machine can listen on it.
  const ensemble = { replicas: 1, inMemory: true, host: '192.0.2.1', clientPort: 0 };
  await assert.rejects(
    start({ config: { ensemble }, log }).then((runtime) => runtime.close()),
    /enough/,
  );
  assert.match(lines.join('\n'), /^warn no authentication is configured.*can read and change your znodes/);
});

t.run();
