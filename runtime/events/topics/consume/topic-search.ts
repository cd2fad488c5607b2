/**
 * Reads a topic backwards, newest event first, and returns a page of those that match.
 *
 * The log can only be read forwards, so each partition is read in windows of offsets that move towards its start. One call examines a
 * bounded number of events and bytes, and says where the next call continues.
 */

import { keyOf } from '../../../../core/events/envelope/envelope.ts';
import { shownRecord } from '../../../../core/events/envelope/shown-record.ts';
import { Fifo } from '../../../../core/kit/fifo.ts';
import { type LoggedEvent, readEvents } from '../batches.ts';
import { offsetAtPlace, type TopicPosition } from '../groups/place.ts';
import type { Partition } from '../partition.ts';
import type { TopicLog } from '../topic-log.ts';
import type { TailedEvent } from './topic-tail.ts';

const EXAMINED_MAX = 20_000;
const EXAMINED_BYTES_MAX = 32 << 20;
const FOUND_BYTES_MAX = 4 << 20;
/** For the windows of all partitions together. A window holds at least one event. */
const WINDOWS_BYTES = 8 << 20;
const WINDOW_BYTES_MIN = 16 << 10;
const WINDOW_EVENTS_MAX = 1024;
const FIRST_WINDOW = 64;

export interface SearchOptions {
  /** Only events before this place, or before these offsets by partition, as `next` gives them. */
  readonly before: TopicPosition;
  /** Null: all. */
  readonly partition: number | null;
  readonly limit: number;
  /** @returns the event as it is shown; null if it does not match */
  readonly select: (found: TailedEvent) => Promise<TailedEvent | null>;
  readonly signal: AbortSignal;
}

export interface SearchPage {
  /** Newest first. */
  readonly events: readonly TailedEvent[];
  readonly examined: number;
  /** What could not be read, and why. */
  readonly problems: readonly string[];
  /** The `before` of the next page; null: there are no older events. */
  readonly next: readonly number[] | null;
  /** Where it has begun, by partition. A tail from there has exactly the newer events. */
  readonly ends: readonly number[];
}

/** @throws RangeError for an unknown partition; Error if the topic is closed meanwhile */
export async function searchTopic(topic: TopicLog, options: SearchOptions): Promise<SearchPage> {
  const { limit, select, signal } = options;
  const problems = new Set<string>();
  const cursors = await openCursors(topic, options, problems);
  const events: TailedEvent[] = [];
  let [examined, examinedBytes, foundBytes] = [0, 0, 0];
  const isFull = (): boolean =>
    events.length >= limit ||
    examined >= EXAMINED_MAX ||
    examinedBytes >= EXAMINED_BYTES_MAX ||
    foundBytes >= FOUND_BYTES_MAX;
  await Promise.all(cursors.map((cursor) => cursor.fill(signal)));
  for (let cursor = newestOf(cursors); cursor !== null && !isFull(); cursor = newestOf(cursors)) {
    const logged = cursor.take();
    examined += 1;
    examinedBytes += logged.bytes;
    const decoded = decode(logged, cursor.partition, problems);
    const found = decoded === null ? null : await select(decoded);
    if (found !== null) {
      events.push(found);
      foundBytes += logged.bytes;
    }
    await cursor.fill(signal);
  }
  const next = topic.partitions.map(() => 0);
  for (const { partition, head } of cursors) if (head !== undefined) next[partition.index] = head.offset + 1;
  const ends = topic.partitions.map((one) => cursors.find(({ partition }) => partition === one)?.firstEnd ?? 0);
  return { events, examined, problems: [...problems], ends, next: newestOf(cursors) === null ? null : next };
}

async function openCursors(
  topic: TopicLog,
  { before, partition }: SearchOptions,
  problems: Set<string>,
): Promise<readonly BackwardCursor[]> {
  const chosen = partition === null ? topic.partitions : [topic.partition(partition)];
  for (const { index, stoppedFor } of chosen)
    if (stoppedFor !== null) problems.add(`${topic.name}/${index} is stopped, and is left out: ${stoppedFor}`);
  const bytesMax = Math.max(WINDOW_BYTES_MIN, Math.floor(WINDOWS_BYTES / chosen.length));
  const opening = chosen
    .filter(({ stoppedFor }) => stoppedFor === null)
    .map(async (one) => {
      const end = await offsetAtPlace(one, before);
      return new BackwardCursor(one, { end, bytesMax, onProblem: (text) => problems.add(text) });
    });
  return await Promise.all(opening);
}

