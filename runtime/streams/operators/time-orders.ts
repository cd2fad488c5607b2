/**
 * Carries out what a user has ordered for the watermarks: a reprocess with `countLate` pins them, and `advanceTime` moves them.
 *
 * Both end by closing what is due, one operator after the other. If a later operator moved first, it would discard the results that an
 * earlier one has yet to emit. A partition's *stage* is the number of operators that have finished and committed that.
 */

import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { NOT_PENDING } from '../../../core/events/operators/timed-operator.ts';
import { DUE_COUNT_MAX, type DueCount } from '../../../core/events/reprocess/advance.ts';
import { type OperatorLink, orderOf } from '../../../core/hooks/operator-host.ts';
import type { HeldTime } from '../../pipelines/base/pipeline-status.ts';
import type { StepSite } from './step-site.ts';

export interface Closing {
  /** The partitions in which nothing more is due. */
  readonly closed: readonly number[];
  /** The others whose state is loaded. */
  readonly open: readonly number[];
  /** Why a tick has failed since the last call; null if none has. */
  readonly problem: string | null;
}

interface TimeOrdersOptions {
  readonly links: readonly OperatorLink[];
  readonly site: Pick<StepSite, 'countDue'>;
  /** Whether a reprocess pins the watermarks. */
  readonly countsLate: () => boolean;
}

export class TimeOrders {
  /** The operators that have a `tick`. */
  readonly #ticking: readonly (OperatorLink & { readonly at: number; readonly position: number })[];
  readonly #site: TimeOrdersOptions['site'];
  readonly #countsLate: () => boolean;
  /** Null until something is ordered. -Infinity only ends the pin. */
  #toMs: number | null = null;
  /** The order that the running tick has in its limits. A later one may come while it waits for its thread. */
  #preparedMs: number | null = null;
  #stages = new WeakMap<PartitionState, number>();
  /** Their stage ends with the commit of the running tick. */
  #ending: PartitionState[] = [];
  #known: readonly PartitionState[] = [];
  #problem: string | null = null;

  constructor({ links, site, countsLate }: TimeOrdersOptions) {
    this.#ticking = orderOf(links)
      .map((at) => ({ ...(links[at] as OperatorLink), at, position: links[at]?.position ?? at }))
      .filter(({ operator }) => operator.tick !== undefined);
    this.#site = site;
    this.#countsLate = countsLate;
  }

  /** What an advance to that time would close, in the partitions of the last batch or tick. */
  countDue(toMs: number): Promise<readonly DueCount[]> {
    const countIn = async (at: number) =>
      await Promise.all(this.#known.map((state) => this.#site.countDue({ state, at }, toMs, DUE_COUNT_MAX + 1)));
    return Promise.all(
      this.#ticking.map(async ({ name, operator, at }) => {
        const counts = operator.countDue === undefined ? [] : await countIn(at);
        const count = counts.reduce((sum, one) => sum + Math.min(one, DUE_COUNT_MAX), 0);
        const hasMore = counts.some((one) => one > DUE_COUNT_MAX);
        return { operator: name, count: counts.length === 0 ? null : count, hasMore };
      }),
    );
  }

  /** Lets the next ticks end the pin, and move the watermarks. Idempotent. @returns how far they have come */
  closeUpTo(toMs: number): Closing {
    if (this.#toMs === null || toMs > this.#toMs) {
      this.#toMs = toMs;
      this.#stages = new WeakMap();
      this.#ending = [];
    }
    const problem = this.#problem;
    this.#problem = null;
    const where = (isClosing: boolean) =>
      this.#known.flatMap((one) => (this.isClosing(one) === isClosing ? one.partition : []));
    return { closed: where(false), open: where(true), problem };
  }

  /** Call it before each batch, and right before each tick. */
  prepare(states: Iterable<PartitionState>): void {
    const [toMs, countsLate] = [this.#toMs, this.#countsLate()];
    this.#known = [...states];
    this.#preparedMs = toMs;
    for (const state of this.#known) {
      for (const [stage, { at, position }] of this.#ticking.entries()) {
        const limits = state.tables[at]?.limits;
        if (limits === undefined) continue;
        const isReached = toMs !== null && stage <= this.#stageOf(state);
        limits.isPinned = countsLate && !isReached;
        if (!isReached) limits.advancedMs = Number.NEGATIVE_INFINITY;
        else if (stage === this.#stageOf(state))
          limits.advancedMs = Math.min(toMs, this.#pendingBefore(state, position));
      }
    }
  }

  /** For `status`. Null unless the watermarks are pinned. */
  heldTimes(pipeline: string): readonly HeldTime[] | null {
    if (this.#toMs !== null || !this.#countsLate()) return null;
    const cause = 'a reprocess counts late events, and has not read all stored ones yet';
    return this.#known.map(({ partition }) => ({ partition, watermarkMs: null, pipeline, cause }));
  }

  /** The earliest time that the operators before this position may still emit. A join keeps events that are older than its watermark. */
  #pendingBefore({ tables }: PartitionState, position: number): number {
    const times = this.#ticking.map(({ operator, at, position: own }) => {
      const table = own < position ? tables[at] : undefined;
      const { timeMs, fromMs } = (table && operator.timed?.outlook(table)?.pending) ?? NOT_PENDING;
      // An operator in between may take the time from the data.
      return own === position - 1 ? timeMs : fromMs;
    });
    return Math.min(...times);
  }

  /** Such a partition ticks despite a backlog. */
  isClosing(state: PartitionState): boolean {
    return this.#toMs !== null && this.#stageOf(state) < this.#ticking.length;
  }

  /** After a tick that has left nothing due in the partition. */
  onTicked(state: PartitionState): void {
    if (this.#preparedMs === this.#toMs && this.isClosing(state)) this.#ending.push(state);
  }

  onTickFailed(message: string): void {
    if (this.#toMs !== null) this.#problem = message;
  }

  /** Also for a tick that has nothing to commit. */
  onCommitted(): void {
    for (const state of this.#ending.splice(0)) this.#stages.set(state, this.#stageOf(state) + 1);
  }

  onAborted(): void {
    this.#ending = [];
  }

  #stageOf(state: PartitionState): number {
    return this.#stages.get(state) ?? 0;
  }
}
