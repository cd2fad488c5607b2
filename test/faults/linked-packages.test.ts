/**
 * pnpm and `npm link` install packages as symbolic links. Node.js stops following them when it resolves an import right after
 * a `stat` of a socket, and then does not find the package's dependencies.
 */

import { type SpawnSyncReturns, spawnSync } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';

const ENTRY = import.meta.resolve('threadkeeper');
const CONFIG = JSON.stringify({ ensemble: { clientPort: 0, inMemory: true, replicas: 1 } });

const linked = suite('faults/linked packages');

let directory: TemporaryDirectory;

linked.before.each(() => {
  directory = makeTemporaryDirectory('linked');
  const store = join(directory.path, 'store', 'node_modules');
  const sources = { direct: "export { default } from 'indirect';", indirect: "export default 'found';" };
  for (const [name, source] of Object.entries(sources)) {
    mkdirSync(join(store, name), { recursive: true });
    writeFileSync(join(store, name, 'package.json'), JSON.stringify({ type: 'module', main: 'index.js' }));
    writeFileSync(join(store, name, 'index.js'), source);
  }
  mkdirSync(join(directory.path, 'node_modules'));
  symlinkSync(join(store, 'direct'), join(directory.path, 'node_modules', 'direct'));
});
linked.after.each(() => directory.remove());

function run(body: string): SpawnSyncReturns<string> {
  const source = `import { start } from ${JSON.stringify(ENTRY)};\n${body}`;
  writeFileSync(join(directory.path, 'program.mjs'), source);
  const env = { ...process.env, TMPDIR: directory.path };
  return spawnSync(process.execPath, ['program.mjs'], { cwd: directory.path, env, encoding: 'utf8', timeout: 60_000 });
}

linked('a program finds them after it has removed the socket of a killed process', () => {
  const killed = run(`await start({ config: ${CONFIG} }); process.kill(process.pid, 'SIGKILL');`);
  assert.is(killed.signal, 'SIGKILL', killed.stderr);
  const { stdout, stderr } = run(`
    const runtime = await start({ config: ${CONFIG} });
    console.log((await import('direct')).default);
    await runtime.close();`);
  assert.is(stdout, 'found\n', stderr);
});

linked.run();
