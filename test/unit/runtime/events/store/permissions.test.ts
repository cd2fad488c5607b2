/** Who may read a store, and what a process says if it may not write one. */
import { execFileSync } from 'node:child_process';
import { chmodSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { openStore } from '../../../../../runtime/events/store/open-store.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const t = suite('store/permissions');
const root = makeTemporaryDirectory('store-permissions');
t.after(() => root.remove());

t('a new storeDir is closed to other users', async () => {
  const storeDir = join(root.path, 'new');
  await (await openStore({ directory: join(storeDir, 'orders'), cacheBytes: 0 })).close();
  assert.is(statSync(storeDir).mode & 0o777, 0o700);
});

t('a store that the process may not write is refused with its path, owner and mode', async () => {
  const directory = join(root.path, 'foreign');
  await (await openStore({ directory, cacheBytes: 0 })).close();
  const file = join(directory, 'store.sqlite');
  chmodSync(root.path, 0o755);
  chmodSync(directory, 0o777);
  chmodSync(file, 0o444);
  // Root may write anything, so it becomes another user once the code is loaded.
  const program = `
    const { openStore } = await import('#tested/runtime/events/store/open-store.js');
    await (await openStore({ directory: ${JSON.stringify(join(root.path, 'own'))}, cacheBytes: 0 })).close();
    if (process.getuid() === 0) process.setuid(65534);
    await openStore({ directory: ${JSON.stringify(directory)}, cacheBytes: 0 }).catch((error) => console.log(error.message));`;
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', program], { cwd: import.meta.dirname });
  assert.match(String(output), `${file} belongs to user ${process.getuid?.()} with mode 444`);
});

t.run();
