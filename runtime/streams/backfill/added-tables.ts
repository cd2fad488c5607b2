/**
 * Starts the backfill of the tables that a deploy has added or outdated, in each process for its own partitions (E796).
 *
 * Each partition's list of steps says what is due, so nothing else is stored: after a restart, a rebalance or an erase it begins again.
 * If it cannot run, this remembers why for the finding, and tries again later.
 */

import { addedParts } from '../../../core/events/backfill/added-tables.ts';
import { tablesIn } from '../../../core/events/backfill/branch.ts';
import { READ_ENTRY } from '../../../core/events/backfill/read-record.ts';
import { unmarkedTables } from '../../../core/events/backfill/step-notes.ts';
import type { Remark } from '../../../core/events/notices/remarks.ts';
import { STEP_LIST_ENTRY } from '../../../core/events/operators/state-log.ts';
import type { StateTable } from '../../../core/events/operators/state-table.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { backoffMs } from '../../../core/kit/retry.ts';
import { tableNameOf } from '../../../core/kit/table-names.ts';
import { inEmptyContext } from '../../kit/empty-context.ts';
import { raceAbort, untilAborted } from '../../kit/race-abort.ts';
import { withAnySignal } from '../../kit/shared-abort.ts';
import type { LackedPast } from '../../pipelines/base/pipeline-status.ts';
import type { RunningPipelines } from '../../pipelines/lifecycle/running-pipelines.ts';
import { statelessRunsOf } from '../../pipelines/lifecycle/stateless-runs.ts';
import { coversAll, type Offsets, ownPartitionsOf } from '../../pipelines/operations/keys/catch-up.ts';
import type { Sink } from '../../pipelines/sink/sink.ts';
import type { OperatorRunner } from '../operators/operator-runner.ts';
import type { AddedTablesRun, FillServices, Outcome } from './fill.ts';
import { recipeIn } from './request.ts';

const LOOK_MS = 100;
const AFTER_OBSTACLE_MS = 5000;
/** A try that has failed may have read all events. */
const AFTER_FAILURES = { delayMs: 10_000, maxDelayMs: 3_600_000 };
const AFTER_INTERRUPTIONS = { delayMs: 20, maxDelayMs: 2000 };

/** What this process knows of one sink. */
interface Watch {
  /** Nothing is due, until it gets other partitions. */
  isSettled: boolean;
  /** The partitions that the last try has found complete, or has given up on. */
  checked: readonly number[];
  /** Counts the changes of its partitions. */
  assignments: number;
  /** It rises when retention overtakes the stream, which makes marks due. */
  gapEnds: number;
  lacking: readonly LackedPast[];
  marked: Set<string>;
  /** How many `catchUp` calls of other processes wait for it. */
  awaited: number;
  failures: number;
  /** In elapsed time. */
  nextTryMs: number;
}

interface FillWait {
  readonly others: ((isFirst: boolean) => Promise<readonly (readonly number[])[]>) | undefined;
  readonly signal: AbortSignal | undefined;
}

export class AddedTables {
  readonly #running: RunningPipelines;
  readonly #services: FillServices;
  readonly #watches = new WeakMap<Sink, Watch>();
  /** By pipeline. None rejects. */
  readonly #tries = new Map<string, Promise<void>>();
  readonly #fills = new Map<string, AddedTablesRun>();
  /** The pipelines that have a backfill which somebody has asked for. */
  readonly #yielded = new Set<string>();

  constructor(running: RunningPipelines, services: FillServices) {
    this.#running = running;
    this.#services = services;
  }

