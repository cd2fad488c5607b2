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
  // A merge reads these three for each event and partition, so they are no getters. Only this class changes them.
  /** Its first event in memory. */
  head: Stored | undefined = undefined;
  /** When that is due. Infinity if it has none. */
  timeMs = Infinity;
  isEmpty = true;
  #readTo: number;
  #piece: readonly Stored[] = [];
  #timesMs: readonly number[] = [];
  /** The position of `head` in those. */
  #at = 0;

  constructor(partition: number, next: number) {
    this.partition = partition;
    this.#readTo = next;
  }

  /** The first offset that is not merged. */
  get next(): number {
    return this.head?.offset ?? this.#readTo;
  }

  /** The first offset that is not read. */
  get readTo(): number {
    return this.#readTo;
  }

  get needsRead(): boolean {
    return this.isEmpty && this.#readTo < this.end;
  }

  /** Adds the next piece. @param timesMs  when each of the events is due */
  fill(events: readonly Stored[], timesMs: readonly number[], readTo: number): void {
    this.#readTo = readTo;
    for (let at = 0; at < events.length; at += 1) this.bytes += events[at]?.bytes ?? 0;
    if (this.isEmpty) this.#beginWith(events, timesMs);
    else this.#beginWith(this.#piece.slice(this.#at).concat(events), this.#timesMs.slice(this.#at).concat(timesMs));
  }

  take(): Stored | undefined {
    const taken = this.head;
    this.bytes -= taken?.bytes ?? 0;
    this.#at += 1;
    if (this.#at >= this.#piece.length) this.#beginWith([], []);
    else {
      this.head = this.#piece[this.#at];
      this.timeMs = this.#timesMs[this.#at] as number;
    }
    return taken;
  }

  /** Forgets what it has read ahead. */
  seek(offset: number): void {
    this.#readTo = offset;
    this.bytes = 0;
    this.#beginWith([], []);
  }

  #beginWith(piece: readonly Stored[], timesMs: readonly number[]): void {
    this.#piece = piece;
    this.#timesMs = timesMs;
    this.#at = 0;
    this.head = piece[0];
    this.timeMs = timesMs[0] ?? Infinity;
    this.isEmpty = piece.length === 0;
  }
}

/** A queue that has to be read before any event may go, or else the first with the earliest event. Null if all are at their ends. */
export function nextQueue<Queue extends MergeQueue<{ readonly offset: number }>>(
  queues: readonly Queue[],
): Queue | null {
  let first: Queue | null = null;
  for (const queue of queues) {
    if (queue.isEmpty && queue.needsRead) return queue;
    if (queue.timeMs < (first?.timeMs ?? Infinity)) first = queue;
  }
  return first;
}
