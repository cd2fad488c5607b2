import { once } from 'node:events';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { assert, suite } from '../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';

const t = suite('runtime/code-cache');
const folder = makeTemporaryDirectory('code');
t.after(() => folder.remove());

const MODULE = new URL('../../../../runtime/kit/code-cache.js', import.meta.url);

/** On a new thread, because V8 remembers what it has compiled. @returns the script's value */
async function run(source: string, path = join(folder.path, 'a')): Promise<number> {
  const program = `import('${MODULE}').then(({ CodeCache }) => {
    process.exitCode = new CodeCache(${JSON.stringify(path)}, 60000).run('a.js', '${source}');
  })`;
  return (await once(new Worker(program, { eval: true }), 'exit'))[0];
}

t('kept code is used again, unless it is damaged or its source has changed', async () => {
  assert.is(await run('20 + 1'), 21);
  const file = join(folder.path, readdirSync(folder.path).join());
  const { ino } = statSync(file);
  assert.equal([await run('20 + 1'), statSync(file).ino], [21, ino]);
  assert.is(await run('20 + 2'), 22);
  const good = readFileSync(file);
  for (const damaged of [
    Buffer.alloc(0),
    Buffer.alloc(50, 255),
    good.subarray(0, 100),
    Buffer.from(good).fill(255, 120, good.length - 20),
  ]) {
    writeFileSync(file, damaged);
    assert.is(await run('20 + 2'), 22);
    assert.not(readFileSync(file).equals(damaged));
  }
});

t('a script runs where its code cannot be kept', async () => {
  assert.is(await run('20 + 3', join(folder.path, 'missing/a')), 23);
});

t.run();
