/**
 * Writes a snapshot in slices, one per turn of the event loop, so that the replica keeps serving however large the tree
 * is.
 */

import type { DataTree } from '../../../core/ensemble/tree/data-tree.ts';
import { SnapshotWriter } from '../../../core/ensemble/tree/snapshot-writer.ts';
import { asError } from '../../../core/kit/errors.ts';
import type { SnapshotSink } from '../storage/replica-storage.ts';

const SLICE_BYTES = 256 * 1024;

export class SnapshotTask {
  readonly #writer: SnapshotWriter;
  readonly #sink: SnapshotSink;
  readonly #onDone: (error: Error | null) => void;

  constructor(tree: DataTree, sink: SnapshotSink, onDone: (error: Error | null) => void) {
    this.#writer = new SnapshotWriter(tree, 'file');
    this.#sink = sink;
    this.#onDone = onDone;
  }

  /** Writes one slice. @returns whether more follow */
  advance(): boolean {
    try {
      const bytes = this.#writer.next(SLICE_BYTES);
      if (bytes !== null) {
        this.#sink.write(bytes);
        return true;
      }
      this.#sink.commit(this.#onDone);
    } catch (error) {
      this.#onDone(asError(error));
    }
    return false;
  }

  /** Stops early. The storage removes what was written. */
  abandon(): void {
    this.#writer.close();
  }
}
