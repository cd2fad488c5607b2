/** The engine in a process of its own. */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { moduleUrl } from '../../../../../runtime/kit/own-files.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const t = suite('runtime/events/store/sqlite-engine');
const ENGINE = moduleUrl('../../../../../runtime/events/store/sqlite-engine.ts', import.meta.url).href;

t('a process continues the file of one that has exited without a close, and prints no warning', async () => {
  const place = makeTemporaryDirectory('engine');
  const program = `import(${JSON.stringify(ENGINE)}).then(async ({ SqliteEngine }) => {
    const engine = new SqliteEngine('.', 'write');
    const text = (engine.read(1) ?? '\\ufeff') + 'ü\\0';
    await engine.write(new Map([[1, text]]));
    console.log(text);
    process.exit();
  })`;
  const run = () => promisify(execFile)(process.execPath, ['-e', program], { cwd: place.path });
  try {
    const outputs = [await run(), await run()].map(({ stdout, stderr }) => stdout + stderr);
    assert.equal(outputs, ['\ufeffü\0\n', '\ufeffü\0ü\0\n']);
  } finally {
    place.remove();
  }
});

t('a save needs no temporary file', async () => {
  const place = makeTemporaryDirectory('engine');
  // Such a file has no name, and stays open.
  const program = `import(${JSON.stringify(ENGINE)}).then(async ({ SqliteEngine }) => {
    const openFiles = () => require('node:fs').readdirSync('/dev/fd').length;
    const engine = new SqliteEngine('.', 'write');
    const before = openFiles();
    for (const letter of 'ab')
      await engine.write(new Map(Array.from({ length: 200 }, (_, id) => [id, letter.repeat(5000)])));
    console.log(String(openFiles() - before));
  })`;
  const running = promisify(execFile)(process.execPath, ['-e', program], { cwd: place.path });
  assert.is((await running.finally(place.remove)).stdout, '0\n');
});

t.run();
