/** Runs a load in a process with a small heap, and starts that again when it runs out of memory, as a process manager does. */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import type { Figures, LoadName } from './loads.ts';

const CRASHES_MAX = 2;

/** @throws Error if the process fails otherwise, or keeps crashing */
export async function runLoad(name: LoadName, size: number, heapMiB = 256): Promise<{ figures: Figures; log: string }> {
  const directory = makeTemporaryDirectory('small-server');
  const options = {
    cwd: directory.path,
    execArgv: [`--max-old-space-size=${heapMiB}`, '--max-semi-space-size=8'],
    silent: true,
  };
  try {
    for (let crashes = 0; ; crashes += 1) {
      const child = fork(new URL('./loads.js', import.meta.url), [name, String(size)], options);
      const end = (): boolean => child.kill('SIGKILL');
      const sent: Figures[] = [];
      let log = '';
      child.on('message', (figures: Figures) => sent.push(figures));
      for (const output of [child.stdout, child.stderr]) output?.on('data', (text) => (log += text));
      process.once('exit', end);
      await once(child, 'close').finally(() => process.off('exit', end));
      if (sent.length > 0) return { figures: { ...sent[0], crashes }, log };
      if (crashes === CRASHES_MAX || !log.includes('heap out of memory'))
        throw new Error(`${name} has failed:\n${log}`);
    }
  } finally {
    directory.remove();
  }
}
