/**
 * Plays the events of one partition in the order of their offsets, each with its time in the recording. Times never go back, so
 * events keep their order.
 */

import type { RecordedEvent, TopicReader } from 'threadkeeper/plugin';
import { MergeQueue, type QueuedPiece } from '../../../core/events/time/merge-queue.ts';
import type { ReplayRange } from './selection.ts';

interface TapeOptions {
  readonly reader: TopicReader;
  /** The size limit of one piece. */
  readonly bytesMax: number;
  readonly timeOf: (recorded: RecordedEvent) => number;
  /** Called for events that are gone or cannot be read. */
  readonly onProblem: (text: string) => void;
}

interface TapePiece extends QueuedPiece {
  at(at: number): RecordedEvent | undefined;
}

export class PartitionTape extends MergeQueue<TapePiece> {
  readonly #options: TapeOptions;
  #latestMs = Number.NEGATIVE_INFINITY;

  constructor({ partition, next, end }: ReplayRange, options: TapeOptions) {
    super(partition, next);
    this.end = end;
    this.#options = options;
  }

  /** What is left to play, for the checkpoint. */
  get stretch(): ReplayRange {
    return { partition: this.partition, next: this.next, end: this.end };
  }

  async read(): Promise<void> {
    const { reader, bytesMax, timeOf, onProblem } = this.#options;
    const from = this.next;
    const { events, next, problems } = await reader.read(this.partition, from, bytesMax);
    for (const problem of problems) onProblem(problem);
    // Everything below the end was visible when the replay began, and stays so unless the topic was replaced.
    if (next <= from) {
      throw new Error(
        `partition ${this.partition} ends at offset ${next}, before ${this.end}: was the topic replaced?`,
      );
    }
    if ((events[0]?.offset ?? next) > from) await this.#reportRemoved(from);
    const piece = events.filter(({ offset }) => offset < this.end);
    const offsets = piece.map(({ offset }) => offset);
    const dueMs = piece.map((recorded) => (this.#latestMs = Math.max(this.#latestMs, timeOf(recorded))));
    this.fill({ length: piece.length, offsets, dueMs, at: (at) => piece[at] }, Math.min(next, this.end));
  }

  /** Only events that the retention removed are missing; gaps from compaction are normal. */
  async #reportRemoved(from: number): Promise<void> {
    const { reader, onProblem } = this.#options;
    const start = await reader.offsetAt(this.partition, 'start');
    if (start > from)
      onProblem(`offsets ${from} to ${start - 1} of partition ${this.partition}, which the retention has removed`);
  }
}
