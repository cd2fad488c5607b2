/**
 * Downloads a moment of a continuous backup into a folder. The result is a backup like those of `threadkeeper backup`
 * (folder.ts), so a start refuses an interrupted download, and `verify` can check a complete one.
 */

import fs from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { nodeFileSystem } from '../../../kit/files/file-system.ts';
import { requireOwnFolders } from '../backup/own-folders.ts';
import { commitRun, finishRun, type Manifest, PARTIAL_FOLDER, piecePath } from '../directory/folder.ts';
import { forEachAtOnce, type Location } from './location.ts';
import { type Contents, readMoments, readObject, sizeOfFile, timeOf } from './moments.ts';

export interface Download extends Pick<Manifest, 'isFinal'> {
  readonly location: Location;
  readonly moment: string;
  /** It must be locked, and have no data. */
  readonly folder: string;
  readonly onProgress: (bytes: number, totalBytes: number) => void;
  /** For a start: chooses the offset at which topics continue, and stores it in the backup. */
  readonly reserve?: (ends: Pick<Manifest, 'endOffsets'>) => Promise<number>;
}

/** @throws BackupError, a system error */
export async function download({
  location,
  moment: name,
  folder,
  onProgress,
  reserve,
  isFinal,
}: Download): Promise<void> {
  const moment = (await readMoments(location, name)).at(-1);
  if (moment === undefined) return;
  await fs.rm(join(folder, PARTIAL_FOLDER), { recursive: true, force: true });
  nodeFileSystem.makeDirectory(join(folder, PARTIAL_FOLDER), 0o700);
  requireOwnFolders(folder, [...moment.files.keys()]);
  const files = [...moment.files].map(([path, file]) => ({
    ...file,
    paths: [path, ...file.copies],
    bytes: sizeOfFile(file),
  }));
  const totalBytes = files.reduce((sum, { bytes }) => sum + bytes, 0);
  const parts = files.flatMap(({ paths, blocks, tail, bytes }) => {
    let end = 0;
    const row = blocks.map((block) => {
      end += block.bytes;
      return { paths, position: end - block.bytes, read: () => readObject(location, block.name) };
    });
    return [...row, { paths, position: bytes - tail.length, read: async () => tail }];
  });
  let doneBytes = 0;
  await forEachAtOnce(parts, async ({ paths, position, read }) => {
    const body = await read();
    for (const path of paths) await writeAt(piecePath(folder, path, 0), body, position);
    doneBytes += body.length;
    onProgress(doneBytes, totalBytes);
  });
  commitRun(folder, {
    ...{ origin: moment.origin, time: new Date(timeOf(name)).toISOString(), zxid: moment.zxid },
    files: files.flatMap(({ paths, bytes }) => paths.map((path) => ({ path, bytes, stamp: '', keptBytes: 0 }))),
    ...offsetsOf(moment),
    isFinal,
    firstOffset: await reserve?.(offsetsOf(moment)),
  });
  for (const _ of finishRun(folder)) await nextTurn();
}

export function offsetsOf({ ends }: Contents): Pick<Manifest, 'endOffsets' | 'topicIds'> {
  return {
    endOffsets: Object.fromEntries([...ends].map(([folder, { endOffset }]) => [folder, endOffset])),
    topicIds: Object.fromEntries([...ends].map(([folder, { topicId }]) => [folder, topicId])),
  };
}

async function writeAt(path: string, body: Buffer, position: number): Promise<void> {
  await using file = await fs.open(path, fs.constants.O_WRONLY | fs.constants.O_CREAT, 0o600);
  for (let at = 0; at < body.length;) at += (await file.write(body, at, body.length - at, position + at)).bytesWritten;
  await file.datasync();
}