  /** Begins what is due. Call it now and again. */
  look(pipeline: string): void {
    const nextTryMs = this.#watchOf(pipeline)?.nextTryMs ?? Infinity;
    if (nextTryMs <= this.#running.services.seams.clock.elapsedMs()) void this.#try(pipeline);
  }

  /**
   * Resolves once the stored list of each partition has nothing due, or its backfill cannot run. A process that is idle proves nothing,
   * because a partition may be on its way to another one.
   * @param ends  names the partitions
   * @param others  what `filledPartitions` returns in the other processes
   */
  async untilFilled(pipeline: string, ends: Offsets, { others, signal }: FillWait): Promise<void> {
    const { seams, draining } = this.#running.services;
    if (this.#watchOf(pipeline) === undefined) return;
    await raceAbort(this.#tryNow(pipeline), signal);
    for (let isFirst = true; ; isFirst = false) {
      const own = this.filledPartitions(pipeline, false);
      if (coversAll(ends, [own]) || coversAll(ends, [own, ...((await others?.(isFirst)) ?? [])])) return;
      const halted = this.#running.named(pipeline).intake?.halted;
      if (halted) throw halted;
      await raceAbort(seams.clock.wait(LOOK_MS, draining), signal);
    }
  }

  /**
   * The partitions of this process for which a `catchUp` need not wait.
   * @param isFirst  makes it try at once, because an obstacle may have just gone
   */
  filledPartitions(pipeline: string, isFirst: boolean): readonly number[] {
    const watch = this.#watchOf(pipeline);
    // During a rolling deploy, a process may have no table yet.
    if (watch === undefined) return this.#sinkOf(pipeline)?.isRunning ? this.#partitionsOf(pipeline) : [];
    if (isFirst && !watch.isSettled) {
      watch.awaited += 1;
      void this.#tryNow(pipeline).finally(() => (watch.awaited -= 1));
    }
    if (watch.checked.length === 0) this.look(pipeline);
    return watch.awaited > 0 || this.#tries.has(pipeline) ? [] : watch.checked;
  }

  async #tryNow(pipeline: string): Promise<void> {
    // A try that is under way may have looked too early, or at an earlier sink.
    await this.#tries.get(pipeline);
    if (this.#watchOf(pipeline)?.failures === 0) await this.#try(pipeline);
  }

  #partitionsOf(pipeline: string): readonly number[] {
    const intake = this.#sinkOf(pipeline)?.intake;
    return intake === undefined ? [] : ownPartitionsOf(intake);
  }

  /** Ends the pipeline's own backfill for the time of another one. */
  async yieldTo<Result>(pipeline: string, backfill: () => Promise<Result>): Promise<Result> {
    this.#yielded.add(pipeline);
    try {
      this.#fills.get(pipeline)?.interrupt('a backfill has begun');
      await this.#tries.get(pipeline);
      return await backfill();
    } finally {
      this.#yielded.delete(pipeline);
      this.#forgetFilled(pipeline);
    }
  }

  remarkOf(pipeline: string): Remark | undefined {
    return this.#fills.get(pipeline)?.remark;
  }

  lackingIn(pipeline: string): readonly LackedPast[] {
    const sink = this.#sinkOf(pipeline);
    return this.#yielded.has(pipeline) || sink === undefined ? [] : (this.#watches.get(sink)?.lacking ?? []);
  }

  /** The next try finds out what is still lacking. */
  #forgetFilled(pipeline: string): void {
    const watch = this.#watchOf(pipeline);
    if (watch !== undefined) Object.assign(watch, { lacking: [], failures: 0, nextTryMs: 0 });
    this.look(pipeline);
  }

  #sinkOf(pipeline: string): Sink | undefined {
    return this.#running.byName.get(pipeline)?.stages.sink?.sink;
  }