function decode(logged: LoggedEvent, { topic, index }: Partition, problems: Set<string>): TailedEvent | null {
  const { offset, timeMs } = logged;
  try {
    const event = logged.event();
    const record = shownRecord(logged.record(), event);
    return { type: 'event', partition: index, offset, key: keyOf(event), timeMs, event, record };
  } catch (error) {
    problems.add(`${topic}/${index}: offset ${offset}: ${String(error)}`);
    return null;
  }
}

/** The cursor whose head was appended last; null if all are at their start. */
function newestOf(cursors: readonly BackwardCursor[]): BackwardCursor | null {
  let newest: BackwardCursor | null = null;
  for (const cursor of cursors) {
    const { head } = cursor;
    if (head !== undefined && head.timeMs >= (newest?.head?.timeMs ?? -Infinity)) newest = cursor;
  }
  return newest;
}

interface CursorOptions {
  readonly end: number;
  readonly bytesMax: number;
  readonly onProblem: (text: string) => void;
}

class BackwardCursor {
  readonly partition: Partition;
  readonly #options: CursorOptions;
  /** Ascending. */
  #events: LoggedEvent[] = [];
  /** Offsets below this have not been read. */
  #end: number;
  #window = FIRST_WINDOW;

  constructor(partition: Partition, options: CursorOptions) {
    this.partition = partition;
    this.#options = options;
    this.#end = options.end;
  }

  get firstEnd(): number {
    return this.#options.end;
  }

  /** The newest event that was not taken. Call `fill` first. */
  get head(): LoggedEvent | undefined {
    return this.#events.at(-1);
  }

  take(): LoggedEvent {
    const head = this.#events.pop();
    if (head === undefined) throw new RangeError('the cursor has no event');
    return head;
  }

  /** Reads until there is an event, or the start is reached. */
  async fill(signal: AbortSignal): Promise<void> {
    while (this.#events.length === 0 && this.#end > this.partition.start) await this.#readWindow(signal);
  }

  /** Keeps the newest events of the window that fit. The window grows over gaps and small events, and shrinks for large ones. */
  async #readWindow(signal: AbortSignal): Promise<void> {
    const first = Math.max(this.partition.start, this.partition.jumps.back(this.#end, this.#window));
    const kept = new Fifo<LoggedEvent>();
    let [bytes, end] = [0, first];
    for await (const events of this.#read(first, signal)) {
      for (let next = events.next(); next.done !== true && next.value.offset < this.#end; next = events.next()) {
        kept.push(next.value);
        bytes += next.value.bytes;
        while (kept.size > WINDOW_EVENTS_MAX || (kept.size > 1 && bytes > this.#options.bytesMax)) {
          const dropped = kept.shift();
          bytes -= dropped?.bytes ?? 0;
          end = (dropped?.offset ?? 0) + 1;
        }
      }
    }
    this.#window = end === first ? 2 * this.#window : this.partition.jumps.count(end, this.#end);
    this.#end = end;
    for (let event = kept.shift(); event !== undefined; event = kept.shift()) this.#events.push(event);
  }

  async *#read(first: number, signal: AbortSignal): AsyncGenerator<Iterator<LoggedEvent>> {
    const { topic, index: partition } = this.partition;
    const { bytesMax, onProblem } = this.#options;
    for (let from = first; from < this.#end;) {
      const reply = await this.partition.read(from, Math.min(bytesMax, 256 << 10));
      signal.throwIfAborted();
      if (reply === null) throw new Error(`topic ${topic} was closed while it was read`);
      if (reply.problem !== null) onProblem(reply.problem);
      if (reply.next <= from) return;
      yield readEvents(reply, { topic, partition, from, onProblem });
      from = reply.next;
    }
  }
}
