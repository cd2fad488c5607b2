/** Loading the engine, which a process does only once. */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { moduleUrl } from '../../../../../runtime/kit/own-files.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const t = suite('runtime/events/store/sqlite-engine');
const ENGINE = moduleUrl('../../../../../runtime/events/store/sqlite-engine.ts', import.meta.url).href;

t('it loads while another thread is blocked in a system call, and reports still work afterwards', async () => {
  const place = makeTemporaryDirectory('engine');
  // The thread reads a pipe until the main thread, which has loaded the engine by then, closes it.
  const program = `
    const { closeSync, openSync, writeSync } = require('node:fs');
    require('node:child_process').execFileSync('mkfifo', ['pipe']);
    import(${JSON.stringify(ENGINE)}).then(({ SqliteEngine }) => {
      new (require('node:worker_threads').Worker)("require('node:fs').readFileSync('pipe', 'utf8')", { eval: true });
      const pipe = openSync('pipe', 'w');
      writeSync(pipe, Buffer.alloc(1 << 20));
      const isEmpty = new SqliteEngine('.', 'write').isEmpty();
      closeSync(pipe);
      process.once('exit', () => console.log([isEmpty, 'header' in process.report.getReport()].join(' ')));
    });`;
  const options = { cwd: place.path, timeout: 25_000, killSignal: 'SIGKILL' } as const;
  const { stdout } = await promisify(execFile)(process.execPath, ['-e', program], options).finally(place.remove);
  assert.is(stdout, 'true true\n');
});

t("libsql and Node.js's own SQLite continue each other's files, also after an exit without a close", async () => {
  const place = makeTemporaryDirectory('engine');
  const program = `import(${JSON.stringify(ENGINE)}).then(async ({ SqliteEngine }) => {
    const engine = new SqliteEngine('.', 'write');
    const text = (engine.read(1) ?? '') + 'ü\\0';
    await engine.write(new Map([[1, text]]));
    console.log(text, Object.keys(require.cache).some((path) => path.includes('libsql')));
    process.exit();
  })`;
  const run = (...flags: string[]) =>
    promisify(execFile)(process.execPath, [...flags, '-e', program], { cwd: place.path });
  const hasOwn = process.versions.node.localeCompare('22.16', 'en', { numeric: true }) >= 0;
  const withLibsql = hasOwn ? ['--no-experimental-sqlite'] : [];
  try {
    const outputs = [await run(...withLibsql), await run(), await run(...withLibsql)].map(
      (one) => one.stdout + one.stderr,
    );
    assert.equal(outputs, ['ü\0 true\n', `ü\0ü\0 ${!hasOwn}\n`, 'ü\0ü\0ü\0 true\n']);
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
