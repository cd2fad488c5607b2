/**
 * Runs batches through a pipeline's operators, and their output through its handler: a runner whose batches build on each
 * other.
 *
 *     deliveries ─▶ by partition and offset ─▶ chain ─▶ handler, if any ─▶ one outcome: events, znodes, state changes
 *                                               └─▶ if an operator throws: a separate outcome for that event
 *
 * One batch runs at a time, or on worker threads one for each partition. The next starts from its state without waiting for its commit.
 * If that is refused, the state returns to the last commit, and the later batches run again.
 *
 * `batches.ts` turns the scheduler's ranges and events into a batch. It and `ticks.ts` give the work to `step-site.ts`, which runs the
 * chain one step at a time through `applier.ts`.
 * `batch-outcomes.ts` hands the output over, and `gathering.ts` says how many batches share a commit.
 */

import type { KeySelection } from '../../../core/events/envelope/key-selection.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { loggedNames } from '../../../core/events/operators/state-log.ts';
import type { NamePage, TableEdit, TableEntries } from '../../../core/events/operators/table-edit.ts';
import { NO_LIMITS } from '../../../core/events/scheduling/handling-limits.ts';
import { eventCount, type PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import type { Runner, RunnerLimits, RunnerLoad } from '../../pipelines/base/handler/handler-runner.ts';
import type { DoneOutcome, Outcome } from '../../pipelines/base/handler/outcome.ts';
import type { OperatorStates } from '../tables/operator-states.ts';
import { BatchOutcomes } from './batch-outcomes.ts';
import { emptyOutput } from './batch-output.ts';
import { Batches } from './batches.ts';
import type { HeldClocks } from './held-clocks.ts';
import type { EntryKeyFinders, InspectedState, InspectRequest } from './inspection.ts';
import { type RunnerParts, statesOf } from './runner-parts.ts';
import { type StreamFacts, type StreamReport, streamReportOf } from './stream-report.ts';
import { TickGate } from './tick-gate.ts';
import { Ticks } from './ticks.ts';
import type { TimeOrders } from './time-orders.ts';

/** A tick is for `all` operators, or only for what the hold has `released`. */
export type TickKind = 'all' | 'released';

export class OperatorRunner implements Runner {
  readonly unit = 'batch';
  readonly order = 'partition';
  /** The limits are the handler's, so its stage applies them. */
  readonly limits = NO_LIMITS;
  readonly #parts: RunnerParts;
  /** Runs what is due by time, and returns null if nothing was. Undefined unless an operator acts on time. */
  readonly tick: ((kind: TickKind) => Promise<DoneOutcome | null>) | undefined;
  readonly ticker: Ticks;
  readonly clocks: HeldClocks | null;
  readonly calls: RunnerParts['calls'];
  /** The operators' state. The next runner of the same operators takes it over if there is no change log. */
  readonly states: OperatorStates;
  readonly #gate: TickGate;
  readonly #outcomes: BatchOutcomes;
  readonly #batches: Batches;
  /** The batches that run, and how many events each has. */
  readonly #running = new Map<readonly PendingEvent[], number>();
  readonly #times = { meanMs: null as number | null, calls: 0, totalMs: 0 };

  constructor(parts: RunnerParts) {
    this.#parts = parts;
    this.calls = parts.calls;
    this.states = parts.states;
    this.#gate = new TickGate(parts.subscription, parts.seams.clock, () =>
      parts.isSourceDown(parts.clocks?.isIdling === true),
    );
    this.#outcomes = new BatchOutcomes(parts);
    this.#batches = new Batches(parts, this.#outcomes);
    const { clocks } = parts;
    const ticks = new Ticks(parts, this.#outcomes, this.#gate);
    const tick = (kind: TickKind) => this.#gate.during(() => (kind === 'all' ? ticks.all() : ticks.release()));
    this.ticker = ticks;
    this.clocks = clocks;
    this.tick = !parts.chain.ticks ? undefined : (kind) => clocks?.duringTick(() => tick(kind)) ?? tick(kind);
  }

  get load(): RunnerLoad {
    const running = Math.min(1, this.#running.size);
    const own = this.#parts.stage?.load ?? {
      slots: 1,
      running,
      waitedMs: 0,
      restarts: 0,
      ...this.#times,
      ...this.#parts.site.load,
    };
    return this.calls?.loadWith(own) ?? own;
  }

  get isPostponed(): boolean {
    return this.#parts.stage?.isPostponed === true;
  }

  get reports(): RunnerParts['reports'] {
    return this.#parts.reports;
  }

  get resultsOutage(): string | null {
    return this.#parts.site.outage;
  }

  /** A handler may take any time. */
  get batchesPerCommit(): number {
    const { stage, gathering } = this.#parts;
    if (stage !== null || this.#running.size === 0) return 1;
    // Batches that run side by side end that much more often.
    const meanMs = (this.#times.meanMs ?? Infinity) / Math.max(1, this.#running.size);
    return gathering.batchesPerCommit(Math.max(0, ...this.#running.values()), meanMs);
  }

  get freeEvents(): number {
    return this.#parts.gathering.freeEvents;
  }

  get gaps(): RunnerParts['gaps'] {
    return this.#parts.gaps;
  }

  get links(): RunnerParts['links'] {
    return this.#parts.links;
  }

  /** Null if no operator acts on time. */
  get orders(): TimeOrders | null {
    return this.tick === undefined ? null : this.#parts.orders;
  }

  get takesLateValues(): boolean {
    return this.#parts.chain.inner?.takesLateValues ?? false;
  }

  get entryKeyFinders(): EntryKeyFinders {
    return this.#parts.entryKeyFinders;
  }

  async inspect(request: InspectRequest): Promise<InspectedState> {
    const { links, states, site, seams } = this.#parts;
    const { inspectState } = await import('./inspect-state.ts');
    const calls = this.calls?.inspect(request.key) ?? [];
    return await inspectState(request, { links, names: loggedNames(links), states, site, calls, clock: seams.clock });
  }

  report(facts: StreamFacts): StreamReport {
    return streamReportOf(this.#parts, facts);
  }

  async ready(): Promise<void> {
    await (this.#parts.stage ?? this.#parts.site).ready?.();
  }

  setLimits(changed: RunnerLimits): void {
    this.#parts.stage?.setLimits(changed);
  }

  get isParallel(): boolean {
    return this.#parts.site.isParallel;
  }

  /** Whether the next batch has to wait for the end of one that runs. */
  get isOccupied(): boolean {
    return this.#running.size > 0 && !this.#parts.site.isParallel;
  }

  /** Whether it has to wait for a commit. */
  get isFull(): boolean {
    return this.#parts.gathering.isFull;
  }

  get batchMax(): number {
    return this.#parts.stage?.batchMax ?? this.#parts.batchMax;
  }

  run(batch: readonly PendingEvent[], onOutcomes: (outcomes: readonly Outcome[]) => void): void {
    const { clock } = this.#parts.seams;
    const count = eventCount(batch);
    const startedMs = clock.elapsedMs();
    this.#running.set(batch, count);
    void this.#gate
      .during(() => this.#batches.run(batch))
      .then((outcomes) => {
        const tookMs = clock.elapsedMs() - startedMs;
        const { calls, totalMs } = this.#times;
        Object.assign(this.#times, {
          meanMs: tookMs / count,
          calls: calls + count,
          totalMs: totalMs + tookMs,
        });
        this.#running.delete(batch);
        this.calls?.onOutcomes(outcomes);
        onOutcomes(outcomes);
      });
  }

  /** A batch is applied as a whole, so there is nothing to return. Operators must not mistake the pause for an idle topic. */
  recall(): void {
    this.#gate.interrupt();
    this.calls?.recall();
  }

  /** A partition that moves fences its batch at the commit. Only a stop aborts the handler. */
  abort(matches: (pending: PendingEvent) => boolean, reason: string): void {
    this.calls?.abort(matches, reason);
    const running = [...this.#running.keys()].flat();
    if (running.some((pending) => pending.status !== 'revoked' && matches(pending))) this.#parts.stage?.abort(reason);
  }

  /** Deletes some of the keys' entries. Null if it has no more. */
  async erase(keys: KeySelection): Promise<DoneOutcome | null> {
    this.#parts.discards.forgetKeys();
    for (const state of (await statesOf(this.#parts, 'all'))?.values() ?? []) {
      try {
        if (await this.#parts.site.erase(state, keys))
          return await this.#outcomes.of([], { ...emptyOutput(), states: new Map([[state.partition, state]]) });
      } catch (error) {
        if (state.failure === null) throw error;
        return await this.erase(keys);
      }
    }
    return null;
  }

  /** For a backfill, while nothing else runs. All edits share one commit. @returns also where the last one continues */
  async edit(edits: ReadonlyMap<PartitionState, TableEdit>): Promise<{ outcome: DoneOutcome; next: string | null }> {
    const states = new Map(Array.from(edits.keys(), (state) => [state.partition, state]));
    let next: string | null = null;
    try {
      for (const [state, edit] of edits) next = await this.#parts.site.edit(state, edit);
    } catch (error) {
      for (const state of edits.keys()) state.rollback();
      throw error;
    }
    // Only the handler after the operators can be aborted, and it gets nothing.
    return { outcome: (await this.#outcomes.of([], { ...emptyOutput(), states })) as DoneOutcome, next };
  }

  /** For a backfill, while nothing else runs. */
  entries(state: PartitionState, page: NamePage): Promise<TableEntries> {
    return this.#parts.site.entries(state, page);
  }

  /** Idempotent. */
  async close(): Promise<void> {
    this.#parts.closing.abort(new Error('the pipeline was closed'));
    this.calls?.close(this.#parts.closing.signal.reason);
    await Promise.all([this.#parts.stage?.close(), this.states.release()]);
    if (this.#parts.site.close) await this.#parts.site.close();
  }
}
