/**
 * One run of a merge, for the generator `merge` or for a stream: does the reading and waiting that merge-order.ts asks for.
 *
 * Each batch has the offsets after it as its checkpoint, and both are one transaction. So each event comes once.
 * While a batch is stored, the partitions are read for the next one. merge-pace.ts says how large that is.
 * Bound: a batch, and the next one and a half, plus one piece of each partition.
 */

import {
  type InputPosition,
  type MergePosition,
  type MovedInputs,
  mergePositionIn,
  positionIn,
  type SeenOutput,
} from '../../../core/events/groups/merge-position.ts';
import type { RemovedRange } from '../../../core/events/progress/removed-offsets.ts';
import type { PartitionProgress } from '../../../core/events/progress/unmerged.ts';
import { InputColumns, type MergedEvent } from '../../../core/events/time/input-columns.ts';
import { type InputLag, InputLags } from '../../../core/events/time/input-lags.ts';
import {
  type Clearance,
  endsOf,
  type InputQueue,
  type MergeStep,
  nextStep,
} from '../../../core/events/time/merge-order.ts';
import type { BatchSize, MergePace } from '../../../core/events/time/merge-pace.ts';
import { MergeWatch } from '../../../core/events/time/overdue.ts';
import type { MergeRequest } from '../../../core/hooks/merge-access.ts';
import { backoffMs } from '../../../core/kit/retry.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import type { Topics } from '../../pipelines/base/topics/topics.ts';
import { MergeInput } from './merge-input.ts';
import { TakenBatch } from './taken-batch.ts';
import { Wakeups } from './wakeups.ts';

/** Nothing announces a new partition, or the end of a transaction on Kafka. */
const LOOKS = { delayMs: 20, maxDelayMs: 2000 };
/** How many batches it reads ahead. A batch ends where one partition has nothing in memory, and their shares vary. */
const AHEAD_BATCHES = 1.5;
const NO_EVENTS = InputColumns.of([]);

export interface MergedBatch {
  readonly events: InputColumns;
  /** The position after them. */
  readonly checkpoint: MergePosition;
  readonly inputs: readonly MergeInput[];
}

export interface FeederWait {
  /** The time of the event that waits. */
  readonly timeMs: number;
  readonly onWait: (cause: string) => void;
  readonly signal: AbortSignal;
}

/** What a merge needs to know of the other pipelines. */
export interface MergeHost {
  readonly topics: Topics;
  readonly seams: Seams;
  readonly pace: MergePace;
  /** The group in which the pipeline may have read an input itself, before a deploy made it merge. */
  readonly group: string | null;
  /** For a backfill. See `InputOptions`. */
  limitOf?(topic: string, partition: number): number;
  /** Step 2 of a clearance. @returns its `beforeMs` */
  untilFed(topic: string, wait: FeederWait): Promise<number>;
  /** Whether that step has nothing to wait for now: no pipeline writes to the topic, and no publish is half done. */
  isFed(topic: string): boolean;
  seenOutputs(): readonly SeenOutput[];
  readMoved(): Promise<MovedInputs>;
  /** Tells whether a running erase is about to remove an event from its topic. Null if none runs. */
  erased(): ((event: MergedEvent) => boolean) | null;
  /** During a pause, while an erase deletes state, and while a stream's steps have enough to do. */
  isSuspended(): boolean;
  /** Null: it waits no longer. */
  onWait(cause: string | null): void;
  /** After each look at the inputs: why live events have waited for long. Null if none has. */
  onOverdue(cause: string | null): void;
  onStored(): void;
  /** The batch that is about to be stored has events of this input that come after later ones of another. */
  onLag(lag: InputLag): void;
}

/** A clearance in the making. */
interface Clearing {
  cause: string;
  isDone: boolean;
  /** Whether a feeder has made it wait. */
  hasWaited: boolean;
  readonly result: Promise<Clearance>;
}

