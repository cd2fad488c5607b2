/**
 * A split change log on Kafka as a source with one partition, which is what a state topic has in the event log.
 *
 * Each call of `ends` appends what the partitions have got since the last one, beginning with partition 0. So each key keeps its order,
 * and one move can copy while events flow. The next move would find another order, and so has to start again.
 */

import type { RecordAtOffset } from '../../../core/events/move/moved-records.ts';
import type { MovedGroup, MoveSide } from './move-sides.ts';

/** A range of one partition, and the offset at which it begins here. */
interface Stretch {
  readonly partition: number;
  readonly from: number;
  readonly end: number;
  readonly at: number;
}

export class JoinedPartitions implements MoveSide {
  readonly name: string;
  readonly id: string;
  readonly settings: MoveSide['settings'];
  readonly #split: MoveSide;
  readonly #isMark: (key: Uint8Array | null) => boolean;
  readonly #stretches: Stretch[] = [];
  readonly #ends: number[] = [];
  #end = 0;

  /** @param isMark  finds the record that says that the topic is split */
  constructor(split: MoveSide, isMark: (key: Uint8Array | null) => boolean) {
    this.#split = split;
    this.#isMark = isMark;
    this.name = split.name;
    this.id = split.id;
    this.settings = { ...split.settings, partitions: 1 };
  }

  /** More than one if it has grown, which ends the move. */
  async countPartitions(): Promise<number> {
    const count = await this.#split.countPartitions();
    return count > this.#split.settings.partitions ? count : 1;
  }

  async ends(): Promise<readonly number[]> {
    for (const [partition, end] of (await this.#split.ends()).entries()) {
      const from = this.#ends[partition] ?? 0;
      if (end <= from) continue;
      this.#stretches.push({ partition, from, end, at: this.#end });
      this.#ends[partition] = end;
      this.#end += end - from;
    }
    return [this.#end];
  }

  async startOf(): Promise<number> {
    return 0;
  }

  hasOpenTransaction(): Promise<boolean> {
    return this.#split.hasOpenTransaction();
  }

  async *scan(_: number, from: number, end: number): AsyncGenerator<readonly RecordAtOffset[]> {
    for (const stretch of [...this.#stretches]) {
      const shift = stretch.at - stretch.from;
      const [first, last] = [Math.max(stretch.from, from - shift), Math.min(stretch.end, end - shift)];
      for await (const piece of this.#split.scan(stretch.partition, first, last))
        yield piece.flatMap((one) => (this.#isMark(one.record.key) ? [] : { ...one, offset: one.offset + shift }));
    }
  }

  /** No group of ours reads a state topic, and the offsets of others mean nothing here. */
  async groups(): Promise<readonly MovedGroup[]> {
    return [];
  }

  hasMembers(group: string): Promise<boolean> {
    return this.#split.hasMembers(group);
  }
}
