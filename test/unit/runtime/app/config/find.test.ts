import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, realpath, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, extname, join } from 'node:path';
import { getDefaultSearchPlaces } from 'cosmiconfig';
import { findConfigFile, readConfigFile, SEARCH_PLACES } from '../../../../../runtime/app/config/find.ts';
import { inspectConfig, loadConfig } from '../../../../../runtime/app/config/load.ts';
import { assert, suite } from '../../../../support/suite.ts';

const find = suite('runtime/config/find');

let directory = '';
find.before.each(async () => {
  directory = await realpath(await mkdtemp(join(tmpdir(), 'threadkeeper-find-')));
});
find.after.each(async () => {
  await rm(directory, { recursive: true });
});

async function put(name: string, content: string | Buffer): Promise<string> {
  const path = join(directory, name);
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, content);
  return path;
}

function contentFor(place: string): string {
  const value = JSON.stringify({ from: place });
  if (place === 'package.json') return JSON.stringify({ name: 'x', threadkeeper: { from: place } });
  if (extname(place) === '.cjs') return `module.exports = ${value};\n`;
  return ['.js', '.mjs', '.ts'].includes(extname(place)) ? `export default ${value};\n` : value;
}

find('every place of cosmiconfig is found and read, each before the later ones', async () => {
  const own = ['cosmiconfig.json', 'threadkeeper.config.json', 'threadkeeper.config.yaml', 'threadkeeper.config.yml'];
  assert.equal([...SEARCH_PLACES].sort(), [...getDefaultSearchPlaces('threadkeeper'), ...own].sort());
  assert.equal(SEARCH_PLACES.slice(-own.length), own);
  await put('package.json', JSON.stringify({ name: 'x', type: 'module' }));
  // Placed from the last to the first: each one must win over all those that are there already.
  for (const place of [...SEARCH_PLACES].reverse()) {
    const path = await put(place, contentFor(place));
    const ours = await findConfigFile(directory);
    assert.equal(ours, { path, content: { from: place }, imports: [] }, place);
  }
});

const load = (env: Record<string, string> = {}) => loadConfig({ cwd: directory, env });

find('a file that looks like a configuration and is not read refuses the start', async () => {
  for (const name of ['threadkeeper.js', 'threadkeeper.log', '.threadkeeper/x']) await put(name, '{}');
  assert.is((await load()).file, null);
  for (const name of ['.threadkeeperrc.jsonc', 'threadkeeper.config.mts', '.config/threadkeeper.yaml']) {
    const path = await put(name, name.endsWith('ts') ? 'export default {};' : '{}');
    await assert.rejects(load(), /expected a name that a start looks for.*THREADKEEPER_CONFIG/, name);
    assert.is((await load({ THREADKEEPER_CONFIG: name })).file, path);
    await rm(path);
  }
});

find('a second rc file refuses the start, unless the first imports it or you choose one', async () => {
  await put('threadkeeper.config.json', '{ "ensemble": { "clientPort": 2190 } }');
  await put('.threadkeeperrc', '');
  await assert.rejects(load(), /threadkeeper\.config\.json: .*only one rc file.*beside \.threadkeeperrc$/);
  assert.is((await load({ THREADKEEPER_CONFIG: 'threadkeeper.config.json' })).config.ensemble.clientPort, 2190);
  await put('.threadkeeperrc', '$import: ./threadkeeper.config.json');
  assert.is((await load()).config.ensemble.clientPort, 2190);
  await put('package.json', '{ "threadkeeper": { "ensemble": { "clientPort": 2191 } } }');
  await assert.rejects(load(), /beside package\.json/);
  // Commands still find the process that runs.
  assert.is((await inspectConfig({ cwd: directory, env: {} })).loaded.config.ensemble.clientPort, 2191);
});

find('a broken link or a directory in the place of the rc file refuses the start', async () => {
  for (const name of ['.threadkeeperrc.json', 'threadkeeper.config.mjs', 'package.json', '.config']) {
    await symlink('unmounted/volume', join(directory, name));
    await assert.rejects(load(), /expected a link that works, found one to unmounted.volume/, name);
    await rm(join(directory, name));
  }
  await mkdir(join(directory, '.threadkeeperrc.json'));
  await assert.rejects(load(), /found a directory/);
});

