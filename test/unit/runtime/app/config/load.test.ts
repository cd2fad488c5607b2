import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ConfigError, type ConfigProblem } from '../../../../../core/kit/errors.ts';
import { type LoadOptions, loadConfig } from '../../../../../runtime/app/config/load.ts';
import { assert, suite } from '../../../../support/suite.ts';

const load = suite('runtime/config/load');

let directory = '';
load.before.each(async () => {
  directory = await mkdtemp(join(tmpdir(), 'threadkeeper-config-'));
});
load.after.each(async () => {
  await rm(directory, { recursive: true });
});

async function put(name: string, content: unknown): Promise<string> {
  const path = join(directory, name);
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, typeof content === 'string' ? content : JSON.stringify(content));
  return path;
}

function options(more: Partial<LoadOptions> = {}): LoadOptions {
  return { env: {}, cwd: directory, ...more };
}

async function problemsOf(more: Partial<LoadOptions>): Promise<readonly ConfigProblem[]> {
  try {
    await loadConfig(options(more));
  } catch (error) {
    if (error instanceof ConfigError) return error.problems;
    throw error;
  }
  throw new Error('the configuration was accepted');
}

load('without a file all settings have their defaults', async () => {
  const { config, origins, file } = await loadConfig(options());
  assert.is(file, null);
  assert.is(config.ensemble.replicas, 3);
  assert.is(config.ensemble.dataDir, join(directory, 'data'));
  assert.is(config.ensemble.minSessionTimeoutMs, 4000);
  assert.is(config.ensemble.maxSessionTimeoutMs, 40_000);
  assert.equal(config.pipelines, []);
  assert.is(origins['ensemble.replicas'], 'default');
});

load('flags override the environment, which overrides the file, which overrides defaults', async () => {
  const path = await put('cosmiconfig.json', {
    ensemble: { replicas: 1, clientPort: 1000, snapCount: 10, tickTimeMs: 500 },
  });
  const { config, origins } = await loadConfig(
    options({
      env: { THREADKEEPER_REPLICAS: '2', THREADKEEPER_CLIENT_PORT: '2000', PATH: '/bin' },
      flags: { replicas: 5, inMemory: undefined },
    }),
  );
  const { replicas, clientPort, snapCount, initLimitTicks, minSessionTimeoutMs } = config.ensemble;
  assert.equal([replicas, clientPort, snapCount, initLimitTicks, minSessionTimeoutMs], [5, 2000, 10, 10, 1000]);
  assert.is(origins['ensemble.replicas'], '--replicas');
  assert.is(origins['ensemble.clientPort'], 'THREADKEEPER_CLIENT_PORT');
  assert.is(origins['ensemble.snapCount'], path);
  assert.is(origins['ensemble.initLimitTicks'], 'default');
});

load('the whole configuration is frozen', async () => {
  const { config } = await loadConfig(options({ inline: { pipelines: [{ name: 'p', topic: 't' }] } }));
  assert.ok(
    Object.isFrozen(config.ensemble) && Object.isFrozen(config.pipelines) && Object.isFrozen(config.pipelines[0]),
  );
});

load('relative paths in a file start at the file, and those of flags in the working directory', async () => {
  const file = await put('deep/rc.json', { ensemble: { dataDir: 'db' } });
  assert.is((await loadConfig(options({ file }))).config.ensemble.dataDir, join(directory, 'deep', 'db'));
  const { config } = await loadConfig(options({ file, flags: { dataDir: 'db' } }));
  assert.is(config.ensemble.dataDir, join(directory, 'db'));
});

load('relative paths in a file in .config start in its parent directory', async () => {
  const path = await put('.config/threadkeeperrc.json', { ensemble: { dataDir: 'db' } });
  const { config, file } = await loadConfig(options());
  assert.is(file, path);
  assert.is(config.ensemble.dataDir, join(directory, 'db'));
});

load('an unknown key is refused with the nearest known one', async () => {
  const file = await put('rc.json', { ensemble: { replica: 3 }, piplines: [] });
  const problems = await problemsOf({ file });
  assert.equal(problems, [
    {
      origin: file,
      key: 'ensemble.replica',
      expected: 'a known key (did you mean replicas?)',
      found: 'the unknown key replica',
    },
    {
      origin: file,
      key: 'piplines',
      expected: 'a known key (did you mean pipelines?)',
      found: 'the unknown key piplines',
    },
  ]);
});

