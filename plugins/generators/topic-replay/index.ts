/**
 * The `topic-replay` generator: replays the events of a `log` topic through this pipeline.
 *
 *     { "use": "topic-replay", "options": { "topic": "orders", "from": { "time": "2024-05-01T10:00:00Z" }, "speed": "max" } }
 *
 * Events keep their keys, times and data, and get the attribute `replayof`: `<topic>/<partition>/<offset>`. Each partition keeps its
 * order, and partitions are merged by time. If the topic does not exist yet, the generator waits for it. After a restart, the replay
 * resumes where it stopped. Events that retention deletes in the meantime, or that cannot be read, are skipped and logged. Expired events
 * stay expired.
 */

import {
  type CheckpointedEvents,
  defineGenerator,
  type EventInit,
  type EventLogAccess,
  type Field,
  fields,
  list,
  messageOf,
  number,
  oneOf,
  optional,
  type RecordedEvent,
  type StepContext,
  type TopicReader,
  text,
} from 'threadkeeper/plugin';
import { nextQueue } from '../../../core/events/time/merge-queue.ts';
import { PartitionTape } from './partition-tape.ts';
import { beginReplay, place, type ReplayCheckpoint, readReplayPlace, type Selection } from './selection.ts';

const options = fields({
  /** The topic to replay. It cannot be the pipeline's own topic. */
  topic: text(),
  /** Where to start. An offset applies to every partition, and a time refers to when events were appended. */
  from: place('start'),
  /** Where to stop, exclusive. `end` is the end of the topic on the first run. */
  to: place('end'),
  /** The partitions to replay. An empty list means all. */
  partitions: list(number({ min: 0, whole: true })),
  /** 1: the original pace. 10: ten times as fast. `"max"`: without pauses. */
  speed: speed(),
  /** Take the pace from the append times (`log`) or from the events' own times (`event`). */
  times: oneOf(['log', 'event'], 'log'),
  /** Shorten longer pauses to this many milliseconds. */
  gapMsMax: optional(number({ min: 0 })),
  /** Give the events `new` ids, so that no topic drops them as duplicates, or keep the `same` ids. */
  ids: oneOf(['new', 'same'], 'new'),
});

type Options = NonNullable<(typeof options)['~standard']['types']>['output'];
type ReplayRules = Omit<Options, 'topic' | 'from' | 'to' | 'partitions'>;

export default defineGenerator({
  name: 'topic-replay',
  options,
  generate({ topic, from, to, partitions, ...how }, { eventLog, ...context }) {
    if (eventLog === undefined) throw new Error('the topic-replay generator needs the runtime with its ensemble');
    if (topic === context.topic)
      throw new Error(
        `topic ${topic} is the pipeline's own topic: seek its group to read it again, or replay it into another topic`,
      );
    return replayTopic({ selection: { topic, from, to, partitions }, how, eventLog, context });
  },
});

/** Infinity means as fast as the topic accepts events. */
function speed(): Field<number> {
  const inner = number({ min: 1e-6 });
  return {
    expected: `${inner.expected}, or "max"`,
    otherwise: { value: 1 },
    read: (value, path, issues) => (value === 'max' ? Number.POSITIVE_INFINITY : inner.read(value, path, issues)),
  };
}

/** Events may be large, so a batch has no more, even if `batchSize` allows it. */
const BATCH_MAX = 256;
/** Bytes read ahead: all tapes together, and the bounds for a single one. */
const READ_BYTES = 16 << 20;
const TAPE_BYTES_MAX = 256 << 10;
const TAPE_BYTES_MIN = 16 << 10;
const LOOK_EVERY_MS = 1000;
/** A longer pause is logged: one wrong time would look like a replay that hangs. */
const LONG_WAIT_MS = 600_000;

interface ReplayParts {
  readonly selection: Selection;
  readonly how: ReplayRules;
  readonly eventLog: EventLogAccess;
  readonly context: Pick<StepContext, 'pipeline' | 'checkpoint' | 'clock' | 'log' | 'signal' | 'report' | 'batchSize'>;
}