find('a configuration in a file that tools share refuses the start, and those of other tools do not', async () => {
  for (const [name, ours, foreign] of [
    ['.config/config.json', '{"threadkeeper": {}}', '{ not JSON'],
    ['.config/config.yml', 'threadkeeper:\n  strict: true', 'prettier:\n  threadkeeper: 1'],
    ['package.yaml', 'threadkeeper: {}', 'dependencies:\n  threadkeeper: 0.3.0'],
    ['.config/config.mjs', 'export default { threadkeeper: {} };', 'import "threadkeeper";'],
  ] as const) {
    await put(name, ours);
    await assert.rejects(load(), /expected the configuration in \.threadkeeperrc\.json: move it there/, name);
    await put(name, foreign);
    assert.is((await load()).file, null, name);
  }
});

find("a file in cosmiconfig's searchPlaces refuses the start", async () => {
  await put('package.json', '{ "cosmiconfig": { "searchPlaces": ["settings/{name}.yml"] } }');
  assert.is((await load()).file, null);
  await put('settings/threadkeeper.yml', 'strict: true');
  await assert.rejects(load(), /a name that a start looks for.*found settings.threadkeeper\.yml/);
});

find('a package.json without our property is skipped', async () => {
  await put('package.json', '{"name":"x"}');
  assert.is(await findConfigFile(directory), null);
  const path = await put('cosmiconfig.json', '{}');
  assert.is((await findConfigFile(directory))?.path, path);
});

find('$import merges files of any kind, also when they are read again', async () => {
  await put('base/a.json', Buffer.from('\ufeff// base\n{ "ensemble": { "replicas": 5, "host": "h" } }', 'utf16le'));
  await put('base/b.mjs', 'export default { $import: "./a.json", plugins: Object.freeze(["b"]) };');
  const content = { ensemble: { replicas: 1, host: 'h' }, plugins: ['b', 'own'] };
  const own = { $import: './base/b.mjs', ensemble: { replicas: 1 }, plugins: ['own'] };
  for (const place of ['cosmiconfig.json', '.threadkeeperrc.yaml', 'package.json']) {
    const path = await put(place, JSON.stringify(place === 'package.json' ? { threadkeeper: own } : own));
    const imports = ['base/a.json', 'base/b.mjs'].map((name) => join(directory, name));
    assert.equal(await findConfigFile(directory), { path, content, imports }, place);
    assert.equal(await readConfigFile(path, { isAgain: true }), { path, content, imports }, place);
  }
});

find('a missing, broken or circular import is an error, not a reason to search on', async () => {
  await put('cosmiconfig.json', '{}');
  await put('.threadkeeperrc.yaml', '$import: ./other.json');
  await assert.rejects(findConfigFile(directory), /other\.json.*no such file/);
  await put('other.json', '{"a" 1}');
  await assert.rejects(findConfigFile(directory), /other\.json.*line 1/);
  await put('other.json', '{"$import": ".threadkeeperrc.yaml"}');
  await assert.rejects(findConfigFile(directory), /Circular import/);
  await put('other.json', '\n');
  await assert.rejects(findConfigFile(directory), /other\.json.*expected a value/);
  await put('.threadkeeperrc.yaml', '$import: ./blank.yaml\nstrict: true');
  await put('blank.yaml', '\n');
  assert.equal((await findConfigFile(directory))?.content, { strict: true });
});

find("another tool's module in .config never runs", async () => {
  const cwd = process.cwd();
  // cosmiconfig would look for it in the working directory.
  process.chdir(directory);
  try {
    await put('base.json', '{"strict": true}');
    for (const name of ['config.ts', 'config.js', 'config.cjs', 'config.mjs']) {
      const foreign = await put(`.config/${name}`, "process.getBuiltinModule('node:fs').writeFileSync('has-run', '');");
      assert.is((await load()).file, null);
      const path = await put('.threadkeeperrc.yaml', '$import: ./base.json');
      assert.is((await load()).file, path);
      assert.equal((await readConfigFile(path, { isAgain: true }))?.content, { strict: true });
      assert.is(existsSync('has-run'), false, name);
      await Promise.all([rm(foreign), rm(path)]);
    }
  } finally {
    process.chdir(cwd);
  }
});