export class MergeRun {
  readonly wakeups: Wakeups;
  /** Whether a batch is on its way to the topic. */
  isStoring = false;
  /** The time of the last stored event that went in its turn. Null before the first. */
  reachedMs: number | null = null;
  /** Whether its last look at the inputs has ended in a suspension, and so may have left events that were ready. */
  isCutShort = false;
  readonly #host: MergeHost;
  readonly #signal: AbortSignal;
  readonly #inputs: readonly MergeInput[];
  /** The positions of inputs that were removed. They stay, so that a rollback of the deploy merges nothing twice. */
  readonly #removed: MergePosition['merged'];
  readonly #clearings = new Map<MergeInput, Clearing>();
  readonly #lags = new InputLags();
  readonly #watch = new MergeWatch();
  /** The checkpoint of its last batch, or the one at which it has begun. */
  #stored: unknown;
  /** Null until it has made a checkpoint that equals that one. */
  #latest: MergePosition | null = null;
  /** The positions without the batch that is on its way. Null if none is. */
  #beforeBatch: MergePosition['merged'] | null = null;
  /** A new clearance shows it until it has found its own, so that the log does not get a second notice. */
  #overdueCause: string | null = null;
  #isWaiting = false;
  #isStale = false;
  #sleeps = 0;

  constructor({ inputs, checkpoint, signal }: MergeRequest, host: MergeHost) {
    const { topics, seams, group } = host;
    const { merged } = mergePositionIn(checkpoint);
    this.#host = host;
    this.#signal = signal;
    this.#stored = checkpoint;
    this.wakeups = new Wakeups(seams.clock);
    this.#removed = merged.filter((one) => !inputs.some(({ topic }) => topic === one.topic));
    const findMoved = async (topicId: string) => positionIn(topicId, this.#positions, await host.readMoved());
    this.#inputs = inputs.map((input) => {
      const stored = merged.find(({ topic }) => topic === input.topic);
      const limitOf = host.limitOf?.bind(host, input.topic);
      return new MergeInput(input, {
        stored,
        findMoved,
        group,
        limitOf,
        topics,
        seams,
        onMore: this.wakeups.wake,
        signal,
      });
    });
  }

  /** For `status`. */
  get progress(): readonly PartitionProgress[] {
    return this.#inputs.flatMap(({ position, queues }, at) => {
      const { topic, topicId, offsets } = this.#beforeBatch?.[at] ?? position;
      return queues.map(({ partition, next, readTo, end }) => {
        return { topic, topicId, partition, next: offsets[partition] ?? next, readTo, end };
      });
    });
  }

  /** Whether its next event waits for a feeder, or for an open transaction. */
  get isHeldUp(): boolean {
    const clearings = [...this.#clearings.values()];
    return this.#isWaiting && (clearings.length === 0 || clearings.some((one) => one.hasWaited && !one.isDone));
  }

  /** The offsets that it has found removed since the last call. */
  takeRemoved(): readonly RemovedRange[] {
    return this.#inputs.flatMap(({ removed }) => removed.take());
  }

  latestRemoved(): readonly RemovedRange[] {
    return this.#inputs.flatMap(({ removed }) => removed.latest);
  }

  /** An erase may have removed events that it has read ahead. */
  readAgain(): void {
    this.#isStale = true;
    this.wakeups.wake();
  }

  async *batches(): AsyncGenerator<MergedBatch> {
    const ended = new AbortController();
    const signal = AbortSignal.any([ended.signal, this.#signal]);
    if (this.#host.seams.clock.isVirtual !== true) this.#keepLooking(signal).catch(() => {}); // ended
    try {
      for (;;) {
        const { count } = this.wakeups;
        if (!this.#lookAtOnce()) await raceAbort(this.#look(), this.#signal);
        const wait = yield* this.#mergeAll();
        this.isCutShort = this.#host.isSuspended();
        if (!this.isCutShort && this.#hasMoved) yield* this.#store(NO_EVENTS);
        this.#noteWait(wait);
        this.#sleeps += 1;
        await this.wakeups.after(count, wait === null ? this.#restMs() : backoffMs(LOOKS, this.#sleeps), this.#signal);
      }
    } finally {
      ended.abort();
    }
  }

  /** A timer for each rest would cost a live event more than its steps. */
  async #keepLooking(signal: AbortSignal): Promise<never> {
    for (;;) {
      await this.#host.seams.clock.wait(LOOKS.maxDelayMs, signal);
      this.wakeups.wake();
    }
  }

  /** For how long it need not look, unless something wakes it. */
  #restMs(): number {
    const isAnnounced = this.#host.seams.clock.isVirtual === true || this.#inputs.every(({ isLocal }) => isLocal);
    return isAnnounced ? Infinity : backoffMs(LOOKS, this.#sleeps);
  }

  #noteWait(cause: string | null): void {
    const { clock } = this.#host.seams;
    this.#isWaiting = cause !== null;
    if (cause === null) this.#watch.onRest();
    this.#host.onWait(cause);
    const isOverdue =
      cause !== null && this.#watch.take(this.#queues, { nowMs: clock.now(), elapsedMs: clock.elapsedMs() });
    this.#overdueCause = isOverdue ? cause : null;
    this.#host.onOverdue(this.#overdueCause);
  }

  /**
   * A look that sees all inputs at one moment is steps 1 and 3 of a clearance at once. So a live event takes only one look.
   * @returns false if it has to wait for something
   */
  #lookAtOnce(): boolean {
    if (this.#clearings.size > 0 || !this.#inputs.every((input) => input.lookAtOnce())) return false;
    let clearance: Clearance | undefined;
    for (const input of this.#inputs)
      if (this.#host.isFed(input.name))
        input.clearance = clearance ??= { ends: endsOf(this.#inputs), beforeMs: Infinity };
    return true;
  }

  /** Step 3 of the clearances whose feeders are done. */
  async #look(): Promise<void> {
    const done = [...this.#clearings].filter(([, { isDone }]) => isDone);
    await Promise.all(this.#inputs.map((input) => input.look()));
    for (const [input, { result }] of done) {
      input.clearance = await result;
      this.#clearings.delete(input);
    }
  }

  /** @returns what its next event waits for, or null */
  async *#mergeAll(): AsyncGenerator<MergedBatch, string | null> {
    const { clock } = this.#host.seams;
    while (!this.#host.isSuspended()) {
      if (this.#isStale) {
        await raceAbort(this.#forgetRead(), this.#signal);
        continue;
      }
      const step = nextStep(this.#inputs);
      if (step.type === 'rest') break;
      if (step.type === 'clear') {
        const { inputs, timeMs, holdsEvents } = step;
        const [wait = null] = inputs.map((input) => this.#clear(input, timeMs).cause);
        return holdsEvents ? wait : null;
      }
      if (step.type !== 'read' && step.type !== 'scan') yield* this.#storeBatch(step);
      else if (!(await raceAbort(this.#read(step), this.#signal)))
        return `topic ${step.input.name} has an open transaction in partition ${step.queue.partition}`;
      if (isTurnOver(clock)) await takeTurn(clock);
    }
    return null;
  }

  async #forgetRead(): Promise<void> {
    this.#isStale = false;
    for (const input of this.#inputs) await input.untilRead();
    for (const queue of this.#queues) queue.seek(queue.next);
  }

  /** The other partitions that have nothing in memory are needed next, so they are read meanwhile. */
  #read({ type, input, queue }: Extract<MergeStep<MergeInput>, { queue: InputQueue }>): Promise<boolean> {
    if (type === 'scan') return input.scan(queue);
    this.#readAhead((other) => (other === queue ? null : 0));
    return input.read(queue);
  }

  #readAhead(bytesFor: (queue: InputQueue) => number | null): void {
    for (const input of this.#inputs) {
      for (const queue of input.queues) {
        const bytes = queue.readTo < queue.end ? bytesFor(queue) : null;
        if (bytes !== null) input.readAhead(queue, bytes);
      }
    }
  }

  /** Each partition is read ahead by the share that it has had in this batch. */
  *#storeBatch(first: MergeStep<MergeInput>): Generator<MergedBatch> {
    const { pace, seams } = this.#host;
    const before = new Map<InputQueue, number>();
    for (const { queues } of this.#inputs) for (const queue of queues) before.set(queue, queue.bytes);
    const { limit } = pace;
    const { events, bytes, reachedMs } = this.#takeBatch(first, limit);
    if (events.length === 0) {
      this.reachedMs = reachedMs;
      return;
    }
    const factor = AHEAD_BATCHES * Math.min(limit.events / events.length, limit.bytes / bytes);
    this.#readAhead((queue) => factor * ((before.get(queue) ?? 0) - queue.bytes));
    const fromMs = seams.clock.elapsedMs();
    yield* this.#store(events);
    this.reachedMs = reachedMs;
    pace.onStored({ events: events.length, bytes }, seams.clock.elapsedMs() - fromMs);
  }

  get #positions(): MergePosition['merged'] {
    return [...this.#inputs.map(({ position }) => position), ...this.#removed];
  }

  /** Whether its position may differ from the stored one. */
  get #hasMoved(): boolean {
    const latest = this.#latest;
    if (latest === null || latest.seen !== this.#host.seenOutputs()) return true;
    return !this.#inputs.every((input, at) => input.isAt(latest.merged[at] as InputPosition));
  }

  get #queues() {
    return this.#inputs.flatMap(({ queues }) => queues);
  }

  #takeBatch(first: MergeStep<MergeInput>, limit: BatchSize): TakenBatch {
    const { seams } = this.#host;
    const before = this.#positions;
    const lags = this.#inputs.length > 1 ? this.#lags : null;
    const options = { limit, lags, nowMs: seams.clock.now(), isErased: this.#host.erased() };
    const batch = new TakenBatch(this.#inputs, options, this.reachedMs);
    batch.fill(first);
    if (batch.events.length > 0) this.#beforeBatch = before;
    for (const lag of lags?.take() ?? []) this.#host.onLag(lag);
    this.#sleeps = 0;
    this.#isWaiting = false;
    this.#host.onWait(null);
    return batch;
  }

  /** The position also moves without events, as past the marker of a transaction. */
  *#store(events: MergedBatch['events']): Generator<MergedBatch> {
    const checkpoint: MergePosition = { merged: this.#positions, seen: this.#host.seenOutputs() };
    if (events.length === 0 && JSON.stringify(checkpoint) === JSON.stringify(this.#stored)) {
      this.#latest = checkpoint;
      return;
    }
    this.isStoring = true;
    try {
      yield { events, checkpoint, inputs: this.#inputs };
      this.#stored = this.#latest = checkpoint;
      this.#beforeBatch = null;
    } finally {
      this.isStoring = false;
      this.#host.onStored();
    }
  }

  /** Steps 1 and 2 of a clearance. They run beside the merge, which continues as soon as the input gets later events. */
  #clear(input: MergeInput, timeMs: number): Clearing {
    const known = this.#clearings.get(input);
    if (known !== undefined) return known;
    const ends = endsOf(this.#inputs);
    const state = {
      cause: this.#overdueCause ?? `topic ${input.name} is being written`,
      isDone: false,
      hasWaited: false,
    };
    const onWait = (cause: string): void => {
      state.cause = cause;
      state.hasWaited = true;
    };
    const onDone = (): void => {
      state.isDone = true;
      this.wakeups.wake();
    };
    const fed = this.#host.untilFed(input.name, { timeMs, onWait, signal: this.#signal });
    const clearing = Object.assign(state, { result: fed.then((beforeMs) => ({ ends, beforeMs })) });
    // `#look` throws its error.
    clearing.result.then(onDone, onDone);
    this.#clearings.set(input, clearing);
    return clearing;
  }
}
