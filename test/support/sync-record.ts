/**
 * A record of everything that a process has synced and acknowledged, and the disks that a power cut could leave from it.
 *
 * The disk is the least that POSIX promises: a file has what its last sync covered, and a folder has the entries of its last
 * sync. So a file whose name was synced but not its content is empty, and one whose name was never synced is gone.
 */

import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';

interface Name {
  readonly name: string;
  readonly inode: number;
  readonly isFolder: boolean;
}

/** What an inode had when a sync began. */
type Content = { readonly base64: string; readonly size: number } | { readonly names: readonly Name[] };

interface Sync {
  readonly inode: number;
  /** When it began. Syncs of two threads may end in the other order. */
  readonly atNs: number;
  readonly content: Content;
}

/** In the order in which they ended. */
type Entry = Sync | { readonly acknowledged: string };

/** Records the syncs of this thread. Call it in every thread, before anything else is loaded. */
export async function recordSyncs(record: string): Promise<void> {
  const begin = (fd: number): (() => void) => {
    const sync: Sync = { inode: fs.fstatSync(fd).ino, atNs: Number(process.hrtime.bigint()), content: contentOf(fd) };
    return () => append(record, sync);
  };
  for (const name of ['fsync', 'fdatasync'] as const) {
    const [later, now] = [fs[name], fs[`${name}Sync`]];
    Reflect.set(fs, name, (fd: number, done: fs.NoParamCallback) => {
      const end = begin(fd);
      later(fd, (error) => {
        if (error === null) end();
        done(error);
      });
    });
    Reflect.set(fs, `${name}Sync`, (fd: number) => {
      const end = begin(fd);
      now(fd);
      end();
    });
  }
  const handle = await fs.promises.open(record, 'a');
  const handles = Object.getPrototypeOf(handle);
  await handle.close();
  for (const name of ['sync', 'datasync']) {
    handles[name] = async function (this: fs.promises.FileHandle) {
      fs.fsyncSync(this.fd);
    };
  }
  syncBuiltinESMExports();
}

export function recordAcknowledged(record: string, acknowledged: string): void {
  append(record, { acknowledged });
}

/** One write, so that the lines of threads do not mix. */
function append(record: string, entry: Entry): void {
  fs.appendFileSync(record, `${JSON.stringify(entry)}\n`);
}

function contentOf(fd: number): Content {
  const path = `/proc/self/fd/${fd}`;
  if (keepOpen(path).isDirectory()) return { names: namesIn(path) };
  const bytes = fs.readFileSync(path);
  const used = bytes.findLastIndex((byte) => byte !== 0) + 1;
  return { base64: bytes.toString('base64', 0, used), size: bytes.length };
}

function namesIn(folder: string): readonly Name[] {
  try {
    const entries = fs.readdirSync(folder, { withFileTypes: true }).filter((one) => one.isFile() || one.isDirectory());
    return entries.map(({ name }) => {
      const stats = keepOpen(join(folder, name));
      return { name, inode: stats.ino, isFolder: stats.isDirectory() };
    });
  } catch (error) {
    // Another thread has renamed or removed one meanwhile.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return namesIn(folder);
    throw error;
  }
}

const kept = new Set<number>();

/** The number of an inode that stays open is never given to another file. */
function keepOpen(path: string): fs.Stats {
  const fd = fs.openSync(path, 'r');
  const stats = fs.fstatSync(fd);
  if (kept.has(stats.ino)) fs.closeSync(fd);
  kept.add(stats.ino);
  return stats;
}

/** By path, with parents first. Null: a folder. */
type Disk = ReadonlyMap<string, { readonly base64: string; readonly size: number } | null>;

export interface PowerCut {
  readonly disk: Disk;
  /** All that was acknowledged while the disk was like this. */
  readonly acknowledged: string[];
}

/**
 * A cut before the first sync and after each one, without those that leave the same disk as the one before.
 * @param root  the folder to keep. It must have been empty
 * @param ignored  syncs to leave out, as if the process had not made them
 */
export function powerCutsOf(record: string, root: string, ignored: 'none' | 'files' | 'folders' = 'none'): PowerCut[] {
  const synced = new Map<number, Sync>();
  const { ino } = fs.statSync(root);
  let cut: PowerCut = { disk: new Map(), acknowledged: [] };
  const cuts = [cut];
  for (const line of fs.readFileSync(record, 'utf8').split('\n').slice(0, -1)) {
    const entry: Entry = JSON.parse(line);
    if ('acknowledged' in entry) cut.acknowledged.push(entry.acknowledged);
    else if (ignored !== ('names' in entry.content ? 'folders' : 'files')) {
      if (entry.atNs >= (synced.get(entry.inode)?.atNs ?? 0)) synced.set(entry.inode, entry);
      const disk: Disk = new Map(pathsBelow(synced, ino, ''));
      if (JSON.stringify([...disk]) === JSON.stringify([...cut.disk])) continue;
      cut = { disk, acknowledged: [...cut.acknowledged] };
      cuts.push(cut);
    }
  }
  return cuts;
}

function* pathsBelow(
  synced: ReadonlyMap<number, Sync>,
  folder: number,
  path: string,
): Generator<[string, NonNullable<ReturnType<Disk['get']>> | null]> {
  const { content } = synced.get(folder) ?? {};
  for (const { name, inode, isFolder } of content !== undefined && 'names' in content ? content.names : []) {
    const own = synced.get(inode)?.content;
    yield [join(path, name), isFolder ? null : own !== undefined && 'size' in own ? own : { base64: '', size: 0 }];
    if (isFolder) yield* pathsBelow(synced, inode, join(path, name));
  }
}

/** Replaces a folder by what a cut has left. */
export function restoreDisk({ disk }: PowerCut, root: string): void {
  fs.rmSync(root, { recursive: true, force: true });
  fs.mkdirSync(root);
  for (const [name, file] of disk) {
    const path = join(root, name);
    if (file === null) fs.mkdirSync(path);
    else {
      fs.writeFileSync(path, file.base64, { encoding: 'base64', mode: 0o600 });
      fs.truncateSync(path, file.size);
    }
  }
}