find(
  'pipelines and plugins are concatenated, and every other list and the users replace the imported ones',
  async () => {
    const configOf = (name: string) => {
      const propagator = { use: 'kafka', options: { brokers: [`${name}:9092`] } };
      const ensemble = {
        servers: [{ id: 1, host: name }],
        saslUsers: { [name]: 'secret' },
        saslSuperUsers: [name],
        kafkaSasl: [name],
        fourLetterWords: [name],
      };
      return { ensemble, propagator, topics: { plugins: { propagator } }, plugins: [name], pipelines: [name] };
    };
    await put('staging.json', JSON.stringify(configOf('staging')));
    const path = await put('production.json', JSON.stringify({ $import: './staging.json', ...configOf('production') }));
    const both = ['staging', 'production'];
    const content = { ...configOf('production'), plugins: both, pipelines: both };
    assert.equal((await readConfigFile(path))?.content, content);
  },
);

find('a file with its own users has to set each super user and each source of users that it would import', async () => {
  const production = (ensemble: object) => put('production.json', JSON.stringify({ $import: './dev.json', ensemble }));
  const saslUsers = { billing: 'secret' };
  for (const [name, value, none] of [
    ['saslSuperUsers', ['admin'], []],
    ['superDigest', 'super:hash', null],
    ['x509SuperUser', 'CN=dev', null],
    ['jaasFile', './jaas.conf', null],
  ] as const) {
    await put('dev.json', JSON.stringify({ ensemble: { [name]: value } }));
    const refusal = new RegExp(
      `production.json: ensemble.${name}: .*Write .+ for none, found the one from .*dev.json$`,
    );
    await assert.rejects(readConfigFile(await production({ saslUsers })), refusal);
    for (const ensemble of [
      { saslUsers, [name]: none },
      { saslUsers, [name]: value },
    ])
      assert.equal((await readConfigFile(await production(ensemble)))?.content, { ensemble });
    assert.equal((await readConfigFile(await production({})))?.content, { ensemble: { [name]: value } });
  }
  await put('dev.json', JSON.stringify({ ensemble: { saslUsers, saslSuperUsers: [], superDigest: 'super:hash' } }));
  await put('users.json', JSON.stringify({ ensemble: { jaasFile: './jaas.conf' } }));
  const main = { $import: ['./dev.json', './users.json'], ensemble: { superDigest: null } };
  const path = await put('main.json', JSON.stringify(main));
  await assert.rejects(readConfigFile(path), /^[^\n]*users\.json: ensemble\.saslUsers: [^\n]*$/);
});

find("an imported file's paths of code start in its own folder, and its paths of data in the main one", async () => {
  const configOf = (code: string) => ({
    ensemble: { dataDir: './data' },
    plugins: [code, [code, { file: './audit.log' }], 'a-package'],
    topics: { orders: { propagator: code } },
    pipelines: [
      code,
      { name: 'p', generator: { use: code, options: { use: './x' } }, operators: [code], handler: code },
    ],
  });
  await put('node_modules/house-rules/package.json', '{ "main": "./rc.json" }');
  await put('node_modules/house-rules/rc.json', JSON.stringify(configOf('./audit.mjs')));
  await put('shared/base.json', '{ "$import": "house-rules" }');
  const path = await put('rc.json', '{ "$import": "./shared/base.json" }');
  assert.equal((await readConfigFile(path))?.content, configOf('./node_modules/house-rules/audit.mjs'));
});

find('an imported path of code that was written for the main folder is refused, with the path to write', async () => {
  await put('audit.mjs', '');
  await put('shared/base.json', '{ "plugins": ["./audit.mjs"] }');
  const path = await put('rc.json', '{ "$import": "./shared/base.json" }');
  await assert.rejects(readConfigFile(path), /base\.json.*write \.\.\/audit\.mjs/);
  await put('shared/base.json', '{ "plugins": ["../audit.mjs"] }');
  assert.equal((await readConfigFile(path))?.content, { plugins: ['./audit.mjs'] });
});

find('a changed CommonJS file is read again too', async () => {
  const path = await put('.threadkeeperrc.cjs', 'module.exports = { a: 1 };');
  assert.equal((await findConfigFile(directory))?.content, { a: 1 });
  await put('.threadkeeperrc.cjs', 'module.exports = { a: 2 };');
  assert.equal((await readConfigFile(path, { isAgain: true }))?.content, { a: 2 });
});

