/**
 * Reads the inputs of a backfill in the order of time, and never beyond what the stream has handled. So it waits for no feeder.
 *
 * It reads each stretch twice. The first pass only finds the earliest time that each partition has left from each offset on. With that,
 * the second one can give the sorter's events to the steps as soon as nothing earlier will come.
 */

import type { InputPosition } from '../../../core/events/groups/merge-position.ts';
import { UnreadRecord } from '../../../core/events/records/unread-record.ts';
import { EventEdits } from '../../../core/events/results/event-edits.ts';
import { type InputQueue, type StoredInput, timedRowOf } from '../../../core/events/time/merge-order.ts';
import type { MergedInput } from '../../../core/hooks/merge-access.ts';
import { sharedAbort, sharedSignal } from '../../kit/shared-abort.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import { MergeInput } from '../feeders/merge-input.ts';
import type { MergedEvent } from '../feeders/taken-batch.ts';
import type { LiveStream } from './live.ts';
import type { Plan } from './plan.ts';
import { BackfillStores } from './scratch.ts';
import { byRank, type Rank, type RankedEvent, RankedRecord, Sorter } from './sorter.ts';

/** Applying a batch is one piece of work, which the host waits for. */
const BATCH_EVENTS = 512;
/** JSON has no -Infinity. */
const AT_ONCE = Number.MIN_SAFE_INTEGER;

/** A partition of an input. */
interface Lane {
  readonly input: MergeInput;
  readonly queue: InputQueue;
  /** The rows of a `lookup` go first, as they do live. So a value can tell that its row is newer. */
  readonly isTable: boolean;
}

export class Reader {
  readonly #live: LiveStream;
  readonly #starts: readonly InputPosition[];
  readonly #reads: Plan['report']['reads'];
  readonly #closing = sharedAbort();
  readonly #signal: AbortSignal;
  readonly #inputs: readonly MergeInput[];
  readonly #scratch: BackfillStores;
  readonly #sorter: Sorter;
  /** By topic. Empty if no dead letter was edited. */
  readonly #editors = new Map<string, (stored: StoredInput) => StoredInput>();
  /** In the order of the starts. */
  #limits: readonly InputPosition[];
  /** How many events have gone into the sorter, and how many have come out. */
  #read = 0;
  #given = 0;

