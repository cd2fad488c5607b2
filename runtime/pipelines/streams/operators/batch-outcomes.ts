/**
 * Turns the output of a batch or tick into one outcome: it runs the handler, if there is one, and stages the state for the commit.
 * If that commit is refused, the state returns to the last one.
 */

import type { EmittedEvent } from '../../../../core/events/contracts.ts';
import { countChanges } from '../../../../core/events/operators/joined-changes.ts';
import { DUE_MAX } from '../../../../core/events/operators/time-index.ts';
import { countIn } from '../../../../core/events/records/event-range.ts';
import { inRound } from '../../../../core/events/reprocess/round.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import type { DoneOutcome, OperatorBatch } from '../../base/handler/outcome.ts';
import type { StagedTables } from '../tables/operator-states.ts';
import { type BatchOutput, encodeKept } from './batch-output.ts';
import type { BatchCounts } from './discards.ts';
import { effectsOf, type GivenUpEvents, runAlone } from './failed-events.ts';
import type { BatchSize } from './gathering.ts';
import type { StageResult } from './handler-stage.ts';
import type { HeldClocks } from './held-clocks.ts';
import type { RunnerParts } from './runner-parts.ts';
import { throwIn } from './step-reports.ts';

type EventFates = Required<Pick<OperatorBatch, 'failed' | 'discarded'>>;

/** What has to learn whether a batch is committed. */
interface StagedParts {
  readonly tables: StagedTables;
  readonly held: ReturnType<HeldClocks['stage']> | undefined;
  readonly onSettled: () => void;
}

const NO_FATES: EventFates = { failed: new Map(), discarded: new Map() };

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
    const { states, emitted, passed } = output;
    const { stage } = this.#parts;
    const nothing: StageResult = { result: {}, letters: [], skipped: 0, givenUp: [] };
    const changes = this.#parts.states.changesOf(states.values());
    const kept = output.kept === null ? undefined : encodeKept(output, this.#parts.newRoomCheck(), this.#parts);
    const startedMs = this.#parts.seams.clock.now();
    const handled = stage === null || passed.length === 0 ? nothing : await stage.run(passed);
    if (handled === null) return null;
    const call = { startedMs, endedMs: this.#parts.seams.clock.now(), inputs: passed };
    const { result, letters, skipped, givenUp } = handled;
    this.#parts.clocks?.onHandled(passed, result.events ?? []);
    const bad = this.#parts.badResults.giveUp(output.badResults);
    const ofHandler = letters.map((letter) => ({ offset: letter.offset ?? -1, letter }));
    const lost = effectsOf(failed, [...bad.letters, ...ofHandler]);
    for (const { partition, offset } of givenUp) if (offset >= 0) output.unhandled.add(`${partition}/${offset}`);
    const held = this.#parts.clocks?.stage([...states.values()], output.events);
    const onSettled = this.#parts.gathering.onStaged(batchSizeOf(output));
    const tables = this.#parts.states.stage([...states.values()], changes);
    const published = [...this.#inRound(emitted), ...(result.events ?? [])];
    return {
      status: 'done',
      events,
      result: {
        ...result,
        events: published,
        replies: [...output.replies, ...lost.replies, ...(result.replies ?? [])],
      },
      batch: {
        ...this.#blameOf(output, failed),
        call: result.events?.length ? call : undefined,
        discarded,
        inputTimes: output.inputTimes,
        changes,
        kept,
        staged: this.#staged(
          output,
          { tables, held, onSettled },
          {
            inputs: output.inputs,
            stepCounts: output.stepCounts,
            discards: output.discards,
            withoutRow: output.withoutRow,
          },
        ),
        unhandled: output.unhandled.size,
        failed,
        letters: lost.letters,
        skipped: lost.skipped + bad.skipped + skipped,
        // A user's operator cannot ask, so a large tick counts as asking.
        hasMoreDue: output.hasMoreDue || published.length + countChanges(changes.tables) >= DUE_MAX,
      },
    };
  }

  #blameOf({ results }: BatchOutput, failed: GivenUpEvents): Pick<OperatorBatch, 'blameResult' | 'isBlamed'> {
    const { refused } = this.#parts;
    if (failed.size > 0) return { blameResult: async () => runAlone(failed) };
    if (refused === null || results === undefined || results.outputs.length === 0) return {};
    return { blameResult: () => refused.blame(results), isBlamed: () => results.isBlamed };
  }

  /** Most operators keep the id of their input, which a later `dedupeMs` or `sql` may have seen before the reprocess. */
  #inRound(emitted: readonly EmittedEvent[]): readonly EmittedEvent[] {
    const { round } = this.#parts;
    if (round === undefined) return emitted;
    return emitted.map((one) => ({ ...one, event: inRound(one.event, round) }));
  }

  #staged({ states, results, badResults }: BatchOutput, { tables, held, onSettled }: StagedParts, counts: BatchCounts) {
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
}

function batchSizeOf({ events, bytes, states, kept }: BatchOutput): BatchSize {
  const tables = [...states.values()].flatMap((state) => state.tables);
  const changes = tables.reduce((sum, { changedBytes }) => sum + changedBytes, 0);
  return { events: countIn(events), outputs: bytes + (kept?.chars ?? 0), changes };
}
