/** Runs seeds for a test, in a process of their own: the world takes over uncaught errors, and needs the event loop for itself. */

import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { assert } from '../support/suite.ts';

const RUNNER = fileURLToPath(new URL('./run.js', import.meta.url));

/** @param args  those of run.ts */
export async function expectToPass(...args: readonly string[]): Promise<void> {
  const failure = await new Promise<string | null>((resolve) => {
    execFile(process.execPath, [RUNNER, '--shrink=0', ...args], (error, stdout, stderr) =>
      resolve(error && `${stdout}${stderr}`),
    );
  });
  if (failure !== null) assert.unreachable(failure);
}
