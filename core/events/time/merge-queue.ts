/**
 * Brings partitions together in the order of time, for `merge` and `topic-replay`. Each partition keeps its own order.
 *
 * Bound: the reader decides how many pieces of each partition are in memory.
 */

/** Events of one partition, as columns. */
export interface QueuedPiece {
  readonly length: number;
  readonly offsets: ArrayLike<number>;
  /** When each of them is due. */
  readonly dueMs: ArrayLike<number>;
  at(at: number): unknown;
  bytesOf?(from: number, to: number): number;
}

/** The unmerged events of one partition. */
export class MergeQueue<Piece extends QueuedPiece> {
  readonly partition: number;
  end = 0;
  // A merge reads these for each step and partition, so they are no getters. Only this class changes them.
  /** How many events it has in memory, and their size if they have one. */
  count = 0;
  bytes = 0;
  isEmpty = true;
  /** The first offset that is not merged, and the first that is not read. */
  next: number;
  readTo: number;
  /** When its first event in memory is due. Infinity if it has none. */
  timeMs = Infinity;
  /** The piece with that event, its position there, and the position after the last one that counts. */
  piece: Piece | null = null;
  at = 0;
  stop = 0;
  readonly #later: Piece[] = [];

  constructor(partition: number, next: number) {
    this.partition = partition;
    this.next = this.readTo = next;
  }

  get needsRead(): boolean {
    return this.isEmpty && this.readTo < this.end;
  }

  /** Its first event in memory. */
  get head(): ReturnType<Piece['at']> | undefined {
    return this.piece?.at(this.at) as ReturnType<Piece['at']> | undefined;
  }

  /** Adds the next piece. */
  fill(piece: Piece, readTo: number): void {
    this.readTo = readTo;
    this.count += piece.length;
    this.bytes += piece.bytesOf?.(0, piece.length) ?? 0;
    if (piece.length > 0) this.#later.push(piece);
    this.#findHead();
  }

  take(): ReturnType<Piece['at']> | undefined {
    const { head } = this;
    if (!this.isEmpty) this.passTo(this.at + 1);
    return head;
  }

  /** Removes the events of its present piece that are before this position. */
  passTo(at: number): void {
    this.count -= at - this.at;
    this.bytes -= this.piece?.bytesOf?.(this.at, at) ?? 0;
    this.at = at;
    this.#findHead();
  }

  /** Forgets what it has read ahead. */
  seek(offset: number): void {
    this.readTo = offset;
    this.count = this.bytes = this.at = this.stop = this.#later.length = 0;
    this.#findHead();
  }

  /** Replaces its events with the first one of another queue. */
  standInFor({ piece, at }: MergeQueue<Piece>): void {
    this.piece = piece;
    this.at = at;
    this.stop = at + 1;
    this.count = 1;
    this.bytes = piece?.bytesOf?.(at, at + 1) ?? 0;
    this.#findHead();
  }

  #findHead(): void {
    if (this.at >= this.stop) {
      this.piece = this.#later.shift() ?? null;
      this.at = 0;
      this.stop = this.piece?.length ?? 0;
    }
    this.isEmpty = this.piece === null;
    this.next = this.piece?.offsets[this.at] ?? this.readTo;
    this.timeMs = this.piece?.dueMs[this.at] ?? Infinity;
  }
}

/** A queue that has to be read before any event may go, or else the first with the earliest event. Null if all are at their ends. */
export function nextQueue<Queue extends MergeQueue<QueuedPiece>>(queues: readonly Queue[]): Queue | null {
  let first: Queue | null = null;
  for (const queue of queues) {
    if (queue.isEmpty && queue.readTo < queue.end) return queue;
    if (queue.timeMs < (first?.timeMs ?? Infinity)) first = queue;
  }
  return first;
}
