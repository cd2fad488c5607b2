/** Runs seeds for a test, in a process of their own: the world takes over uncaught errors, and needs the event loop for itself. */

import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { assert } from '../support/suite.ts';

const RUNNER = fileURLToPath(new URL('./run.js', import.meta.url));

/**
 * @param args  those of run.ts
 * @returns what it has printed
 */
export async function expectToPass(...args: readonly string[]): Promise<string> {
  const { error, output } = await new Promise<{ error: Error | null; output: string }>((resolve) => {
    execFile(process.execPath, [RUNNER, '--shrink=0', ...args], (error, stdout, stderr) =>
      resolve({ error, output: `${stdout}${stderr}` }),
    );
  });
  if (error !== null) assert.unreachable(output);
  return output;
}
