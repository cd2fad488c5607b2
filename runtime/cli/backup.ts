/** `threadkeeper backup`: copies one moment of a running process into a folder, and shows its progress. */

import { resolve } from 'node:path';
import { sizeText } from '../../core/events/disk/disk-text.ts';
import { isSystemError, messageOf } from '../../core/kit/errors.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { formatZxid } from '../../core/kit/zxid.ts';
import { BackupRun, type CopyProgress } from '../app/data/backup/copy.ts';
import type { BackupPoint, MomentFile, PartitionEnd } from '../app/data/backup/moment.ts';
import { BackupError, LINKS_PREFIX } from '../app/data/directory/folder.ts';
import type { AdminClient } from '../kit/admin/admin-client.ts';
import { systemCodeOf } from '../kit/files/storage-errors.ts';
import { type AskFlags, ask, asking, askStream } from './base/asking.ts';
import { ExitCode } from './base/exit-code.ts';

/** How often the progress is shown: in place on a terminal, otherwise as lines. */
const PROGRESS_EVERY_MS = { terminal: 100, lines: 2000 };
const CLEAR_LINE = '\r\x1b[K';

/** What `--json` prints. */
export interface BackupReport {
  readonly directory: string;
  /** The time of the backup, in ISO 8601. */
  readonly time: string;
  readonly zxid: string;
  readonly topics: number;
  readonly partitions: number;
  readonly files: number;
  readonly bytes: number;
  readonly copiedBytes: number;
  /** The longest that writers were paused. */
  readonly pauseMs: number;
}

export async function runBackup(given: string, { clientPort, json }: AskFlags): Promise<number> {
  return await asking(clientPort, async (client) => {
    if (given === '') throw new BackupError('expected the path of a folder, found an empty string');
    const directory = resolve(given);
    const run = new BackupRun(directory);
    try {
      const moment = await takeMoment(client);
      await copyWithProgress(run, moment, client);
      const report = reportOf(directory, moment, run.progress);
      console.log(json ? JSON.stringify(report, null, 2) : reportText(report));
      return ExitCode.ok;
    } finally {
      run.close();
    }
  });
}

/** The process keeps the files until the client is closed. */
async function takeMoment(client: AdminClient): Promise<BackupPoint> {
  const files: MomentFile[] = [];
  const ends: PartitionEnd[] = [];
  const told = new Set<string>();
  for await (const piece of askStream(client, 'backup.hold', {})) {
    if (piece.type === 'moment') return { ...piece.moment, files, ends };
    if (piece.type === 'files') {
      files.push(...piece.files);
      ends.push(...piece.ends);
    } else if (!told.has(piece.reason)) {
      told.add(piece.reason);
      console.error(`waiting: ${piece.reason}`);
    }
  }
  throw new BackupError('the process ended before the backup began');
}

async function copyWithProgress(run: BackupRun, moment: BackupPoint, client: AdminClient): Promise<void> {
  const { isTTY } = process.stderr;
  const show = (): void => {
    process.stderr.write(isTTY ? CLEAR_LINE + progressText(run.progress) : `${progressText(run.progress)}\n`);
  };
  const timer = setInterval(show, isTTY ? PROGRESS_EVERY_MS.terminal : PROGRESS_EVERY_MS.lines);
  try {
    await run.copy(moment);
  } catch (cause) {
    if (!isSystemError(cause)) throw cause;
    const isLinkGone = systemCodeOf(cause) === 'ENOENT' && String(propertiesOf(cause).path).includes(LINKS_PREFIX);
    const problem = isLinkGone ? await whyLinksAreGone(client, moment) : messageOf(cause);
    throw new BackupError(`the backup is incomplete (${problem}): run it again to continue`, { cause });
  } finally {
    clearInterval(timer);
    if (isTTY) process.stderr.write(CLEAR_LINE);
  }
}

async function whyLinksAreGone(client: AdminClient, { dataDir }: BackupPoint): Promise<string> {
  return await ask(client, 'status').then(
    () => `the process still responds, but you cannot see its files in ${dataDir}`,
    () => 'the process has stopped',
  );
}

function progressText({ bytes, checkedBytes, doneBytes, copiedBytes }: CopyProgress): string {
  if (doneBytes === 0) return `${sizeText(checkedBytes)} checked`;
  const percent = bytes === 0 ? 0 : Math.floor((100 * doneBytes) / bytes);
  return `${sizeText(doneBytes)} of ${sizeText(bytes)} (${percent} %), ${sizeText(copiedBytes)} copied`;
}

function reportOf(directory: string, moment: BackupPoint, { bytes, copiedBytes }: CopyProgress): BackupReport {
  const { timeMs, zxid, topics, partitions, files, pauseMs } = moment;
  const at = { time: new Date(timeMs).toISOString(), zxid: formatZxid(zxid) };
  const sizes = { topics, partitions, files: files.length, bytes, copiedBytes };
  return { directory, ...at, ...sizes, pauseMs: Math.ceil(pauseMs * 10) / 10 };
}

function reportText(report: BackupReport): string {
  const { directory, time, zxid, topics, partitions, files, bytes, copiedBytes, pauseMs } = report;
  return [
    `${directory} holds the backup of ${time} (zxid ${zxid}, topics: ${topics}, partitions: ${partitions})`,
    `${sizeText(bytes)} in ${files} files, ${sizeText(copiedBytes)} copied; writers paused for ${pauseMs} ms`,
  ].join('\n');
}
