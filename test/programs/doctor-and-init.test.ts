/** `threadkeeper doctor` and `threadkeeper init`, as a newcomer meets them. */

import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readVersion } from '../../runtime/kit/package-version.ts';
import { whileRunning } from '../support/page-program.ts';
import { assertQuiet } from '../support/quiet.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/doctor and init');

const PACKAGE = fileURLToPath(new URL('../../..', import.meta.url));
let directory = makeTemporaryDirectory('doctor');
t.before.each(() => {
  directory.remove();
  directory = makeTemporaryDirectory('doctor');
});
t.after(() => directory.remove());

function configure(ensemble: object): void {
  writeFileSync(join(directory.path, '.threadkeeperrc.json'), JSON.stringify({ ensemble }));
}

interface Report {
  readonly findings: readonly { readonly check: string; readonly level: string; readonly found: string }[];
}

async function doctor() {
  const { exitCode, stdout, stderr } = await typeCommand(['doctor', '--json'], { cwd: directory.path });
  assert.is(stderr, '');
  const { findings } = JSON.parse(stdout) as Report;
  return { exitCode, failures: findings.filter(({ level }) => level === 'fail'), findings };
}

t('where all is well nothing fails, and nothing is left behind', async () => {
  configure({ replicas: 3, clientPort: 0, dataDir: './data' });
  mkdirSync(join(directory.path, 'data', '1'), { recursive: true });
  writeFileSync(join(directory.path, 'data', '1', 'myid'), '1\n');
  const { exitCode, failures, findings } = await doctor();
  assert.equal(failures, []);
  assert.is(exitCode, 0);
  const checks = new Set(findings.map(({ check }) => check));
  assert.equal([...checks], ['node', 'cache', 'memory', 'files', 'clock', 'port', 'directory']);
  assert.equal(readdirSync(join(directory.path, 'data')), ['1']);
  assert.equal(readdirSync(join(directory.path, 'data', '1')), ['myid']);
});

t('doctor names the version, as text and as JSON', async () => {
  configure({ inMemory: true, clientPort: 0 });
  const print = async (...flags: string[]) => (await typeCommand(['doctor', ...flags], { cwd: directory.path })).stdout;
  assert.match(await print(), `Threadkeeper ${readVersion()}\n`);
  assert.is(JSON.parse(await print('--json')).version, readVersion());
});

t('a port in use and a data directory that is a file fail by name', async () => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  const port = typeof address === 'object' ? address?.port : 0;
  writeFileSync(join(directory.path, 'data'), 'in the way');
  configure({ replicas: 1, clientPort: port, dataDir: './data' });
  const { exitCode, failures } = await doctor();
  assert.is(exitCode, 1);
  assert.equal(
    failures.map(({ check }) => check),
    ['port', 'directory'],
  );
  assert.match(failures[0]?.found ?? '', `127.0.0.1:${port} is in use`);
  assert.match(failures[1]?.found ?? '', 'it is not a directory');
  await new Promise((resolve) => server.close(resolve));
});

t('a schedule for a job of an app passes on an empty disk', async () => {
  const pipelines = [{ name: 'cleanup', generator: { use: 'cron', options: { schedule: '0 3 * * *' } } }];
  writeFileSync(join(directory.path, '.threadkeeperrc.json'), JSON.stringify({ pipelines }));
  const { exitCode, failures } = await doctor();
  assert.equal([exitCode, failures], [0, []]);
});

t('a backup folder fails until its share is mounted, and is not created', async () => {
  configure({ replicas: 1, clientPort: 0, dataDir: './data', backup: { to: './share/shop' } });
  assert.match((await doctor()).failures[0]?.found ?? '', 'mount or create it');
  mkdirSync(join(directory.path, 'share'));
  assert.equal((await doctor()).failures, []);
  assert.equal(readdirSync(join(directory.path, 'share')), []);
});

for (const replicas of [1, 3]) {
  t(`doctor passes beside ${replicas} running replicas, and names their process`, async () => {
    configure({ replicas, clientPort: 0, dataDir: './data' });
    const running = await startThreadkeeper(['--no-pipelines'], { cwd: directory.path });
    try {
      const { exitCode, findings } = await doctor();
      assert.is(exitCode, 0);
      assert.match(findings.find(({ check }) => check === 'process')?.found ?? '', `in use by process ${running.pid}`);
    } finally {
      await running.kill9();
    }
  });
}

t('a directory that start would refuse fails with what start would say', async () => {
  configure({ replicas: 3, clientPort: 0, dataDir: './data' });
  mkdirSync(join(directory.path, 'data'));
  writeFileSync(join(directory.path, 'data', 'photo.jpg'), '');
  const { failures } = await doctor();
  assert.equal(
    failures.map(({ check }) => check),
    ['directory'],
  );
  assert.match(failures[0]?.found ?? '', 'it holds other files (photo.jpg) and no ensemble');
});

