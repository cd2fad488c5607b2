/** `threadkeeper verify DIR`: checks every file of a data directory or a backup. Exit code 0 without damage, 1 with damage, 2 if it cannot begin. */

import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { isSystemError, messageOf } from '../../core/kit/errors.ts';
import { isBucket } from '../app/data/continuous-backup/open-location.ts';
import { type Verdict, verifyDirectory } from '../app/data/directory/verify-directory.ts';
import { DirectoryInUseError, isStorageError } from '../kit/files/storage-errors.ts';
import { ExitCode } from './base/exit-code.ts';
import { mebibytes, progressLine } from './base/progress.ts';
import type { RestoreFlags } from './restore.ts';

interface VerifyFlags extends RestoreFlags {
  readonly logDir?: string;
  readonly storeDir?: string;
  readonly json: boolean;
}

export async function runVerify(target: string, flags: VerifyFlags): Promise<ExitCode> {
  if (isBucket(target) || ['head', 'moments'].some((name) => existsSync(join(target, name))))
    return await verifyContinuous(target, flags);
  try {
    return report(
      withProgress(resolve(target), resolve(flags.logDir ?? target), resolve(flags.storeDir ?? target)),
      flags,
    );
  } catch (error) {
    if (!isStorageError(error) && !isSystemError(error)) throw error;
    const hint = error instanceof DirectoryInUseError ? '\nTo check it while it runs, verify a backup of it.' : '';
    console.error(`threadkeeper: ${messageOf(error)}${hint}`);
    return ExitCode.usage;
  }
}

/** Restores a moment into a temporary directory, and checks that. */
async function verifyContinuous(from: string, flags: VerifyFlags): Promise<ExitCode> {
  const [{ reportFailure, restoreInto }, { DamagedObjectError, timeOf }] = await Promise.all([
    import('./restore.ts'),
    import('../app/data/continuous-backup/moments.ts'),
  ]);
  const folder = mkdtempSync(join(tmpdir(), 'threadkeeper-verify-'));
  try {
    const { moment } = await restoreInto(folder, { ...flags, from });
    const time = new Date(timeOf(moment)).toISOString();
    if (!flags.json) console.log(`the moment of ${time}`);
    const { findings, ...sizes } = withProgress(folder, folder);
    return report({ ...sizes, findings: findings.map((one) => ({ ...one, path: relative(folder, one.path) })) }, flags);
  } catch (error) {
    if (error instanceof DamagedObjectError) {
      const advice =
        'if you have the data directory, set ensemble.backup.to to a new location; if not, restore an earlier moment with --at';
      return report(
        { files: 0, bytes: 0, findings: [{ level: 'damage', path: error.object, problem: error.message, advice }] },
        flags,
      );
    }
    reportFailure(error);
    return ExitCode.usage;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

function report(verdict: Verdict, { json }: VerifyFlags): ExitCode {
  console.log(json ? JSON.stringify(verdict, null, 2) : formatVerdict(verdict));
  return verdict.findings.some(({ level }) => level === 'damage') ? ExitCode.failure : ExitCode.ok;
}

function withProgress(directory: string, logDirectory: string, storeDirectory = directory): Verdict {
  const progress = progressLine('checked');
  try {
    return verifyDirectory({ directory, logDirectory, storeDirectory, onProgress: progress.show });
  } finally {
    progress.end();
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