find('YAML is read', async () => {
  const path = await put('.threadkeeperrc.yaml', 'ensemble:\n  replicas: 5\n');
  assert.equal((await readConfigFile(path))?.content, { ensemble: { replicas: 5 } });
});

find('YAML may have merges, dates, only comments, and a closing bracket below its key', async () => {
  for (const [text, content] of [
    ['a: &base { x: 1, y: 2 }\nb:\n  y: 3\n  <<: *base\n', { a: { x: 1, y: 2 }, b: { y: 3, x: 1 } }],
    ['# ensemble:\n#   replicas: 1\n', {}],
    ['---\n# nothing yet\n', {}],
    ['from: 2024-01-02\ntext: "2024-01-02"', { from: new Date('2024-01-02T00:00:00Z'), text: '2024-01-02' }],
    ['a:\n  b: [\n    1,\n  2\n  ]\n  c: "x\ny"\nd: {\n  e: 1\n}\n', { a: { b: [1, 2], c: 'x y' }, d: { e: 1 } }],
    ['a: [0b101, -0x1f, 017, 1_000, yes]', { a: [5, -31, 17, '1_000', 'yes'] }],
  ] as const)
    assert.equal((await readConfigFile(await put('rc.yaml', text)))?.content, content, text);
  await assert.rejects(readConfigFile(await put('rc.yaml', 'a: 1\n---\nb: 2')), /expected one YAML document/);
  for (const unclosed of ['a: [1,\n', 'a: [1\nb: 2\n', 'a: "x\nb: 2\n'])
    await assert.rejects(readConfigFile(await put('rc.yaml', unclosed)), /can be read, found an error/, unclosed);
});

find('JSON and YAML may have comments, byte-order marks and Windows line ends', async () => {
  const json = '// ours\r\n{ "a": "Zoë", /* one */ "b": [1, 2,], }\r\n';
  const yaml = 'a: Zoë\r\nb:\r\n  - 1\r\n  - 2\r\n';
  for (const [name, text] of [
    ['rc.json', json],
    ['RC.JSON', json],
    ['rc.jsonc', json],
    ['my-package.json', json],
    ['.threadkeeperrc', json],
    ['rc.yaml', yaml],
    ['RC.YML', yaml],
    ['.threadkeeperrc', yaml],
    ['.threadkeeperrc', '{a: Zoë, b: [1, 2]}'],
  ] as const) {
    for (const content of [text, `\ufeff${text}`, Buffer.from(`\ufeff${text}`, 'utf16le')]) {
      const path = await put(name, content);
      assert.equal((await readConfigFile(path))?.content, { a: 'Zoë', b: [1, 2] }, `${name}: ${text}`);
    }
    const latin = await put(name, Buffer.from(text, 'latin1'));
    await assert.rejects(readConfigFile(latin), /expected text in UTF-8, found another encoding in line \d:/, name);
  }
});

find('a syntax error is reported with its line', async () => {
  for (const name of ['rc.json', '.threadkeeperrc']) {
    const path = await put(name, '{\n  // replicas\n  "a": 1\n  "b": 2\n}');
    await assert.rejects(readConfigFile(path), /line 4, column 3: expected a comma/, name);
  }
  await assert.rejects(readConfigFile(await put('rc.yaml', 'a: 1\n b: 2\n')), /\(2:3\)/);
});

find('a changed module is read again with isAgain', async () => {
  await put('package.json', '{"type":"module"}');
  for (const name of ['again.mjs', 'again.js']) {
    const path = await put(name, 'export default { ensemble: { replicas: 5 } };');
    assert.equal((await readConfigFile(path))?.content, { ensemble: { replicas: 5 } });
    await put(name, 'export default { ensemble: { replicas: 7 } };');
    // Two writes within the same tick of the file system's clock are one to it.
    await utimes(path, 1_700_000_000, 1_700_000_000);
    assert.equal((await readConfigFile(path, { isAgain: true }))?.content, { ensemble: { replicas: 7 } });
    await put(name, 'export default {');
    await assert.rejects(readConfigFile(path, { isAgain: true }), /can be imported/);
  }
});

find('a running process takes no empty file, which is perhaps being written', async () => {
  const path = await put('rc.yaml', '');
  assert.equal((await readConfigFile(path))?.content, {});
  await assert.rejects(readConfigFile(path, { isAgain: true }), /found an empty file/);
});

find.run();
