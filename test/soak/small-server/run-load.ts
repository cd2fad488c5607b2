/** Runs a load in a process with little memory, and starts that again when it runs out of memory, as a process manager does. */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { containerEnv, watchMemory } from './container.ts';
import type { Figures, LoadName } from './loads.ts';

/** After five crashes, tasks run alone. */
const CRASHES_MAX = { usual: 2, ambush: 5 } as const;

type Limit = { readonly heapMiB: number } | { readonly containerMiB: number };

/** @throws Error if the process fails otherwise, or keeps crashing */
export async function runLoad(name: LoadName, size: number, limit: Limit): Promise<{ figures: Figures; log: string }> {
  const directory = makeTemporaryDirectory('small-server');
  try {
    const limited =
      'heapMiB' in limit
        ? { execArgv: [`--max-old-space-size=${limit.heapMiB}`, '--max-semi-space-size=8'] }
        : { env: containerEnv(directory.path, limit.containerMiB) };
    const options = { ...limited, cwd: directory.path, silent: true };
    for (let crashes = 0; ; crashes += 1) {
      const child = fork(new URL('./loads.js', import.meta.url), [name, String(size)], options);
      const watched = 'containerMiB' in limit ? watchMemory(child, limit.containerMiB) : null;
      const end = (): boolean => child.kill('SIGKILL');
      const sent: Figures[] = [];
      let log = '';
      child.on('message', (figures: Figures) => sent.push(figures));
      for (const output of [child.stdout, child.stderr]) output?.on('data', (text) => (log += text));
      process.once('exit', end);
      await once(child, 'close').finally(() => process.off('exit', end));
      if (sent.length > 0)
        return { figures: { ...sent[0], ...(watched && { chargedMiB: watched.peakMiB }), crashes }, log };
      if (
        crashes === CRASHES_MAX[name === 'ambush' ? name : 'usual'] ||
        !(child.killed || log.includes('heap out of memory'))
      )
        throw new Error(`${name} has failed:\n${log}`);
    }
  } finally {
    directory.remove();
  }
}