  constructor(live: LiveStream, { starts, report, corrections }: Plan, signal: AbortSignal) {
    const { topics, seams } = live.services;
    this.#live = live;
    this.#reads = report.reads;
    this.#starts = this.#limits = starts;
    this.#signal = sharedSignal(signal, this.#closing.signal);
    this.#scratch = new BackfillStores(live);
    this.#sorter = new Sorter(() => this.#scratch.openAnywhere());
    this.#inputs = live.recipe
      .inputs(() => seams.clock.now())
      .flatMap((input) => {
        const stored = starts.find(({ topic }) => topic === input.topic);
        if (stored === undefined) return [];
        const limitOf = (partition: number) => offsetIn(this.#limits, input.topic, partition);
        const options = { stored, limitOf, findMoved: async () => null, group: null, sortsAll: true, onMore() {} };
        // Each event is judged by the time at which it was stored, as in a reprocess.
        const replayed = { ...this.#withEdits(input, corrections.edits), replaysUntilMs: Number.MAX_SAFE_INTEGER };
        return new MergeInput({ ...replayed, takesBytes: true }, { ...options, topics, seams, signal: this.#signal });
      });
  }

  /** An edit has its own time, and has passed its topic's schema. */
  #withEdits(input: MergedInput, all: Plan['corrections']['edits']): MergedInput {
    if (all.length === 0) return input;
    const edits = new EventEdits(all);
    const { topic, timeOf = (event) => event.time ?? null } = input;
    this.#editors.set(topic, (stored) => {
      const [event, { offset, timeMs, storedMs, bytes }] = [edits.of(stored.event, topic), stored];
      if (event === stored.event) return stored;
      const sortTime = timeOf(event);
      return { offset, timeMs, storedMs, bytes, event, ...(sortTime !== null && { sortTime }) };
    });
    return { ...input, timeOf: (event) => timeOf(edits.of(event, topic)) };
  }

  /** In events. One that is only read counts half, because shuffled events stay in the sorter until all are read. */
  get progress(): { readonly done: number; readonly total: number } {
    const total = this.#reads.reduce((sum, { offsets }) => sum + offsets, 0);
    const done = Math.floor((this.#read + this.#given) / 2);
    return { done, total: Math.max(done, total) };
  }

  /** Continues where the last call has ended. Each call has its own order. @throws if events that it has yet to read are gone */
  async *upTo(positions: readonly InputPosition[]): AsyncGenerator<readonly MergedEvent[]> {
    this.#limits = this.#starts.map((start) => this.#limitOf(start, positions));
    await Promise.all(this.#inputs.map((input) => input.look()));
    const lanes = this.#inputs.flatMap((input) =>
      input.queues.map((queue) => ({ input, queue, isTable: input.standIns !== null })),
    );
    for (const lane of lanes) await this.#findTimes(lane);
    for (let next = earliestOf(lanes); next !== null;) {
      await this.#sorter.add(await this.#readPiece(lanes[next.lane] as Lane, next.lane));
      next = earliestOf(lanes);
      for (const events of this.#sorter.take(next))
        for (let at = 0; at < events.length; at += BATCH_EVENTS) {
          const batch = events.slice(at, at + BATCH_EVENTS);
          yield batch.map((stored) => placed(stored, lanes[stored.lane] as Lane));
          this.#given += batch.length;
        }
    }
  }

  async #findTimes({ input, queue }: Lane): Promise<void> {
    const start = this.#starts.find(({ topic }) => topic === input.name);
    if (input.topicId !== start?.topicId || queue.end < offsetIn(this.#limits, input.name, queue.partition))
      throw lostEvents(input);
    while ((input.rowTimes.get(queue)?.scannedTo ?? queue.next) < queue.end) {
      if (!(await input.scan(queue))) throw lostEvents(input);
      await this.#takeTurn();
    }
  }

  async #readPiece({ input, queue, isTable }: Lane, lane: number): Promise<readonly RankedEvent[]> {
    await this.#takeTurn();
    if (!(await input.read(queue)) || input.removed.take().length > 0) throw lostEvents(input);
    const events: RankedEvent[] = [];
    const edited = this.#editors.get(input.name);
    for (let stored = queue.take(); stored !== undefined; stored = queue.take())
      events.push(ranked(edited?.(stored) ?? stored, lane, isTable));
    this.#read += events.length;
    return events;
  }

  async #takeTurn(): Promise<void> {
    const { clock } = this.#live.services.seams;
    if (isTurnOver(clock)) await takeTurn(clock);
    this.#signal.throwIfAborted();
    this.#live.checkDisk();
  }

  #limitOf(start: InputPosition, positions: readonly InputPosition[]): InputPosition {
    const { topic, topicId } = start;
    const { offsets: handled = [], topicId: handledId = '' } = positions.find((one) => one.topic === topic) ?? {};
    // To read nothing instead would delete every value.
    if (handled.length === 0 && this.#reads.some((one) => one.topic === topic && one.offsets > 0))
      throw new Error(`the stream has no position in topic ${topic}. Repeat it once that has read the topic`);
    if (![topicId, ''].includes(handledId)) throw new Error(`topic ${topic} was created again. Repeat it`);
    if (handled.length > start.offsets.length) throw new Error(`topic ${topic} has grown. Repeat it`);
    const offsets = start.offsets.map((first, partition) => Math.max(first, handled[partition] ?? 0));
    if (offsets.some((offset, partition) => offset < offsetIn(this.#limits, topic, partition)))
      throw new Error(`the stream has gone back in topic ${topic}, as in a seek. Repeat it`);
    return { topic, topicId, offsets };
  }

  /** Deletes what it has sorted. Never rejects. */
  async close(): Promise<void> {
    this.#closing.abort(new Error('the backfill has ended'));
    await this.#scratch.remove();
  }
}

/** No unread event ranks before this. Null if all are read. */
function earliestOf(lanes: readonly Lane[]): Rank | null {
  let earliest: Rank | null = null;
  for (const [lane, { input, queue, isTable }] of lanes.entries()) {
    if (queue.next >= queue.end) continue;
    const sortMs = isTable ? AT_ONCE : sortMsOf(input.rowTimes.get(queue)?.earliestMsFrom(queue.next) ?? AT_ONCE);
    const rank = { sortMs, lane, offset: queue.next };
    if (earliest === null || byRank(rank, earliest) < 0) earliest = rank;
  }
  return earliest;
}

/** An event that cannot be read has no time. It will fail, so its place does not matter. */
function sortMsOf(timeMs: number): number {
  return Number.isFinite(timeMs) ? timeMs : AT_ONCE;
}

function ranked(stored: StoredInput, lane: number, isTable: boolean): RankedEvent {
  const sortMs = isTable ? AT_ONCE : sortMsOf(timedRowOf(stored).timeMs);
  if (stored instanceof UnreadRecord) return new RankedRecord(stored, sortMs, lane);
  const { offset, event, timeMs, bytes, storedMs, schemaFault } = stored;
  return { sortMs, lane, offset, event, timeMs, bytes, storedMs, schemaFault };
}

function placed(one: RankedEvent, { input, queue }: Lane): MergedEvent {
  const stored = one instanceof RankedRecord ? one.record : one;
  return { topic: input.name, topicId: input.topicId, partition: queue.partition, stored };
}

function lostEvents({ name }: MergeInput): Error {
  return new Error(`topic ${name} has lost events that it had yet to read. Raise its retention, and repeat it`);
}

function offsetIn(positions: readonly InputPosition[], topic: string, partition: number): number {
  return positions.find((one) => one.topic === topic)?.offsets[partition] ?? 0;
}
