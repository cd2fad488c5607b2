/**
 * Plays the events of one partition in the order of their offsets, each with its time in the recording. Times never go back, so
 * events keep their order.
 *
 * Bound: one piece is read ahead.
 */

import type { RecordedEvent, TopicReader } from 'threadkeeper/plugin';
import type { ReplayRange } from './selection.ts';

interface TapeOptions {
  readonly reader: TopicReader;
  /** The size limit of one piece. */
  readonly bytesMax: number;
  readonly timeOf: (recorded: RecordedEvent) => number;
  /** Called for events that are gone or cannot be read. */
  readonly onProblem: (text: string) => void;
}

export class PartitionTape {
  readonly #options: TapeOptions;
  readonly #partition: number;
  readonly #end: number;
  #next: number;
  #readAt: number;
  #piece: readonly RecordedEvent[] = [];
  #at = 0;
  #dueMs = Number.NEGATIVE_INFINITY;

  constructor({ partition, next, end }: ReplayRange, options: TapeOptions) {
    this.#options = options;
    this.#partition = partition;
    this.#end = end;
    this.#next = next;
    this.#readAt = next;
  }

  /** What is left to play, for the checkpoint. */
  get stretch(): ReplayRange {
    return { partition: this.#partition, next: this.#next, end: this.#end };
  }

  /** Whether `fill` is needed before `head` means anything. */
  get isDry(): boolean {
    return this.#at === this.#piece.length && this.#readAt < this.#end;
  }

  /** Reads until there is a head, or the tape is at its end. */
  async fill(): Promise<void> {
    while (this.isDry) await this.#read();
    // Events that were removed at the end count as played.
    if (this.#at === this.#piece.length) this.#next = Math.max(this.#next, this.#end);
  }

  /** The next event, the same until it is taken; null at the end. */
  get head(): RecordedEvent | null {
    return this.#piece[this.#at] ?? null;
  }

  /** The head's time in the recording; -Infinity before the first known time. */
  get dueMs(): number {
    const { head } = this;
    return head === null ? this.#dueMs : Math.max(this.#dueMs, this.#options.timeOf(head));
  }

  /** Moves on to the event after the head. */
  take(): void {
    this.#dueMs = this.dueMs;
    this.#next = (this.head?.offset ?? this.#next) + 1;
    this.#at += 1;
  }

  async #read(): Promise<void> {
    const { reader, bytesMax, onProblem } = this.#options;
    const from = this.#readAt;
    const { events, next, problems } = await reader.read(this.#partition, from, bytesMax);
    for (const problem of problems) onProblem(problem);
    // Everything below the end was visible when the replay began, and stays so unless the topic was replaced.
    if (next <= from) {
      throw new Error(
        `partition ${this.#partition} ends at offset ${next}, before ${this.#end}: was the topic replaced?`,
      );
    }
    if ((events[0]?.offset ?? next) > from) await this.#reportRemoved(from);
    this.#piece = events.filter(({ offset }) => offset < this.#end);
    this.#at = 0;
    this.#readAt = next;
  }

  /** Only events that the retention removed are missing; gaps from compaction are normal. */
  async #reportRemoved(from: number): Promise<void> {
    const { reader, onProblem } = this.#options;
    const start = await reader.offsetAt(this.#partition, 'start');
    if (start > from)
      onProblem(`offsets ${from} to ${start - 1} of partition ${this.#partition}, which the retention has removed`);
  }
}
