/**
 * Fills a topic with the events of another log, each once, in the same partitions and with their times.
 *
 * The events of a call become visible in the transaction that notes how far the copy has come. So a copy may be interrupted at any moment,
 * and the next one continues after the last event. Of two copies at once, one is refused. So is a topic that has other events.
 */

import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import {
  type CopiedFrom,
  type CopiedPartition,
  encodeCopied,
  parseCopied,
} from '../../../../core/events/topics/copied-from.ts';
import { copiedPath } from '../../../../core/events/topics/names.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import { TopicInUseError } from '../admin/topic-deletion.ts';
import type { CopiedEvents, TopicLog } from '../topic-log.ts';
import type { PreparedPart } from '../transactions/prepared-part.ts';

/** Each time that a partition moves to another owner meanwhile takes one. */
const ATTEMPTS = 10;

export interface CopiedSlice extends CopiedEvents {
  /** The source offset after these events, from which to continue. */
  readonly next: number;
}

/** The topic that is copied. */
export interface IntakeSource {
  /** See `CopiedFrom`. */
  readonly source: string;
  readonly partitions: number;
  /**
   * For a topic that was copied from here to the source, and is now being copied back. Returns the source offset after
   * the events that are still here (below `highWater`), or null if its events did not come from here.
   */
  readonly placeBehind: (partition: number, highWater: number) => Promise<number | null>;
}

export interface TopicIntakeParts {
  readonly topic: TopicLog;
  readonly from: IntakeSource;
  readonly znodes: EventZnodes;
  readonly signal: AbortSignal;
  /** Ends the use of the topic. */
  readonly close: () => void;
}

export class TopicIntake {
  readonly topic: TopicLog;
  readonly #parts: TopicIntakeParts;
  #copied: CopiedFrom;
  /** Of the znode; -1 until it exists. */
  #version: number;

  private constructor(parts: TopicIntakeParts, copied: CopiedFrom, version: number) {
    this.topic = parts.topic;
    this.#parts = parts;
    this.#copied = copied;
    this.#version = version;
  }

  /** Use `EventLog.intake`. @throws TopicInUseError for a topic with other events */
  static async open(parts: TopicIntakeParts): Promise<TopicIntake> {
    const { topic, from, znodes } = parts;
    const path = copiedPath(topic.name);
    const found = await znodes.read(path);
    await Promise.all(topic.partitions.map((partition) => partition.visibleEnd()));
    const noted = found === null ? null : parseCopied(path, found.data);
    const before = noted?.source === from.source ? noted.partitions : [];
    // Noted with the first events, so that a copy that is refused leaves no trace.
    const copied = { source: from.source, partitions: await placesIn(topic, from, before) };
    return new TopicIntake(parts, copied, found?.version ?? -1);
  }

  /** For each partition, the first source offset that has not been copied. */
  get places(): readonly number[] {
    return this.#copied.partitions.map(({ next }) => next);
  }

  /**
   * Appends the slices atomically, at most one per partition.
   * @throws TopicInUseError if another program also writes to the topic
   */
  async append(slices: readonly CopiedSlice[]): Promise<void> {
    const { znodes, topic, signal } = this.#parts;
    const path = copiedPath(topic.name);
    for (let attempt = 1; ; attempt += 1) {
      const part = await topic.prepareCopy(slices, signal);
      const copied = this.#copiedWith(slices, part);
      const [data, version] = [encodeCopied(copied), this.#version];
      const op: ZnodeOp = version < 0 ? { type: 'create', path, data } : { type: 'set', path, data, version };
      if ((await znodes.commit([...part.ops, op])) === 'committed') {
        part.committed();
        this.#copied = copied;
        this.#version += 1;
        return await this.#untilOver(part);
      }
      part.aborted();
      await this.#untilOver(part);
      const found = await znodes.read(path);
      if ((found?.version ?? -1) !== this.#version || attempt === ATTEMPTS) {
        throw inUse(topic.name);
      }
    }
  }

  /** Idempotent. */
  close(): void {
    this.#parts.close();
  }

  /** Waits for the markers, so that the next events come after them, and the noted end is right even after a crash. */
  async #untilOver({ ends }: PreparedPart): Promise<void> {
    await Promise.all(
      [...ends].map(([index, end]) => {
        const partition = this.topic.partition(index);
        return partition.until(() => partition.highWater >= end);
      }),
    );
  }

  #copiedWith(slices: readonly CopiedSlice[], { ends }: PreparedPart): CopiedFrom {
    const moved = new Map(
      slices.map(({ partition, next }): [number, CopiedPartition] => {
        return [partition, { next, end: ends.get(partition) ?? 0 }];
      }),
    );
    const { source, partitions: before } = this.#copied;
    return { source, partitions: before.map((known, partition) => moved.get(partition) ?? known) };
  }
}

/**
 * @param before  how far an earlier copy from the same source has come
 * @throws TopicInUseError for a topic with events that the source does not have from here
 */
async function placesIn(
  topic: TopicLog,
  { placeBehind }: IntakeSource,
  before: readonly CopiedPartition[],
): Promise<readonly CopiedPartition[]> {
  return await Promise.all(
    topic.partitions.map(async ({ index, highWater: end }) => {
      const known = before[index];
      if (known?.end === end) return known;
      const next = end === 0 ? 0 : await placeBehind(index, end);
      if (next !== null) return { next: Math.max(next, known?.next ?? 0), end };
      throw new TopicInUseError(topic.name, 'has other events: delete it, or copy to a topic of another name');
    }),
  );
}

function inUse(topic: string): TopicInUseError {
  return new TopicInUseError(topic, 'is written to by another program: nothing more was copied');
}
