/** Asks before a command does what cannot be taken back. */

import { createInterface } from 'node:readline';

/** The end of the input means no. */
export async function confirm(question = 'Delete this permanently?'): Promise<boolean> {
  process.stderr.write(`${question} [y/N] `);
  const lines = createInterface({ input: process.stdin });
  try {
    for await (const line of lines) return /^y(es)?$/i.test(line.trim());
    return false;
  } finally {
    lines.close();
    if (!process.stdin.isTTY) process.stderr.write('\n');
  }
}
