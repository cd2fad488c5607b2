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
  /** In reverse, so that a merged event is freed at once. */
  #piece: Stored[] = [];
  #timesMs: number[] = [];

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
    this.#piece = events.toReversed().concat(this.#piece);
    this.#timesMs = timesMs.toReversed().concat(this.#timesMs);
    for (const { bytes = 0 } of events) this.bytes += bytes;
    this.#findHead();
  }

  take(): Stored | undefined {
    const taken = this.#piece.pop();
    this.#timesMs.pop();
    this.bytes -= taken?.bytes ?? 0;
    this.#findHead();
    return taken;
  }

  /** Forgets what it has read ahead. */
  seek(offset: number): void {
    this.#readTo = offset;
    this.#piece = [];
    this.#timesMs = [];
    this.bytes = 0;
    this.#findHead();
  }

  #findHead(): void {
    this.head = this.#piece.at(-1);
    this.timeMs = this.#timesMs.at(-1) ?? Infinity;
    this.isEmpty = this.head === undefined;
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
