/**
 * The disks of all configured directories, as one. Those of topics and stores hold up work (E380). One that has only the ensemble's
 * history just warns, because the other replicas may have room, and refusing events would free nothing there.
 */

import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { type DiskGate, type DiskLevel, isAtLeast } from '../../../../core/events/disk/disk-level.ts';
import type { DiskStatus } from '../../../ensemble/admin/metrics/runtime-report.ts';
import { spaceAt } from '../../../kit/free-space.ts';
import type { Folder } from './disk-usage.ts';
import { DiskWatch, type DiskWatchOptions, type Volume } from './disk-watch.ts';

export interface Directories {
  readonly dataDir: string;
  readonly storeDir: string | null;
  readonly servers: readonly { readonly dataDir: string; readonly dataLogDir: string | null }[];
}

export class Disks implements DiskGate {
  /** The first has the topics. */
  readonly #all: readonly DiskWatch[];
  readonly #gates: readonly DiskWatch[];
  #claimedBytes = 0;

  constructor(directories: Directories, options: DiskWatchOptions) {
    this.#all = volumesOf(directories).map((volume) => new DiskWatch(volume, options));
    this.#gates = this.#all.filter(({ onlyWarns }) => !onlyWarns);
  }

  get rules(): DiskWatch['rules'] {
    return { level: worstOf(this.#gates).rules.level, segmentBytesMax: this.#all[0]?.rules.segmentBytesMax ?? null };
  }

  get freeBytes(): number {
    let least = Infinity;
    for (const disk of this.#gates) least = Math.min(least, disk.freeBytes);
    return least;
  }

  /** Of the fullest disk. Null if its file system does not report its space. */
  get status(): DiskStatus | null {
    this.look();
    return worstOf(this.#all).status;
  }

  /** @param comingBytes  of events that are not on the disk yet */
  problemAt(level: DiskLevel, comingBytes = 0): string | null {
    let problem: string | null = null;
    for (const disk of this.#gates) problem ??= disk.problemAt(level, disk === this.#all[0] ? comingBytes : 0);
    return problem;
  }

  fits(bytes: number, unsavedBytes: number): boolean {
    return this.#gates.every((disk) => disk.fits(bytes, unsavedBytes + this.#claimedBytes));
  }

  claim(bytes: number): () => void {
    this.#claimedBytes += bytes;
    return () => {
      this.#claimedBytes -= bytes;
    };
  }

  look(): void {
    for (const disk of this.#all) disk.look();
  }
}

function worstOf(disks: readonly DiskWatch[]): DiskWatch {
  return disks.reduce((worst, disk) => (isAtLeast(worst.rules.level, disk.rules.level) ? worst : disk));
}

function volumesOf({ dataDir, storeDir, servers }: Directories): Volume[] {
  const histories = new Set(servers.flatMap((server) => [server.dataDir, server.dataLogDir ?? server.dataDir]));
  const folders: Folder[] = [
    { holds: 'topics', path: join(dataDir, 'events') },
    { holds: 'stores', path: storeDir ?? join(dataDir, 'stores') },
    ...Array.from(histories, (path) => ({ holds: 'ensemble', path: join(path, 'version-2') }) as const),
  ];
  const volumes = new Map<string, Volume>();
  for (const folder of folders) {
    const path = nearestExisting(folder.path);
    const id = volumeIdOf(path);
    const known = volumes.get(id) ?? { path: id === volumeIdOf(dataDir) ? dataDir : path, folders: [] };
    volumes.set(id, { ...known, folders: [...known.folders, folder] });
  }
  return [...volumes.values()];
}

/** A quota gives a folder its own size on a shared device. With `connect`, the path may be inaccessible. */
function volumeIdOf(path: string): string {
  return `${fs.existsSync(path) && fs.statSync(path, { throwIfNoEntry: false })?.dev} ${spaceAt(path)?.totalBytes}`;
}

function nearestExisting(path: string): string {
  return fs.existsSync(path) || dirname(path) === path ? path : nearestExisting(dirname(path));
}
