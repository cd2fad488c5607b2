/** Reads the inputs of a backfill with the code of `merge`, and never beyond what the definition has handled. So it waits for no feeder. */

import type { InputPosition } from '../../../../core/events/groups/merge-position.ts';
import { MergePace } from '../../../../core/events/time/merge-pace.ts';
import { sharedAbort, sharedSignal } from '../../../kit/shared-abort.ts';
import { type MergedBatch, type MergedEvent, MergeRun } from '../../streams/feeders/merge-run.ts';
import type { LiveDefinition } from './live.ts';
import type { Plan } from './plan.ts';

/** Taking a batch from the merge is one piece of work, which the host waits for. */
const BATCH_EVENTS = 512;

export class Reader {
  readonly #starts: readonly InputPosition[];
  readonly #reads: Plan['report']['reads'];
  readonly #closing = sharedAbort();
  readonly #run: MergeRun;
  readonly #batches: AsyncGenerator<MergedBatch>;
  /** Both are in the order of the starts. */
  #limits: readonly InputPosition[];
  #reached: readonly InputPosition[];

  constructor({ recipe, services: { topics, seams } }: LiveDefinition, { starts, report }: Plan, signal: AbortSignal) {
    this.#reads = report.reads;
    this.#starts = this.#limits = this.#reached = starts;
    const ordered = recipe
      .inputs(() => seams.clock.now())
      .filter((input) => starts.some(({ topic }) => topic === input.topic));
    // Each event is judged by the time at which it was stored, as in a reprocess.
    const inputs = ordered.map((input) => ({ ...input, replaysUntilMs: Number.MAX_SAFE_INTEGER }));
    const ignore = (): void => {};
    this.#run = new MergeRun(
      {
        inputs,
        idleMs: null,
        checkpoint: { merged: starts, seen: [] },
        signal: sharedSignal(signal, this.#closing.signal),
      },
      {
        topics,
        seams,
        pace: new MergePace(BATCH_EVENTS, BATCH_EVENTS),
        group: null,
        limitOf: (topic, partition) => offsetIn(this.#limits, topic, partition),
        untilFed: async () => Infinity,
        seenOutputs: () => [],
        readMoved: async () => [],
        isSuspended: () => false,
        onWait: ignore,
        onOverdue: ignore,
        onStored: ignore,
        onLag: ignore,
      },
    );
    this.#batches = this.#run.batches();
  }

  /** In offsets. */
  get progress(): { readonly done: number; readonly total: number } {
    return { done: distance(this.#starts, this.#reached), total: distance(this.#starts, this.#limits) };
  }

  /** Continues where the last call has ended. @throws if events that it has yet to read are gone */
  async *upTo(positions: readonly InputPosition[]): AsyncGenerator<readonly MergedEvent[]> {
    this.#limits = this.#starts.map((start) => this.#limitOf(start, positions));
    this.#run.wakeups.wake();
    while (distance(this.#reached, this.#limits) > 0) {
      const { events, checkpoint } = (await this.#batches.next()).value as MergedBatch;
      const isReplaced = ({ topic, topicId }: InputPosition) =>
        !checkpoint.merged.some((one) => one.topic === topic && one.topicId === topicId);
      const lost = this.#run.takeRemoved()[0] ?? this.#starts.find(isReplaced);
      if (lost !== undefined)
        throw new Error(
          `topic ${lost.topic} has lost events that it had yet to read. Raise its retention, and repeat it`,
        );
      if (events.length > 0) yield events;
      this.#reached = checkpoint.merged;
    }
  }

  #limitOf(start: InputPosition, positions: readonly InputPosition[]): InputPosition {
    const { topic, topicId } = start;
    const { offsets: handled = [], topicId: handledId = '' } = positions.find((one) => one.topic === topic) ?? {};
    // To read nothing instead would delete every value.
    if (handled.length === 0 && this.#reads.some((one) => one.topic === topic && one.offsets > 0))
      throw new Error(`the definition has no position in topic ${topic}. Repeat it once that has read the topic`);
    if (![topicId, ''].includes(handledId)) throw new Error(`topic ${topic} was created again. Repeat it`);
    if (handled.length > start.offsets.length) throw new Error(`topic ${topic} has grown. Repeat it`);
    const offsets = start.offsets.map((first, partition) => Math.max(first, handled[partition] ?? 0));
    if (offsets.some((offset, partition) => offset < offsetIn(this.#limits, topic, partition)))
      throw new Error(`the definition has gone back in topic ${topic}, as in a seek. Repeat it`);
    return { topic, topicId, offsets };
  }

  close(): void {
    this.#closing.abort(new Error('the backfill has ended'));
  }
}

function offsetIn(positions: readonly InputPosition[], topic: string, partition: number): number {
  return positions.find((one) => one.topic === topic)?.offsets[partition] ?? 0;
}

function distance(from: readonly InputPosition[], to: readonly InputPosition[]): number {
  const each = to.flatMap(({ topic, offsets }) =>
    offsets.map((offset, at) => Math.max(0, offset - offsetIn(from, topic, at))),
  );
  return each.reduce((sum, one) => sum + one, 0);
}
