/**
 * Keeps the file `synced-end` (core/events/log/partition/synced-end.ts) up to date while an owner writes to a partition.
 *
 * The file only improves recovery, so a failure to write it stops nothing. An owner opens it before it looks for a later epoch, and a
 * successor replaces it: what a replaced owner syncs in vain goes to a file that has no name any more.
 */

import { FILE_NAMES } from '../../../../core/events/log/partition/file-names.ts';
import {
  encodeMarkers,
  encodeSyncedEnd,
  markerPosition,
  type PlacedMarker,
  type SyncedEndHeader,
} from '../../../../core/events/log/partition/synced-end.ts';
import { crc32 } from '../../../../core/kit/crc32.ts';
import { writeFully } from '../../../kit/files/file-system.ts';
import { type PartitionFiles, quietly } from './partition-files.ts';

export class SyncedEndWriter {
  readonly #files: PartitionFiles;
  #fd: number | null = null;
  /** Null: nothing is written. */
  #header: SyncedEndHeader | null = null;
  #unsynced: PlacedMarker[] = [];
  #syncedTo = 0;
  #immediate: NodeJS.Immediate | undefined;

  constructor(files: PartitionFiles) {
    this.#files = files;
  }

  /** Opens the file without changing it. */
  open(): void {
    const { files, directory } = this.#files;
    const path = `${directory}/${FILE_NAMES.syncedEnd}`;
    quietly(() => {
      this.#fd ??= files.open(path, files.exists(path) ? 'update' : 'create');
    });
  }

  /** The owner writes to this segment from now on. Everything below its end is durable. */
  begin({ baseOffset, endOffset }: { readonly baseOffset: number; readonly endOffset: number }): void {
    const fd = this.#fd;
    this.#header = null;
    this.#unsynced = [];
    if (fd === null) return;
    quietly(() => {
      const found = baseOffset === endOffset ? null : this.#files.readSyncedEnd();
      if (found?.baseOffset === baseOffset && found.endOffset === endOffset && found.markers !== null) {
        const { markers: _, ...header } = found;
        this.#header = header;
        return;
      }
      this.#write(fd, { baseOffset, markersFrom: endOffset, endOffset, count: 0, markersChecksum: 0 });
      this.#files.files.truncate(fd, markerPosition(0));
    });
  }

  onMarker(marker: PlacedMarker): void {
    if (this.#header !== null) this.#unsynced.push(marker);
  }

  /** Writes at the end of the turn, so that no acknowledgement waits for it. */
  onSynced(endOffset: number): void {
    this.#syncedTo = endOffset;
    if (this.#header !== null) this.#immediate ??= setImmediate(() => this.#flush());
  }

  close(): void {
    this.#flush();
    const fd = this.#fd;
    this.#fd = null;
    this.#header = null;
    if (fd !== null) quietly(() => this.#files.files.close(fd));
  }

  #flush(): void {
    clearImmediate(this.#immediate);
    this.#immediate = undefined;
    const [fd, header, endOffset] = [this.#fd, this.#header, this.#syncedTo];
    if (fd === null || header === null || endOffset <= header.endOffset) return;
    const later = this.#unsynced.findIndex(({ offset }) => offset >= endOffset);
    const markers = this.#unsynced.splice(0, later < 0 ? this.#unsynced.length : later);
    // After a failure the file lacks these markers, so it must not move on.
    this.#header = null;
    quietly(() => this.#write(fd, { ...this.#append(fd, header, markers), endOffset }));
  }

  #append(fd: number, header: SyncedEndHeader, markers: readonly PlacedMarker[]): SyncedEndHeader {
    if (markers.length === 0) return header;
    const bytes = encodeMarkers(markers);
    writeFully(this.#files.files, fd, bytes, markerPosition(header.count));
    const markersChecksum = crc32(bytes, 0, bytes.length, header.markersChecksum);
    return { ...header, count: header.count + markers.length, markersChecksum };
  }

  #write(fd: number, header: SyncedEndHeader): void {
    writeFully(this.#files.files, fd, encodeSyncedEnd(header), 0);
    this.#header = header;
  }
}
