/** Facts about this process and a replica's files, from the operating system. Unknown numbers are -1. */

import { readdirSync, readFileSync, statSync } from 'node:fs';
import { arch, hostname, release, type, userInfo } from 'node:os';
import { join } from 'node:path';
import { getHeapStatistics } from 'node:v8';
import { nodeFileSystem } from '../../kit/files/file-system.ts';
import { listFiles } from '../storage/file-names.ts';
import type { HistoryDirectories } from '../storage/replica-place.ts';

const UNKNOWN = -1;
const MS_PER_SECOND = 1000;

/** -1 without /proc. */
export function openFileDescriptors(): number {
  try {
    return readdirSync('/proc/self/fd').length;
  } catch {
    return UNKNOWN;
  }
}

/** -1 if it is unknown or unlimited. */
export function maxFileDescriptors(): number {
  try {
    const limits = readFileSync('/proc/self/limits', 'utf8');
    return Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1] ?? UNKNOWN);
  } catch {
    return UNKNOWN;
  }
}

interface DirectorySizes {
  /** Bytes in the directories of the snapshots and the logs. The same number twice if that is one directory. */
  readonly snapshots: number;
  readonly logs: number;
}

/** 0 for a replica in memory. */
export function directorySizes(history: HistoryDirectories | null): DirectorySizes {
  if (history === null) return { snapshots: 0, logs: 0 };
  const snapshots = sizeOf(history.snapshots);
  return { snapshots, logs: history.logs === history.snapshots ? snapshots : sizeOf(history.logs) };
}

function sizeOf(directory: string): number {
  // A file may be removed meanwhile.
  return nodeFileSystem
    .list(directory)
    .reduce((total, name) => total + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0), 0);
}

/** The zxid of the newest snapshot, and when it was written in seconds since 1970; both are -1 without a snapshot. */
export function lastSnapshot(history: HistoryDirectories | null): {
  readonly zxid: number;
  readonly timestamp: number;
} {
  const file = history === null ? undefined : listFiles(nodeFileSystem, history.snapshots, 'snapshot').at(-1);
  if (file === undefined) return { zxid: UNKNOWN, timestamp: UNKNOWN };
  const writtenMs = statSync(file.path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  return { zxid: file.zxid, timestamp: Math.floor(writtenMs / MS_PER_SECOND) };
}

const NOT_JAVA = '<NA>';
const MIB = 1 << 20;

/** The entries of ZooKeeper's `envi`. Those about Java are `<NA>`. */
export function environmentFacts(version: string): readonly (readonly [name: string, value: string])[] {
  const heap = getHeapStatistics();
  const inMiB = (bytes: number): string => `${Math.floor(bytes / MIB)}MB`;
  return [
    ['zookeeper.version', version],
    ['host.name', hostname()],
    ['java.version', NOT_JAVA],
    ['java.vendor', NOT_JAVA],
    ['java.home', NOT_JAVA],
    ['java.class.path', NOT_JAVA],
    ['java.library.path', NOT_JAVA],
    ['java.io.tmpdir', process.env.TMPDIR ?? '/tmp'],
    ['java.compiler', NOT_JAVA],
    ['os.name', type()],
    ['os.arch', arch()],
    ['os.version', release()],
    ['user.name', userFact('username')],
    ['user.home', userFact('homedir')],
    ['user.dir', process.cwd()],
    ['os.memory.free', inMiB(heap.heap_size_limit - heap.used_heap_size)],
    ['os.memory.max', inMiB(heap.heap_size_limit)],
    ['os.memory.total', inMiB(heap.total_heap_size)],
    ['node.version', process.version],
  ];
}

/** In a container, the user may have no entry in /etc/passwd. */
function userFact(name: 'username' | 'homedir'): string {
  try {
    return userInfo()[name];
  } catch {
    return NOT_JAVA;
  }
}
