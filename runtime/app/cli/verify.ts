/** `threadkeeper verify DIR`: checks every file of a data directory. Exit code 0 without damage, 1 with damage, 2 if it cannot begin. */

import { resolve } from 'node:path';
import { messageOf } from '../../../core/kit/errors.ts';
import { DirectoryInUseError, isStorageError } from '../../ensemble/storage/errors.ts';
import { preciseMs } from '../../kit/clock.ts';
import { type Verdict, verifyDirectory } from '../verify-directory.ts';
import { ExitCode } from './exit-code.ts';

interface VerifyFlags {
  readonly logDir?: string;
  readonly json: boolean;
}

const TERMINAL_EVERY_MS = 100;
const LINE_EVERY_MS = 5000;
const CLEAR_LINE = '\r\x1b[K';

export function runVerify(directory: string, { logDir = directory, json }: VerifyFlags): ExitCode {
  try {
    const verdict = withProgress(resolve(directory), resolve(logDir));
    console.log(json ? JSON.stringify(verdict, null, 2) : formatVerdict(verdict));
    return verdict.findings.some(({ level }) => level === 'damage') ? ExitCode.failure : ExitCode.ok;
  } catch (error) {
    if (!isStorageError(error) && !(error instanceof Error && 'syscall' in error)) throw error;
    const hint = error instanceof DirectoryInUseError ? '\nTo check it while it runs, verify a backup of it.' : '';
    console.error(`threadkeeper: ${messageOf(error)}${hint}`);
    return ExitCode.usage;
  }
}

/** Progress goes to standard error: one line that changes on a terminal, otherwise a new one every few seconds. */
function withProgress(directory: string, logDirectory: string): Verdict {
  const { isTTY } = process.stderr;
  let dueMs = 0;
  const onProgress = (bytes: number, totalBytes: number): void => {
    if (preciseMs() < dueMs) return;
    dueMs = preciseMs() + (isTTY ? TERMINAL_EVERY_MS : LINE_EVERY_MS);
    const text = `checked ${mebibytes(bytes)} of ${mebibytes(totalBytes)} MiB`;
    process.stderr.write(isTTY ? `${CLEAR_LINE}${text}` : `${text}\n`);
  };
  try {
    return verifyDirectory({ directory, logDirectory, onProgress });
  } finally {
    if (isTTY) process.stderr.write(CLEAR_LINE);
  }
}

function formatVerdict({ files, bytes, findings }: Verdict): string {
  const lines = findings.map(
    ({ level, path, problem, advice }) => `${level.padEnd(6)}  ${path}\n        ${problem}\n        ${advice}`,
  );
  const count = new Set(findings.filter(({ level }) => level === 'damage').map(({ path }) => path)).size;
  return [...lines, `${files} files, ${mebibytes(bytes)} MiB: ${count === 0 ? 'no damage' : `${count} damaged`}`].join(
    '\n',
  );
}

function mebibytes(bytes: number): string {
  return (bytes / (1 << 20)).toFixed(1);
}