/** Partitions are merged by time. Events that are due together form a batch, with the position after them. */
async function* replayTopic(parts: ReplayParts): AsyncGenerator<CheckpointedEvents> {
  const { selection, eventLog, context } = parts;
  const reader = await openReader(selection.topic, eventLog, context);
  let place = readReplayPlace(context.checkpoint, selection);
  if (place === null) {
    const run = `${context.pipeline}.${context.clock.now().toString(36)}`;
    place = await beginReplay(selection, reader, run);
    // At once, because the first start fixes the end.
    yield { events: [], checkpoint: place };
  }
  const bytesMax = Math.min(TAPE_BYTES_MAX, Math.max(TAPE_BYTES_MIN, READ_BYTES / place.stretches.length));
  const onProblem = (text: string): void => context.log.warn(`topic-replay: skipped ${text}`);
  const timeOf = parts.how.times === 'log' ? ({ timeMs }: RecordedEvent) => timeMs : eventTime;
  const tapes = place.stretches.map((stretch) => new PartitionTape(stretch, { reader, bytesMax, timeOf, onProblem }));
  yield* play(tapes, place, parts);
}

/** Waits for a topic that does not exist yet. @throws RangeError for such a topic if there is no `report` */
async function openReader(
  topic: string,
  eventLog: EventLogAccess,
  { clock, signal, report }: ReplayParts['context'],
): Promise<TopicReader> {
  for (;;) {
    try {
      const reader = await eventLog.reader(topic);
      report?.({ state: 'ok' });
      return reader;
    } catch (error) {
      if (report === undefined || !(error instanceof RangeError)) throw error;
      report({ state: 'failing', detail: `${messageOf(error)}; retrying` });
    }
    await clock.wait(LOOK_EVERY_MS, signal);
  }
}

async function* play(
  tapes: readonly PartitionTape[],
  { selection, run }: ReplayCheckpoint,
  { selection: { topic }, how, context }: ReplayParts,
): AsyncGenerator<CheckpointedEvents> {
  const { clock, signal, batchSize = BATCH_MAX } = context;
  const batchMax = Math.min(batchSize, BATCH_MAX);
  const pace = new Pace(how, clock.elapsedMs());
  let events: EventInit[] = [];
  const batch = (): CheckpointedEvents => {
    const full = events;
    events = [];
    return { events: full, checkpoint: { selection, run, stretches: tapes.map(({ stretch }) => stretch) } };
  };
  for (let tape = nextQueue(tapes); tape !== null && !signal.aborted; tape = nextQueue(tapes)) {
    const { partition, head } = tape;
    if (head === undefined) {
      await tape.read();
      continue;
    }
    const dueMs = pace.dueAt(tape.timeMs);
    if (events.length >= batchMax || (dueMs > clock.elapsedMs() && events.length > 0)) yield batch();
    // Computed again, because the batch may have waited for room.
    const waitMs = dueMs - clock.elapsedMs();
    if (waitMs > LONG_WAIT_MS) {
      const due = `${topic}/${partition}/${head.offset} is due in ${Math.round(waitMs / 60_000)} minutes`;
      context.log.info(`topic-replay: the next event ${due}; set gapMsMax to shorten such pauses`);
    }
    if (waitMs > 0) await clock.wait(waitMs, signal);
    events.push(replayedEvent(head, { topic, partition, ids: how.ids, run }));
    tape.take();
  }
  yield batch();
}

/**
 * Converts times of the recording, in their order, into times of the clock: multiplied by the speed, with pauses cut. After a delay the
 * replay catches up and skips nothing. After a restart the next event is due at once.
 */
class Pace {
  readonly #how: ReplayRules;
  #atMs: number;
  #recordedMs: number | null = null;

  constructor(how: ReplayRules, elapsedMs: number) {
    this.#how = how;
    this.#atMs = elapsedMs;
  }

  dueAt(recordedMs: number): number {
    if (recordedMs === Number.NEGATIVE_INFINITY) return this.#atMs;
    const { speed, gapMsMax } = this.#how;
    const gapMs = Math.min(recordedMs - (this.#recordedMs ?? recordedMs), gapMsMax ?? Number.POSITIVE_INFINITY);
    this.#recordedMs = recordedMs;
    this.#atMs += gapMs / speed;
    return this.#atMs;
  }
}

/** An event without a time of its own is due together with the one before it. */
function eventTime({ event }: RecordedEvent): number {
  const timeMs = Date.parse(event.time ?? '');
  return Number.isNaN(timeMs) ? Number.NEGATIVE_INFINITY : timeMs;
}

interface ReplayMark {
  readonly topic: string;
  readonly partition: number;
  /** `new`: the id with the run appended, so that deduplication does not drop the replayed event. */
  readonly ids: 'same' | 'new';
  readonly run: string;
}

function replayedEvent({ event, offset }: RecordedEvent, { topic, partition, ids, run }: ReplayMark): EventInit {
  const id = ids === 'same' ? event.id : `${event.id}~${run}`;
  return { ...event, id, replayof: `${topic}/${partition}/${offset}` };
}
