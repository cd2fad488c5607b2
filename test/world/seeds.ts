/** Runs seeds for a test, in a process of their own: the world takes over uncaught errors, and needs the event loop for itself. */

import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { assert } from '../support/suite.ts';

const RUNNER = fileURLToPath(new URL('./run.js', import.meta.url));

/** @param args  those of run.ts */
export function runSeeds(...args: readonly string[]): Promise<{ hasPassed: boolean; output: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [RUNNER, '--shrink=0', ...args], (error, stdout, stderr) =>
      resolve({ hasPassed: error === null, output: `${stdout}${stderr}` }),
    );
  });
}

/** @returns what it has printed */
export async function expectToPass(...args: readonly string[]): Promise<string> {
  const { hasPassed, output } = await runSeeds(...args);
  if (!hasPassed) assert.unreachable(output);
  return output;
}
