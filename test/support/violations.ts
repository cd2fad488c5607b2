/**
 * Importing this file turns on the product's expensive invariants, in this process and in the threads and processes that it starts.
 * A pipeline catches a violation and halts, so a test might not notice it. ledger.ts fails every file that leaves one here.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { VIOLATIONS_FILE_VARIABLE } from '../../runtime/kit/test-checks.ts';

/** It exists only after a violation. */
const file = join(tmpdir(), `threadkeeper-violations-${process.pid}-${Date.now()}`);
process.env[VIOLATIONS_FILE_VARIABLE] = file;

/** The violations since the last call, each with its stack. */
export function takeViolations(): string[] {
  if (!existsSync(file)) return [];
  const lines = readFileSync(file, 'utf8').split('\n').filter(Boolean);
  rmSync(file);
  return lines.map((line): string => JSON.parse(line));
}
