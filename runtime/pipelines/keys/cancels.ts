/**
 * Cancels the events of a key (E131): commits a mark, and stops the events that the scheduler holds.
 *
 * The mark covers what is not read yet, and what comes back after a crash. If another process has the key's partition, it finds
 * the mark as it finds redriven events.
 *
 * A mark has the partitions' end offsets, so unlike an event it overtakes a backlog. It stays in memory while the pipeline reads
 * nothing.
 */

import { inputEndsOf } from '../../../core/compat/merged-copies.ts';
import { markText } from '../../../core/compat/old-records.ts';
import type { Instant } from '../../../core/events/envelope/event-times.ts';
import { partitionOfKey } from '../../../core/events/envelope/partitioner.ts';
import { hasPassedEnds } from '../../../core/events/groups/input-ends.ts';
import {
  byPartition,
  type CancelMark,
  type CancelSelection,
  cancelNoteName,
  covers,
  hasOffset,
  isSelected,
} from '../../../core/events/scheduling/cancel-marks.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import type { Note, NoteChange } from '../../../core/events/state/record-format.ts';
import { instantOf } from '../../events/shared/seams.ts';
import type { Runner } from '../base/handler/handler-runner.ts';
import type { SinkContext } from '../base/handler/sink-context.ts';
import { type Commit, type Commits, writerFor } from '../event-path/commit/commit.ts';
import { redrivesPath } from '../event-path/dead-letters/resend.ts';
import type { Intake, PartitionView } from '../event-path/intake/intake.ts';

/** A pipeline that reads nothing, such as a paused one, keeps all its marks in memory. */
const MARKS_MAX = 100_000;
/** How often it looks for marks that have done their work, and how many it removes in one commit. */
const SWEEP_MS = 10_000;
const SWEEP_MAX = 500;
const NEVER_MS = 253_402_300_799_999;

export type TopicEnds = Pick<CancelMark, 'topicId' | 'ends' | 'inputs'>;

interface CancelsOptions extends SinkContext {
  readonly intake: PartitionView & Pick<Intake, 'pipeline' | 'scheduler' | 'store' | 'feed' | 'isUpToDate' | 'loads'>;
  readonly runner: Pick<Runner, 'unit' | 'recall' | 'abort'>;
  readonly commits: Commits;
  readonly isRunning: () => boolean;
}

export class Cancels {
  readonly #options: CancelsOptions;
  #sweepAtMs = 0;
  /** Whether something has changed since the last sweep. */
  #owesSweep = false;
  /** `intake.loads` at the last step. */
  #loads = 0;

  constructor(options: CancelsOptions) {
    this.#options = options;
  }

