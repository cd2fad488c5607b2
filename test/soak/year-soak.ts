/** `npm run soak -- year`: runs year-process.ts on a small volume, in a mount namespace that ends with it. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import type { SoakOptions } from './options.ts';

const pathOf = (file: string): string => fileURLToPath(new URL(file, import.meta.url));

export async function yearSoak({ runs, months, days }: SoakOptions): Promise<string | null> {
  const directory = makeTemporaryDirectory('year');
  const mount = `mount -t tmpfs -o size=${Math.ceil(80 + runs / 2)}m tmpfs "$0" && cd "$0" && exec "$@"`;
  const heap = ['--max-old-space-size=256', '--max-semi-space-size=8', '--expose-gc'];
  const node = [process.execPath, ...heap, '--import', pathOf('../support/movable-clock.js')];
  const program = [pathOf('./year-process.js'), String(runs), String(months), String(days)];
  const child = spawn(
    'unshare',
    ['--map-root-user', '--mount', 'sh', '-c', mount, directory.path, ...node, ...program],
    {
      stdio: 'inherit',
    },
  );
  const [code, signal] = await once(child, 'exit').finally(() => directory.remove());
  return code === 0 ? null : `the year ended with ${signal ?? code}`;
}