t('a configuration without sense is told as by start, with exit code 2', async () => {
  configure({ replicas: 0 });
  const { exitCode, stderr } = await typeCommand(['doctor'], { cwd: directory.path });
  assert.is(exitCode, 2);
  assert.match(stderr, 'replicas');
});

t('what init writes runs as it is', async () => {
  const made = await runThreadkeeper(['init', 'shop'], { cwd: directory.path });
  assert.equal([made.exitCode, made.stderr], [0, '']);
  assert.match(made.stdout, 'cd shop');
  const shop = join(directory.path, 'shop');
  assert.match(made.stdout, `npm install ${relative(shop, PACKAGE)}\n`, 'a clone is installed from where it is');
  // In place of npm install.
  mkdirSync(join(shop, 'node_modules'));
  symlinkSync(PACKAGE, join(shop, 'node_modules', 'threadkeeper'));
  assert.match(made.stdout, 'node try-jobs.mjs');
  for (const visit of [1, 2]) {
    const { exitCode, stdout, stderr } = await runThreadkeeper([], { cwd: shop, main: 'try-jobs.mjs' });
    assert.equal(
      [exitCode, stdout],
      [0, `hello, Ada: visit ${visit}\nmailed ada\ncharged 500 cents, and shipped\n`],
      stderr,
    );
    assertQuiet(stderr);
  }
  assert.match(made.stdout, 'node try-streams.mjs');
  await whileRunning({ cwd: shop, main: 'try-streams.mjs' }, async (prints) => {
    await prints(/^kitchen: 2[\d.]+ °C$/m);
    await prints(/^record: 2\d$/m);
    const [, statement = ''] = /threadkeeper query '(.*)'/.exec(made.stdout) ?? [];
    assert.match((await typeCommand(['query', statement], { cwd: shop })).stdout, /^kitchen +2[\d.]+$/m);
  });
  assert.match(made.stdout, 'node --test test-jobs.mjs');
  const tested = await runThreadkeeper([], { cwd: shop, main: 'test-jobs.mjs' });
  assert.is(tested.exitCode, 0, tested.stdout);
  assert.match(tested.stdout, /pass 1\b/);
  assert.is(readFileSync(join(shop, '.gitignore'), 'utf8'), 'node_modules/\n/data/\n');
});

t('init adds to a .gitignore, and leaves a data folder of the project alone', async () => {
  mkdirSync(join(directory.path, 'data'));
  writeFileSync(join(directory.path, '.gitignore'), '.env\r\n.next');
  await typeCommand(['init'], { cwd: directory.path });
  assert.is(readFileSync(join(directory.path, '.gitignore'), 'utf8'), '.env\r\n.next\r\n/threadkeeper-data/\r\n');
  assert.match(readFileSync(join(directory.path, '.threadkeeperrc.json'), 'utf8'), './threadkeeper-data');
});

t('in a CommonJS project that has the package, what init writes runs, and nothing is to be installed', async () => {
  writeFileSync(join(directory.path, 'package.json'), '{"name":"mine","type":"commonjs"}');
  mkdirSync(join(directory.path, 'node_modules'));
  symlinkSync(PACKAGE, join(directory.path, 'node_modules', 'threadkeeper'));
  const { stdout } = await typeCommand(['init'], { cwd: directory.path });
  assert.not.match(stdout, 'npm install');
  const { exitCode, stdout: found } = await typeCommand(['config', 'lint'], { cwd: directory.path });
  assert.is(exitCode, 0, found);
  assert.match(found, /^steps +climate: from readings → window → to averages\nok: no problems in /);
});

t('in a TypeScript project the plugin is TypeScript', async () => {
  writeFileSync(join(directory.path, 'tsconfig.json'), '{}');
  const { stdout } = await typeCommand(['init'], { cwd: directory.path });
  assert.match(stdout, 'greeter.mts');
});

t('init overwrites nothing, and keeps a package.json that is there', async () => {
  writeFileSync(join(directory.path, 'package.json'), '{"name":"mine"}');
  assert.is((await typeCommand(['init'], { cwd: directory.path })).exitCode, 0);
  assert.is(readFileSync(join(directory.path, 'package.json'), 'utf8'), '{"name":"mine"}');
  const plugin = join(directory.path, 'plugins', 'greeter.mjs');
  writeFileSync(plugin, 'mine');
  const again = await typeCommand(['init'], { cwd: directory.path });
  assert.is(again.exitCode, 1);
  assert.match(again.stderr, 'already has .threadkeeperrc.json and plugins/sensor.mjs and plugins/greeter.mjs');
  assert.is(readFileSync(plugin, 'utf8'), 'mine');
  assert.ok(existsSync(join(directory.path, '.threadkeeperrc.json')));
});

t.run();