  /** Where the partitions end now. @throws Error if the propagator cannot tell */
  async ends(): Promise<TopicEnds> {
    const { intake } = this.#options;
    const { subscription, topic } = intake;
    if (!subscription.hasOffsets)
      throw new RangeError(`the propagator of topic ${topic.name} has no offsetsOf, which cancel needs`);
    await intake.loaded();
    // Another process may have redriven events.
    if (intake.store.isShared) await intake.store.mirror.catchUp();
    if (subscription.inputs !== undefined) return { ends: { 0: 0 }, inputs: await subscription.inputs.ends('all') };
    const { external } = topic.propagator;
    if (external !== undefined && !intake.hasAllPartitions) {
      const end = await external.end();
      if (end === null) throw new Error(`nothing was cancelled, because topic ${topic.name} cannot be reached`);
      return { topicId: end.topicId, ends: { ...end.offsets } };
    }
    const offsets = await Promise.all(this.#partitions.map(async (one) => await subscription.offsetsOf(one)));
    // That may have waited for a seek.
    await intake.loaded();
    return { topicId: offsets[0]?.topicId, ends: { ...offsets.map((one) => one.end) } };
  }

  /**
   * @param onSettled  called once the mark and the events that were waiting are committed, or have failed to be
   * @returns how many events the scheduler held
   */
  cancel({ key, id }: CancelSelection, ends: TopicEnds, onSettled: (isCommitted: boolean) => void): number {
    const { intake, seams } = this.#options;
    const { marks } = intake.scheduler;
    if (marks.size >= MARKS_MAX)
      throw new RangeError(
        `${MARKS_MAX} cancels wait for events that the pipeline has not read: let it catch up first`,
      );
    intake.feed.loadDelayedOf(key, (delivery) => isSelected({ key, id }, delivery));
    const backlog = intake.feed.backlogOf(key);
    const stored = [
      ...(intake.hasAllPartitions ? [] : intake.store.waitingOf(key)),
      ...backlog.map(({ delivery }) => delivery),
    ];
    const atMs = seams.clock.now();
    const unique = `${atMs}-${Math.floor(seams.random() * 2 ** 48).toString(36)}`;
    const partition = key === null ? 0 : partitionOfKey(key, Math.max(1, Object.keys(ends.ends).length));
    const redriven: string[] = [];
    const name = cancelNoteName(key, unique);
    const topic = intake.topic.name;
    const mark: CancelMark = { key, id, name, partition, atMs, topic, ...ends, redriven };
    const stopped = this.stop(({ delivery }) => (hasOffset(mark, delivery) ? covers : isSelected)(mark, delivery));
    const known = [...stopped.map(({ delivery }) => delivery), ...stored.filter((one) => isSelected(mark, one))];
    for (const id of new Set(known.filter((one) => !hasOffset(mark, one)).map(({ event }) => event.id)))
      redriven.push(id);
    const all = intake.store.isShared ? byPartition(mark) : [mark];
    for (const one of all) marks.add(one);
    const count = stopped.length + intake.feed.cancelBacklog(backlog);
    // The events that were waiting enter the committer's queue first.
    this.#options.onChange();
    const notice = { type: 'put', path: redrivesPath(intake.pipeline), data: unique } as const;
    const result = intake.hasAllPartitions ? {} : { znodes: [notice] };
    this.#commit(all.map(noteOf), { result, onSettled });
    const which = `${id === undefined ? 'the events' : `event ${JSON.stringify(id)}`} of key ${JSON.stringify(key)}`;
    seams.log.warn(`cancelled ${which}: ${count} were running or waiting`);
    return count;
  }

  /** Cancels the events that the scheduler holds and that match. A batch that is running finishes. */
  stop(matches: (event: PendingEvent) => boolean): readonly PendingEvent[] {
    const { intake, runner, seams } = this.#options;
    const running = runner.unit === 'event' ? 'discard' : 'finish';
    const stopped = intake.scheduler.cancel(matches, running, instantOf(seams.clock));
    if (stopped.some(({ status }) => status === 'stale')) {
      runner.recall();
      runner.abort(({ isCancelled }) => isCancelled, 'the event was cancelled');
    }
    return stopped;
  }

  /** Call it regularly: it removes the marks that can cover nothing any more. */
  step({ elapsedMs }: Instant): void {
    const { scheduler, loads } = this.#options.intake;
    if (this.#loads !== loads) this.#warnOfSeek();
    this.#loads = loads;
    this.#owesSweep = scheduler.marks.size > 0 && elapsedMs < this.#sweepAtMs;
    if (scheduler.marks.size === 0 || this.#owesSweep) return;
    this.#sweepAtMs = elapsedMs + SWEEP_MS;
    this.#sweep().catch(() => {}); // a partition has moved or is unavailable, so the next sweep does it
  }

  /** A pipeline that falls idle sweeps once more. Otherwise a seek, days later, would still meet the mark. */
  waitMs({ elapsedMs }: Instant): number | null {
    return this.#owesSweep ? this.#sweepAtMs - elapsedMs : null;
  }

  /** A mark does not know which of its events were handled before it. */
  #warnOfSeek(): void {
    const { intake, seams } = this.#options;
    const marks = intake.scheduler.marks.all();
    if (marks.length === 0 || !this.#partitions.some((one) => intake.subscription.seekOf(one) > 0)) return;
    const keys = [...new Set(marks.map(({ key }) => JSON.stringify(key)))];
    const which = keys.length === 1 ? `key ${keys[0]}` : `${keys.length} keys, such as ${keys[0]}`;
    seams.log.warn(`a cancel still covers the earlier events of ${which}, so a seek does not repeat them`);
  }

  async #sweep(): Promise<void> {
    const { intake, isRunning } = this.#options;
    const { subscription, scheduler } = intake;
    if (!subscription.hasOffsets) return;
    const owned = subscription.hasAssignments ? [...subscription.assignments().keys()] : this.#partitions;
    const stillOwns = intake.stillOwns(owned);
    const offsets = await Promise.all(owned.map(async (one) => [one, await subscription.offsetsOf(one)] as const));
    if (!isRunning() || !stillOwns() || !intake.isUpToDate) return;
    const settled = subscription.inputs?.settled() ?? null;
    const isPassed = (mark: CancelMark): boolean =>
      offsets.every(([partition, now]) => {
        const { ends, topic, topicId = '' } = mark;
        if (subscription.inputs !== undefined) return hasPassedEnds(inputEndsOf(mark, ends), settled);
        const hasMoved = topic !== intake.topic.name || now.topicId?.endsWith(topicId) === false;
        return now.unsettled >= (hasMoved ? now.end : (ends[partition] ?? 0));
      });
    const unfinished = new Set([...scheduler.cancelled].map(({ delivery }) => delivery.key));
    const passed = scheduler.marks.all().filter((mark) => !unfinished.has(mark.key) && isPassed(mark));
    const needed = new Set([...new Set(passed.map(({ key }) => key))].filter((key) => intake.feed.needsMarks(key)));
    const over = passed.filter(({ key }) => !needed.has(key));
    if (needed.size > 0) this.#options.onChange();
    for (const mark of over) scheduler.marks.remove(mark);
    const removals = over
      .filter(({ partition }) => owned.includes(partition))
      .map(({ partition, name }) => ({ partition, name, text: null, expiresMs: 0 }));
    while (removals.length > 0) this.#commit(removals.splice(0, SWEEP_MAX), { result: {} });
  }

  #commit(notes: readonly NoteChange[], rest: Pick<Commit, 'result' | 'onSettled'>): void {
    const writer = writerFor(notes.map((note) => ({ type: 'note', ...note })));
    this.#options.commits.add({ type: 'records', what: 'a cancel', events: [], writer, isRetried: false, ...rest });
    this.#options.onChange();
  }

  get #partitions(): readonly number[] {
    return Array.from({ length: this.#options.intake.topic.propagator.partitionCount() ?? 0 }, (_, index) => index);
  }
}

function noteOf(mark: CancelMark): Note {
  return { partition: mark.partition, name: mark.name, text: markText(mark), expiresMs: NEVER_MS };
}
