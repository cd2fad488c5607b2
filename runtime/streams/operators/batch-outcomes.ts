/**
 * Turns the output of a batch or tick into one outcome, which the loop hands to the committer.
 *
 * The outcome has the changed entries, the kept values, the emitted events, and the dead letters of all that the batch has given up.
 * Its events include the given-up ones, so one commit stores a dead letter and moves the offset past its event.
 *
 * The state is *staged* meanwhile: the next batch builds on it at once. If the commit is refused, the state returns to the last commit.
 */

import type { EmittedEvent } from '../../../core/events/contracts.ts';
import type { EventTooLargeError } from '../../../core/events/envelope/event-size.ts';
import { countChanges } from '../../../core/events/operators/joined-changes.ts';
import { readStateEvent } from '../../../core/events/operators/state-log.ts';
import { bytesOf } from '../../../core/events/operators/state-values.ts';
import { DUE_MAX } from '../../../core/events/operators/time-index.ts';
import { countIn } from '../../../core/events/records/event-range.ts';
import { inRound } from '../../../core/events/reprocess/round.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import { placeOfKey } from '../../../core/events/state/kept-values.ts';
import { readStoreEvent } from '../../../core/events/state/record-format.ts';
import type { DoneOutcome, OperatorBatch } from '../../pipelines/base/handler/outcome.ts';
import type { LoggedChanges } from '../tables/table-checkpoints.ts';
import { type BatchOutput, encodeKept } from './batch-output.ts';
import { effectsOf, type GivenUpEvents, runAlone } from './failed-events.ts';
import type { BatchSize } from './gathering.ts';
import type { StageResult } from './handler-stage.ts';
import type { RunnerParts } from './runner-parts.ts';
import { throwIn } from './step-reports.ts';

type EventFates = Required<Pick<OperatorBatch, 'failed' | 'discarded'>>;

const NO_FATES: EventFates = { failed: new Map(), discarded: new Map() };
const NO_HANDLER: StageResult = { result: {}, letters: [], skipped: 0, givenUp: [] };

export class BatchOutcomes {
  /** How many batches were refused, and have taken the state back to the last commit. */
  rollbacks = 0;
  readonly #parts: RunnerParts;

  constructor(parts: RunnerParts) {
    this.#parts = parts;
  }

  /** Null if the handler was aborted. */
  async of(
    events: readonly PendingEvent[],
    output: BatchOutput,
    { failed, discarded } = NO_FATES,
  ): Promise<DoneOutcome | null> {
    // The outcome must not refer to the output, or all its decoded events would stay in memory until the commit.
    const { passed, emitted } = output;
    const { stage: handler, states, clocks, seams } = this.#parts;
    const changes = states.changesOf(output.states.values());
    // A value that cannot be kept, such as one that is too large, joins `badResults` here. Its event still counts.
    const kept = output.kept === null ? undefined : encodeKept(output, this.#parts.newRoomCheck(), this.#parts);

    // What has passed the last operator goes to the handler, if the pipeline has one.
    const startedMs = handler === null ? 0 : seams.clock.now();
    const handled = handler === null || passed.length === 0 ? NO_HANDLER : await handler.run(passed);
    if (handled === null) return null;
    const { result } = handled;
    const call = result.events?.length ? { startedMs, endedMs: seams.clock.now(), inputs: passed } : undefined;
    clocks?.onHandled(passed, result.events ?? []);

    const { letters, replies, skipped } = this.#collectGivenUp(output, failed, handled);
    const staged = this.#stage(output, changes);
    const published = [...this.#inRound(emitted), ...(result.events ?? [])];
    return {
      status: 'done',
      events,
      result: { ...result, events: published, replies: [...output.replies, ...replies, ...(result.replies ?? [])] },
      batch: {
        ...this.#blameOf(output, failed),
        describe: (error) => this.#describe(error, emitted),
        call,
        discarded,
        inputTimes: output.inputTimes,
        changes,
        kept,
        staged,
        unhandled: output.unhandled.size,
        failed,
        letters,
        skipped,
        // A user's operator cannot ask for another tick, so a large output counts as asking.
        hasMoreDue: output.hasMoreDue || published.length + countChanges(changes.tables) >= DUE_MAX,
      },
    };
  }

  /** The dead letters, refusals and skips of failed events, of results that have failed alone, of values that are set aside, and of the handler's failures. */
  #collectGivenUp(output: BatchOutput, failed: GivenUpEvents, handled: StageResult) {
    const ofResults = this.#parts.badResults.giveUp(output.badResults);
    const ofHandler = handled.letters.map((letter) => ({ offset: letter.offset ?? -1, letter }));
    const setAside = this.#parts.badResults.setAside(output.setAside, this.#parts.links);
    const { letters, replies, skipped } = effectsOf(failed, [...ofResults.letters, ...setAside, ...ofHandler]);
    for (const { partition, offset } of handled.givenUp)
      if (offset >= 0) output.unhandled.add(`${partition}/${offset}`);
    return { letters, replies, skipped: skipped + ofResults.skipped + handled.skipped };
  }

  /** Ends the batch in its tables and clocks. Exactly one of `committed` and `aborted` follows. */
  #stage(output: BatchOutput, changes: LoggedChanges) {
    const { states, results, badResults, inputs, stepCounts, discards, withoutRow } = output;
    const counts = { inputs, stepCounts, discards, withoutRow };
    const held = this.#parts.clocks?.stage([...states.values()], output.events);
    const onSettled = this.#parts.gathering.onStaged(batchSizeOf(output));
    const tables = this.#parts.states.stage([...states.values()], changes);
    return {
      partitions: [...states.keys()],
      committed: () => {
        onSettled();
        if (results !== undefined) this.#parts.refused?.onCommitted(results);
        tables.committed();
        held?.committed();
        this.#parts.orders.onCommitted();
        for (const { event, error, thrown } of badResults) this.#parts.reports?.report(event, thrown ?? throwIn(error));
        this.#parts.discards.add(counts, this.#parts.chain, this.#parts.seams);
      },
      aborted: (why: 'refused' | 'fenced') => {
        onSettled();
        this.rollbacks += 1;
        tables.aborted(why);
        held?.aborted(results?.kind === 'tick' && results.isBlamed);
        this.#parts.orders.onAborted();
      },
    };
  }