load('all wrong values are reported at once, each with file, key, expected and found', async () => {
  const file = await put('rc.json', {
    ensemble: { replicas: 'three', clientPort: 70_000, inMemory: 'yes', host: '' },
    znodes: { config: 'x', '/a': 1 },
    plugins: [{}, './ok'],
    pipelines: [
      { topic: 't', handler: { threads: -1 } },
      { name: 'a b', topic: 't', generator: 7 },
    ],
  });
  const problems = await problemsOf({ file });
  assert.equal(problems.map(({ key, found }) => `${key} ${found}`).sort(), [
    'ensemble.clientPort 70000',
    'ensemble.host ""',
    'ensemble.inMemory "yes"',
    'ensemble.replicas "three"',
    'pipelines[0].handler.threads -1',
    'pipelines[0].handler.use nothing',
    'pipelines[0].name nothing',
    'pipelines[1].generator 7',
    'pipelines[1].name "a b"',
    'plugins[0] {}',
    'znodes./a 1',
    'znodes.config "config"',
  ]);
  assert.ok(problems.every(({ origin, expected }) => origin === file && expected.length > 0));
});

load('a problem names the flag or variable that caused it', async () => {
  const problems = await problemsOf({ flags: { replicas: 'x' }, env: { THREADKEEPER_CLIENT_PORT: 'y' } });
  assert.equal(problems.map(({ origin, key }) => [origin, key]).sort(), [
    ['--replicas', 'ensemble.replicas'],
    ['THREADKEEPER_CLIENT_PORT', 'ensemble.clientPort'],
  ]);
});

load('an unknown variable with our prefix is a problem', async () => {
  const [problem] = await problemsOf({ env: { THREADKEEPER_REPLICA: '3' } });
  assert.is(problem?.expected, 'a known key (did you mean THREADKEEPER_REPLICAS?)');
});

load('variables that Kubernetes adds for a service named threadkeeper are no settings', async () => {
  const env = {
    THREADKEEPER_SERVICE_HOST: '10.0.0.11',
    THREADKEEPER_SERVICE_PORT: '2181',
    THREADKEEPER_SERVICE_PORT_CLIENT_1: '2181',
    THREADKEEPER_PORT: 'tcp://10.0.0.11:2181',
    THREADKEEPER_PORT_2181_TCP: 'tcp://10.0.0.11:2181',
    THREADKEEPER_PORT_2181_TCP_PROTO: 'tcp',
    THREADKEEPER_PORT_2181_TCP_PORT: '2181',
    THREADKEEPER_PORT_2181_TCP_ADDR: '10.0.0.11',
    THREADKEEPER_ADMIN_PORT: 'tcp://10.0.0.12:8080',
  };
  const { config, origins } = await loadConfig(options({ env }));
  assert.equal([config.ensemble.clientPort, config.ensemble.adminPort], [2181, null]);
  assert.is(origins['ensemble.adminPort'], 'default');
});

load('values that do not fit together are told', async () => {
  const problems = await problemsOf({
    inline: {
      ensemble: { clientPort: 65_534, minSessionTimeoutMs: 9000, maxSessionTimeoutMs: 8000, heartbeatTimeoutMs: 150 },
    },
  });
  assert.equal(
    problems.map(({ key }) => key),
    ['ensemble.clientPort', 'ensemble.minSessionTimeoutMs', 'ensemble.heartbeatTimeoutMs'],
  );
});

load('pipelines of one topic share its propagator, and are refused if they disagree', async () => {
  const shared = { topic: 't', propagator: { use: 'memory', options: { capacity: 5 } } };
  const { config } = await loadConfig(
    options({
      inline: {
        pipelines: [
          { name: 'a', ...shared },
          { name: 'b', topic: 't' },
        ],
      },
    }),
  );
  assert.equal(config.pipelines[1]?.propagator, shared.propagator);
  const problems = await problemsOf({
    inline: {
      pipelines: [
        { name: 'a', ...shared },
        { name: 'a', topic: 't', propagator: { use: 'log' } },
      ],
    },
  });
  assert.equal(
    problems.map(({ key }) => key),
    ['pipelines[1].propagator', 'pipelines[1].name'],
  );
});

load('a missing file, a broken one and a list are reported with the file', async () => {
  const missing = join(directory, 'none.json');
  assert.is((await problemsOf({ file: missing }))[0]?.found, 'no such file');
  const broken = await put('broken.json', '{ "ensemble": ');
  assert.match((await problemsOf({ file: broken }))[0]?.found ?? '', /^an error: line 1, column 15: expected a value/);
  const list = await put('list.json', []);
  assert.is((await problemsOf({ file: list }))[0]?.expected, 'an object');
  const brokenYaml = await put('broken.yaml', 'ensemble: [');
  assert.is((await problemsOf({ file: brokenYaml }))[0]?.origin, brokenYaml);
});

