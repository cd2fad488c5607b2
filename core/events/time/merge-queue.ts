/**
 * Brings partitions together in the order of time, for `merge` and `topic-replay`. Each partition keeps its own order.
 *
 * Bound: the reader decides how many pieces of each partition are in memory.
 */

/** The unmerged events of one partition. */
export class MergeQueue<Stored extends { readonly offset: number; readonly bytes?: number | undefined }> {
  readonly partition: number;
  end = 0;
  /** The size of its events in memory, if they have one. */
  bytes = 0;
  #readTo: number;
  /** In reverse, so that a merged event is freed at once. */
  #piece: Stored[] = [];
  #timesMs: number[] = [];

  constructor(partition: number, next: number) {
    this.partition = partition;
    this.#readTo = next;
  }

  /** Its first event in memory. */
  get head(): Stored | undefined {
    return this.#piece.at(-1);
  }

  /** The first offset that is not merged. */
  get next(): number {
    return this.head?.offset ?? this.#readTo;
  }

  /** The first offset that is not read. */
  get readTo(): number {
    return this.#readTo;
  }

  /** When its first event is due. Infinity if it has none in memory. */
  get timeMs(): number {
    return this.#timesMs.at(-1) ?? Infinity;
  }

  get isEmpty(): boolean {
    return this.#piece.length === 0;
  }

  get needsRead(): boolean {
    return this.isEmpty && this.#readTo < this.end;
  }

  /** Adds the next piece. @param timesMs  when each of the events is due */
  fill(events: readonly Stored[], timesMs: readonly number[], readTo: number): void {
    this.#readTo = readTo;
    this.#piece = events.toReversed().concat(this.#piece);
    this.#timesMs = timesMs.toReversed().concat(this.#timesMs);
    for (const { bytes = 0 } of events) this.bytes += bytes;
  }

  take(): Stored | undefined {
    this.bytes -= this.head?.bytes ?? 0;
    this.#timesMs.pop();
    return this.#piece.pop();
  }

  /** Forgets what it has read ahead. */
  seek(offset: number): void {
    this.#readTo = offset;
    this.#piece = [];
    this.#timesMs = [];
    this.bytes = 0;
  }
}

/** A queue that has to be read before any event may go, or else the first with the earliest event. Null if all are at their ends. */
export function nextQueue<Queue extends MergeQueue<{ readonly offset: number }>>(
  queues: readonly Queue[],
): Queue | null {
  let first: Queue | null = null;
  for (const queue of queues) {
    if (queue.needsRead) return queue;
    if (queue.timeMs < (first?.timeMs ?? Infinity)) first = queue;
  }
  return first;
}