  /**
   * If the commit is refused, the committer asks `blameResult` whether another run of the batch can do better. It can in two cases:
   * - The batch has given up events, whose dead letters may be the cause. Each of those events then runs alone, and fates.ts gives it up.
   * - A topic refuses what a result has led to. That result then fails alone (refused-results.ts).
   */
  #blameOf({ results }: BatchOutput, failed: GivenUpEvents): Pick<OperatorBatch, 'blameResult' | 'isBlamed'> {
    const { refused } = this.#parts;
    if (failed.size > 0) return { blameResult: async () => runAlone(failed) };
    if (refused === null || results === undefined || results.outputs.length === 0) return {};
    return { blameResult: () => refused.blame(results), isBlamed: () => results.isBlamed };
  }

  /** Only the commit finds a record too large, and by then it is an event like any other. */
  #describe(error: EventTooLargeError, emitted: readonly EmittedEvent[]): void {
    const { links, entryKeyFinders } = this.#parts;
    const steps = links[0]?.operator.steps?.outlines;
    const { id, partitionkey } = error.event;
    const change = readStateEvent(error.event);
    if (change !== null) {
      const step = steps?.find(({ kind, name }) => change.key.startsWith(`${kind}:${name}:`));
      const owner = step === undefined ? `operator ${change.operator}` : `step ${step.name}`;
      return error.describeAs(`the state of ${owner}`, entryKeyFinders.get(change.operator)?.(change.key));
    }
    const record = readStoreEvent(error.event);
    if (record?.type === 'key' && steps !== undefined) {
      const { table, key } = placeOfKey(record.key);
      return error.describeAs(`the kept value of step ${table || 'keep'}`, key);
    }
    const own = emitted.filter(({ event }) => event.id === id && event.partitionkey === partitionkey);
    // One value may have gone to several topics, under the same id.
    const { topic } = own.toSorted((one, other) => bytesOf(other.event.data) - bytesOf(one.event.data))[0] ?? {};
    if (topic === undefined) return;
    const names = steps?.filter((step) => step.kind === 'to' && step.topic === topic).map(({ name }) => name) ?? [];
    const by = names.length === 0 ? '' : ` of step ${names.join(' or ')}`;
    error.describeAs(`the output${by} in topic ${topic}`, partitionkey);
  }

  /** Marks the outputs of a reprocess. Most keep their input's id, so a later `dedupeMs` or `sql` would take them for duplicates. */
  #inRound(emitted: readonly EmittedEvent[]): readonly EmittedEvent[] {
    const { round } = this.#parts;
    if (round === undefined) return emitted;
    return emitted.map((one) => ({ ...one, event: inRound(one.event, round) }));
  }
}

function batchSizeOf({ events, bytes, states, kept }: BatchOutput): BatchSize {
  const tables = [...states.values()].flatMap((state) => state.tables);
  const changes = tables.reduce((sum, { changedBytes }) => sum + changedBytes, 0);
  return { events: countIn(events), outputs: bytes + (kept?.chars ?? 0), changes };
}