  #gapsOf(pipeline: string): OperatorRunner['gaps'] {
    return this.#running.byName.get(pipeline)?.stages.sink?.loop?.runner.gaps ?? null;
  }

  /** Undefined unless the pipeline runs, and has a table on a durable topic. */
  #watchOf(pipeline: string): Watch | undefined {
    const sink = this.#sinkOf(pipeline);
    if (sink?.isRunning !== true || sink.parts.kept == null || sink.intake.store.kind !== 'durable') return undefined;
    const known = this.#watches.get(sink);
    const gapEnds = this.#gapsOf(pipeline)?.ends ?? 0;
    if (known !== undefined && known.gapEnds !== gapEnds)
      Object.assign(known, { gapEnds, isSettled: false, checked: [], failures: 0, nextTryMs: 0 });
    if (known !== undefined) return known;
    const watch: Watch = {
      gapEnds,
      isSettled: false,
      checked: [],
      assignments: 0,
      lacking: [],
      marked: new Set(),
      awaited: 0,
      failures: 0,
      nextTryMs: 0,
    };
    const stop = sink.intake.subscription.onAssigned(() => {
      Object.assign(watch, { isSettled: false, checked: [], marked: new Set(), failures: 0, nextTryMs: 0 });
      watch.assignments += 1;
      queueMicrotask(() => this.look(pipeline));
    });
    sink.closing.addEventListener('abort', stop, { once: true });
    this.#watches.set(sink, watch);
    return watch;
  }

  #try(pipeline: string): Promise<void> {
    const known = this.#tries.get(pipeline);
    if (known !== undefined || this.#watchOf(pipeline)?.isSettled !== false) return Promise.resolve(known);
    const trying = inEmptyContext(() => this.#fillAll(pipeline)).finally(() => this.#tries.delete(pipeline));
    this.#tries.set(pipeline, trying);
    return trying;
  }

  async #fillAll(pipeline: string): Promise<void> {
    const { services, lock } = this.#running;
    for (let interruptions = 1; !services.draining.aborted && !this.#yielded.has(pipeline); interruptions += 1) {
      const watch = this.#watchOf(pipeline);
      if (watch === undefined) return;
      watch.checked = [];
      const [partitions, { assignments }] = [this.#partitionsOf(pipeline), watch];
      const outcome = await this.#fill(pipeline, watch);
      const isOver =
        outcome === undefined ? watch.isSettled || this.#sinkOf(pipeline)?.heldBecause != null : 'lacking' in outcome;
      if (isOver && watch.assignments === assignments) watch.checked = partitions;
      if (outcome === undefined) return;
      if (outcome.type === 'blocked' || outcome.type === 'failed') return this.#note(pipeline, watch, outcome);
      if (outcome.type === 'done' || this.#yielded.has(pipeline)) continue;
      const { clock } = services.seams;
      await clock.wait(backoffMs(AFTER_INTERRUPTIONS, interruptions), services.draining).catch(() => {}); // it stops
      // What has ended it may be replacing the sink.
      await lock.untilReleased();
    }
  }

  /** Undefined if nothing is due. Never rejects. */
  async #fill(pipeline: string, watch: Watch): Promise<Outcome | undefined> {
    let tables: readonly string[] | null = null;
    try {
      watch.isSettled = true;
      tables = await this.#dueIn(pipeline);
      if (tables?.length === 0) watch.lacking = [];
      else watch.isSettled = false;
      if (tables === null || tables.length === 0) return undefined;
      const { AddedTablesRun } = await import('./fill.ts');
      if (this.#yielded.has(pipeline)) return undefined;
      const onLacking = (lacking: readonly LackedPast[]) => this.#show(pipeline, watch, lacking);
      const fill = new AddedTablesRun(this.#running, pipeline, this.#services, { onLacking, marked: watch.marked });
      this.#fills.set(pipeline, fill);
      return await fill.run();
    } catch (error) {
      watch.isSettled = false;
      // If it does not know its tables, the pipeline reports why.
      return tables === null ? undefined : { type: 'blocked', lacking: [{ tables, cause: messageOf(error) }] };
    } finally {
      this.#fills.delete(pipeline);
    }
  }

  #note(pipeline: string, watch: Watch, { type, lacking }: Extract<Outcome, { type: 'blocked' | 'failed' }>): void {
    watch.failures = type === 'failed' ? watch.failures + 1 : 0;
    const waitMs = type === 'failed' ? backoffMs(AFTER_FAILURES, watch.failures) : AFTER_OBSTACLE_MS;
    watch.nextTryMs = this.#running.services.seams.clock.elapsedMs() + waitMs;
    this.#show(pipeline, watch, lacking);
  }

  #show(pipeline: string, watch: Watch, lacking: readonly LackedPast[]): void {
    for (const { tables, cause } of lacking)
      if (!watch.lacking.some((known) => known.cause === cause))
        this.#running.byName.get(pipeline)?.warn(`${tables.join(', ')} cannot get the past now: ${cause}`);
    watch.lacking = lacking;
  }

  /** The tables that lack the past, or their marks, in a partition of this process. Null if that is not known yet. */
  async #dueIn(pipeline: string): Promise<readonly string[] | null> {
    const { sink, states, loop } = this.#running.byName.get(pipeline)?.stages.sink ?? {};
    const recipe = recipeIn(this.#running, pipeline)?.();
    if (sink === undefined || states == null || recipe === undefined) return [];
    await raceAbort(sink.intake.subscription.joined(), sink.closing);
    await raceAbort(sink.intake.loaded(), sink.closing);
    while (loop?.growth?.isHolding && !sink.closing.aborted) await sink.nextRest(sink.closing);
    const loaded = await withAnySignal([sink.closing], (signal, end) =>
      states.toRead(untilAborted(signal)).finally(() => end(null)),
    );
    const timed = loop?.runner.links[0]?.operator.timed;
    const gaps = this.#gapsOf(pipeline);
    if (gaps?.hasAny) await gaps.update();
    const lists = loaded.states.map(({ partition, tables }) => {
      const table = tables[0] as StateTable;
      const past = { hasHadEvents: timed?.outlook(table) != null, statelessRuns: statelessRunsOf(sink.intake.store) };
      const ofGaps = { read: table.peek(READ_ENTRY), missed: gaps?.of(partition) };
      return recipe.listIn({ stored: table.peek(STEP_LIST_ENTRY), ...past, ...ofGaps }, 0);
    });
    // A pipeline that is held has its own finding.
    const clear = lists.flatMap((list) => (typeof list === 'string' ? [] : [list]));
    if (loaded.missing > 0 || clear.length < lists.length) return null;
    const steps = addedParts(recipe.graph, clear).flatMap(({ branch }) => branch.stored);
    const tables = new Set([...tablesIn(steps), ...unmarkedTables(recipe.graph, clear).keys()]);
    return [...tables].map((table) => tableNameOf(pipeline, table));
  }
}