load('THREADKEEPER_CONFIG names the file, unless the caller does', async () => {
  const byVariable = await put('a.json', { ensemble: { replicas: 1 } });
  const byHand = await put('b.json', { ensemble: { replicas: 5 } });
  const env = { THREADKEEPER_CONFIG: byVariable };
  assert.is((await loadConfig(options({ env }))).config.ensemble.replicas, 1);
  assert.is((await loadConfig(options({ env, file: byHand }))).config.ensemble.replicas, 5);
});

load('variables may have upper case, quotes, and a Windows line end', async () => {
  const ensembleOf = async (env: Readonly<Record<string, string>>) =>
    (await loadConfig(options({ env }))).config.ensemble;
  for (const word of ['TRUE', 'True', '1', '"true"', 'true\r']) {
    assert.is((await ensembleOf({ THREADKEEPER_IN_MEMORY: word })).inMemory, true, word);
  }
  assert.is((await ensembleOf({ THREADKEEPER_FORCE_SYNC: 'FALSE' })).forceSync, false);
  assert.is((await ensembleOf({ THREADKEEPER_CLIENT_PORT: "'2281'\r" })).clientPort, 2281);
  for (const path of ['"/x"', '/x\r']) {
    assert.is((await ensembleOf({ THREADKEEPER_DATA_DIR: path })).dataDir, '/x', path);
  }
  assert.is((await ensembleOf({ THREADKEEPER_TLS_KEY_PASSWORD: '"quoted"\r' })).tlsKeyPassword, '"quoted"');
  assert.is((await ensembleOf({ THREADKEEPER_IN_MEMORY: 'true  ', THREADKEEPER_DATA_DIR: '/x ' })).dataDir, '/x');
});

load('a variable in another encoding is refused, and so is a comment after a new path', async () => {
  // What Node.js makes of bytes that are not UTF-8.
  const garbled = await problemsOf({ env: { THREADKEEPER_DATA_DIR: '/gr\ufffd\ufffde' } });
  assert.equal(
    garbled.map(({ key, expected, found }) => [key, expected, found]),
    [['THREADKEEPER_DATA_DIR', 'text in UTF-8', 'another encoding']],
  );
  const commented = options({ env: { THREADKEEPER_DATA_DIR: 'x  # fast disk' } });
  await assert.rejects(loadConfig(commented), /expected a path without a comment/);
  await mkdir(join(directory, 'x  # fast disk'));
  assert.is((await loadConfig(commented)).config.ensemble.dataDir, join(directory, 'x  # fast disk'));
});

load('a YAML file without settings means all defaults', async () => {
  for (const text of ['', '# ensemble:\n#   replicas: 5\n']) {
    const file = await put('commented.yaml', text);
    assert.is((await loadConfig(options({ file }))).config.ensemble.replicas, 3);
  }
});

load('beside connect, each setting of replicas is refused where it was said, and no default is', async () => {
  const { config } = await loadConfig(
    options({ inline: { ensemble: { connect: 'zk1,zk2:2182/app', adminPort: 8080, ui: { port: 8090 } } } }),
  );
  assert.equal([config.ensemble.servers, config.ensemble.replicas], [[], 0]);
  const problems = await problemsOf({
    inline: { ensemble: { connect: 'zk1:2181', dataDir: './data', tlsCaFile: './ca.pem' } },
    env: { THREADKEEPER_CLIENT_PORT: '2181' },
    flags: { replicas: 3 },
  });
  assert.equal(
    problems.map(({ origin, key }) => `${origin} ${key}`),
    [
      '--replicas ensemble.replicas',
      'THREADKEEPER_CLIENT_PORT ensemble.clientPort',
      'the program ensemble.dataDir',
      'the program ensemble.tlsCaFile',
    ],
  );
  assert.match(problems.at(-1)?.expected ?? '', 'connectTls');
});

load('connect must name servers, and a key needs its certificate', async () => {
  for (const connect of ['', 'zk1:0', 'zk1:2181//app']) {
    const problems = await problemsOf({ inline: { ensemble: { connect } } });
    assert.equal(
      problems.map(({ key }) => key),
      ['ensemble.connect'],
    );
  }
  const inline = { ensemble: { connect: 'zk1', connectTls: true, tlsKeyFile: './my.key' } };
  assert.equal(
    (await problemsOf({ inline })).map(({ key }) => key),
    ['ensemble.tlsCertFile'],
  );
});

load('~ is the home directory, unless a folder of that name holds the data already', async () => {
  const inline = { ensemble: { dataDir: '~/threadkeeper-of-nobody' } };
  const dataDirOf = async (): Promise<string> => (await loadConfig(options({ inline }))).config.ensemble.dataDir;
  assert.is(await dataDirOf(), join(homedir(), 'threadkeeper-of-nobody'));
  await mkdir(join(directory, '~/threadkeeper-of-nobody'), { recursive: true });
  assert.is(await dataDirOf(), join(directory, '~/threadkeeper-of-nobody'));
});

load.run();
