/** Edited plugins beside the loaders of tsx and OpenTelemetry. */

import { execFile } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { ADD_COMMANDS, LOADERS, newUserEnvironment } from '../support/packages.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('interop/module loaders');
const project = makeTemporaryDirectory('module-loaders');

const FILES = {
  'package.json': '{ "private": true, "type": "module" }',
  'late.cjs': 'module.exports = typeof require.cache;',
  'opentelemetry.js': `import { register } from 'node:module';
    register('@opentelemetry/instrumentation/hook.mjs', import.meta.url);`,
  // The name of late.cjs is computed, so that it does not count as the plugin's own code.
  'sayer.ts': `import { existsSync, rmSync } from 'node:fs';
    import { defineHandler } from 'threadkeeper/plugin';
    import { word } from './word.ts';
    const late: string = './late.cjs';
    async function handle() {
      if (existsSync('exit')) rmSync('exit'), process.exit(1);
      return { reply: word + ' ' + (await import(late)).default };
    }
    export default defineHandler({ name: 'sayer', create: () => ({ handle }) });`,
  'host.js': `import { writeFileSync } from 'node:fs';
    import { start } from 'threadkeeper';
    const edit = (word) => writeFileSync('word.ts', 'export const word: string = "' + word + '";');
    const ensemble = { replicas: 1, inMemory: true, clientPort: 0 };
    const pipelines = [{ name: 'p', topic: 't', handler: { use: './sayer.ts', threads: 1 } }];
    edit('first');
    const runtime = await start({ config: { ensemble, pipelines }, log() {} });
    const ask = () => runtime.request('t', { type: 'x' }, { timeoutMs: 60_000 }).catch(String);
    edit('second');
    await runtime.pipelines.reload({ wanted: runtime.pipelines.config });
    const host = await import('./late.cjs').then((late) => late.default, String);
    edit('third');
    writeFileSync('exit', '');
    console.log(JSON.stringify({ host, newThread: await ask() }));
    await runtime.close();`,
  'spelled.ts': `import { defineHandler } from 'threadkeeper/plugin';
    import { a } from './a.js';
    import { b } from './b';
    export default defineHandler({ name: 'spelled', create: () => ({ handle: () => ({ reply: a + b }) }) });`,
  'spelled-host.js': `import { writeFileSync } from 'node:fs';
    import { start } from 'threadkeeper';
    const edit = (name, n) => writeFileSync(name + '.ts', 'export const ' + name + ': string = "' + name + n + '";');
    const pipelines = [0, 1].map((threads) => ({ name: 'p' + threads, topic: 't' + threads, handler: { use: './spelled.ts', threads } }));
    edit('a', 1), edit('b', 1);
    const runtime = await start({ config: { ensemble: { replicas: 1, inMemory: true, clientPort: 0 }, pipelines }, log() {} });
    for (const name of ['a', 'b']) {
      edit(name, 2);
      await runtime.pipelines.reload({ wanted: runtime.pipelines.config });
      for (const { topic } of pipelines) console.log(await runtime.request(topic, { type: 'x' }, { timeoutMs: 60_000 }));
    }
    await runtime.close();`,
};

async function run(command: string, ...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)(command, args, { cwd: project.path, env: newUserEnvironment() })).stdout.trim();
}

t.before(async () => {
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(project.path, name), text);
  await run(...ADD_COMMANDS.npm, '--ignore-scripts', ...LOADERS);
  symlinkSync(resolve(import.meta.dirname, '../../..'), join(project.path, 'node_modules/threadkeeper'));
});
t.after(() => project.remove());

for (const loader of ['tsx', './opentelemetry.js']) {
  t(
    `after a reload under ${loader}, the host and a new thread with the reloaded code can import CommonJS`,
    async () => {
      const seen = JSON.parse(await run(process.execPath, '--import', loader, 'host.js'));
      assert.equal(seen, { host: 'object', newThread: 'second object' });
    },
  );
}

t('under tsx, a reload follows ./a.js to a.ts, and ./b to b.ts', async () => {
  const said = await run(process.execPath, '--import', 'tsx', 'spelled-host.js');
  assert.equal(said.split('\n'), ['a2b1', 'a2b1', 'a2b2', 'a2b2']);
});

t.run();
