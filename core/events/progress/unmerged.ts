/**
 * Counts what a merge has left in its inputs, and for how long that has waited.
 *
 * The age comes from marks: where the inputs ended at some time. So it needs no read, and history that a new merge or a reprocess reads
 * has not waited since it was stored. After a restart, it counts from then.
 */

const MARKS_MAX = 64;
const MARK_EVERY_MS = 1000;

/** How far a merge has come in one partition of an input. */
export interface PartitionProgress {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  /** The first offset that is not in the merged topic. */
  readonly next: number;
  /** The first offset that it has not read. */
  readonly readTo: number;
  readonly end: number;
}

export interface Unmerged {
  /** Markers of transactions have offsets too, so these are estimates. */
  readonly inputs: readonly { readonly topic: string; readonly waiting: number }[];
  readonly waiting: number;
  /** Null if nothing waits. */
  readonly oldestWaitingMs: number | null;
}

interface Mark {
  readonly atMs: number;
  /** Of the partitions in which something waited. */
  readonly ends: ReadonlyMap<string, number>;
}

export class UnmergedMarks {
  /** The oldest first. */
  #marks: readonly Mark[] = [];

  /** Each call is also a sample. */
  read(partitions: readonly PartitionProgress[], nowMs: number): Unmerged {
    const counts = new Map<string, number>();
    for (const { topic, next, end } of partitions)
      counts.set(topic, (counts.get(topic) ?? 0) + Math.max(0, end - next));
    const inputs = Array.from(counts, ([topic, waiting]) => ({ topic, waiting }));
    this.#mark(
      partitions.filter(({ next, end }) => next < end),
      nowMs,
    );
    const [oldest] = this.#marks;
    return {
      inputs,
      waiting: inputs.reduce((sum, { waiting }) => sum + waiting, 0),
      oldestWaitingMs: oldest === undefined ? null : Math.round(nowMs - oldest.atMs),
    };
  }

  #mark(behind: readonly PartitionProgress[], atMs: number): void {
    const open = this.#marks.filter(({ ends }) => behind.some((one) => one.next < (ends.get(nameOf(one)) ?? 0)));
    const isDue = behind.length > 0 && atMs - (open.at(-1)?.atMs ?? -Infinity) >= MARK_EVERY_MS;
    if (isDue) open.push({ atMs, ends: new Map(behind.map((one) => [nameOf(one), one.end])) });
    // Fewer marks only make an age too low.
    this.#marks = open.length > MARKS_MAX ? open.filter((_, at) => at % 2 === 0) : open;
  }
}

function nameOf({ topic, topicId, partition }: PartitionProgress): string {
  return `${topic} ${topicId} ${partition}`;
}
