/** Modules that a compiler turned into CommonJS are plugins, schemas and configurations like any other. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readConfigFile } from '../../../../runtime/app/config/find.ts';
import { PluginLoader } from '../../../../runtime/pipelines/base/plugins/plugin-loader.ts';
import { loadStandardSchema } from '../../../../runtime/pipelines/base/schemas/validator.ts';
import { assert, suite } from '../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';

const t = suite('runtime/default-export');

const directory = makeTemporaryDirectory('default-export');
t.after(() => directory.remove());

/** As tsc writes `export default …` with "module": "commonjs". */
function compiled(name: string, exported: string): string {
  const path = join(directory.path, name);
  const text = `"use strict";\nObject.defineProperty(exports, "__esModule", { value: true });\nexports.default = ${exported};\n`;
  writeFileSync(path, text);
  return path;
}

t('a plugin, and a function that returns one', async () => {
  const log = { info: () => undefined, warn: () => undefined };
  const loader = new PluginLoader({ directory: directory.path, thread: 'main', log, report: () => undefined });
  await loader.load(compiled('plain.cjs', "{ name: 'plain', apply() {} }"), undefined);
  await loader.load(compiled('made.cjs', '(options) => ({ name: options.name, apply() {} })'), { name: 'made' });
  assert.equal([...loader.plugins.keys()], ['plain', 'made']);
});

t('a schema', async () => {
  const schema = "{ '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } }";
  assert.ok('~standard' in (await loadStandardSchema(compiled('schema.cjs', schema))));
});

t('a configuration', async () => {
  const file = await readConfigFile(compiled('threadkeeper.config.cjs', '{ ensemble: { replicas: 1 } }'));
  assert.equal(file?.content, { ensemble: { replicas: 1 } });
});

t.run();
