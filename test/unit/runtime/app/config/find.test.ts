import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, realpath, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, extname, join } from 'node:path';
import { getDefaultSearchPlaces } from 'cosmiconfig';
import { ConfigError } from '../../../../../core/kit/errors.ts';
import { findConfigFile, readConfigFile, SEARCH_PLACES } from '../../../../../runtime/app/config/find.ts';
import { loadConfig } from '../../../../../runtime/app/config/load.ts';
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
    // TypeScript needs a newer Node than the oldest we serve, and has a test of its own.
    if (extname(place) === '.ts') continue;
    const path = await put(place, contentFor(place));
    const ours = await findConfigFile(directory);
    assert.equal(ours, { path, content: { from: place } }, place);
  }
});

find('a file that looks like a configuration and is not used is named, with the reason', async () => {
  const warnings = async (file?: string) =>
    (await loadConfig({ cwd: directory, env: {}, ...(file === undefined ? {} : { file }) })).warnings;
  for (const name of ['threadkeeper.json', 'threadkeeper.js', 'threadkeeper.log', '.threadkeeper/x'])
    await put(name, '{}');
  assert.equal(await warnings(), [
    'threadkeeper.json is ignored: only a file with a name such as threadkeeper.config.json is found. Rename it, or pass its path',
  ]);
  await put('threadkeeper.config.json', '{ "$import": "./threadkeeper.json" }');
  assert.equal(await warnings(), []);
  await put('.threadkeeperrc', '{ "$import": "./threadkeeper.json" }');
  assert.equal(await warnings(), [
    'threadkeeper.config.json is ignored: the configuration is .threadkeeperrc. To use the other file, pass its path',
  ]);
  assert.equal(await warnings('threadkeeper.config.json'), []);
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
    assert.equal(await findConfigFile(directory), { path, content }, place);
    assert.equal(await readConfigFile(path, { isAgain: true }), { path, content }, place);
  }
});

find('a missing, broken or circular import is an error, not a reason to search on', async () => {
  await put('cosmiconfig.json', '{}');
  await put('.threadkeeperrc.yaml', '$import: ./other.json');
  await assert.rejects(findConfigFile(directory), /other\.json.*no such file/);
  await put('other.json', '{"a" 1}');
  await assert.rejects(findConfigFile(directory), /other\.json.*line 1/);
  await put('other.json', '{"$import": ".threadkeeperrc.yaml"}');
  await assert.rejects(findConfigFile(directory), /no circular import/);
});

find("another tool's configuration is neither run nor read", async () => {
  const cwd = process.cwd();
  process.chdir(directory);
  try {
    await put('.config/config.cjs', "require('node:fs').writeFileSync('has-run', '');");
    await put('base.json', '{"a": 1}');
    await put('.threadkeeperrc.yaml', '$import: ./base.json');
    assert.equal((await findConfigFile(directory))?.content, { a: 1 });
    assert.is(existsSync('has-run'), false);
  } finally {
    process.chdir(cwd);
  }
});

find('a list of addresses replaces the imported one, and other lists are concatenated', async () => {
  const configOf = (name: string) => {
    const propagator = { use: 'kafka', options: { brokers: [`${name}:9092`] } };
    const ensemble = { servers: [{ id: 1, host: name }] };
    return { ensemble, propagator, topics: { 'shop.orders': { propagator } }, plugins: [name] };
  };
  await put('staging.json', JSON.stringify(configOf('staging')));
  const path = await put('production.json', JSON.stringify({ $import: './staging.json', ...configOf('production') }));
  const content = { ...configOf('production'), plugins: ['staging', 'production'] };
  assert.equal((await readConfigFile(path))?.content, content);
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

find('TypeScript is read if Node.js supports it, and otherwise refused with the reason', async () => {
  const path = await put('threadkeeper.config.mts', 'export default {};');
  const typed = await put(
    'threadkeeper.config.ts',
    'const replicas: number = 5;\nexport default { ensemble: { replicas } };\n',
  );
  await put('package.json', '{"type":"module"}');
  assert.ok(path);
  const strips = 'typescript' in process.features && process.features.typescript !== false;
  if (strips) {
    assert.equal((await readConfigFile(typed))?.content, { ensemble: { replicas: 5 } });
    return;
  }
  await assert.rejects(
    readConfigFile(typed),
    (error: unknown) => error instanceof ConfigError && /Node\.js 22\.18/.test(error.message),
  );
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
