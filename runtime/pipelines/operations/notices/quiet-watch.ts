/**
 * Gathers what `quietPartitions` needs to know: which partitions have no backlog, and how far those of other processes have come.
 *
 * It asks nobody while no partition waits for events. Asking other processes takes writes, so an idle app does it less and less often.
 */

import { quietPartitions, waitsForEvents } from '../../../../core/events/notices/quiet-partitions.ts';
import type { NoticeSource, Remark } from '../../../../core/events/notices/remarks.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { type Watermarks, watermarksOf } from '../../../streams/feeders/feeder-reports.ts';
import type { HeldClocks } from '../../../streams/operators/held-clocks.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import type { Sink } from '../../sink/sink.ts';

const ASKS = { delayMs: 10_000, maxDelayMs: 600_000 };

interface Reader {
  readonly name: string;
  readonly sink: Sink;
  readonly clocks: HeldClocks;
}

interface Measured {
  /** The partitions without a backlog. */
  drained: readonly number[];
  ofOthers: Watermarks;
  asks: number;
  nextAskMs: number;
}

export class QuietWatch implements NoticeSource {
  readonly #running: RunningPipelines;
  readonly #measured = new WeakMap<HeldClocks, Measured>();

  constructor(running: RunningPipelines) {
    this.#running = running;
  }

  async measure(): Promise<void> {
    await Promise.allSettled(this.#readers().map((reader) => this.#measure(reader)));
  }

  list(): Iterable<Remark> {
    return this.#readers().flatMap(({ name: pipeline, clocks }) => {
      const remark = this.#remarkOf(clocks);
      return remark === null ? [] : { ...remark, pipeline };
    });
  }

  #readers(): readonly Reader[] {
    return this.#running.all().flatMap(({ name, state, stages }) => {
      const { sink, loop } = stages.sink ?? {};
      return state === 'running' && sink && loop?.clocks ? { name, sink, clocks: loop.clocks } : [];
    });
  }

  async #measure({ name, sink, clocks }: Reader): Promise<void> {
    const { seams, feeders } = this.#running.services;
    const outlooks = [...clocks.outlooks.values()].flat();
    if (!outlooks.some((one) => one !== null && waitsForEvents(one, seams.clock.now())))
      return void this.#measured.delete(clocks);
    const measured = this.#measured.getOrInsertComputed(clocks, () => ({
      drained: [],
      ofOthers: [],
      asks: 0,
      nextAskMs: 0,
    }));
    const { subscription, store } = sink.intake;
    const lags = await subscription.lags();
    const hasLag = lags === null && ((await subscription.lag()) ?? 0) > 0;
    const isBehind = (partition: number) => hasLag || lags?.some((one) => one.partition === partition && one.lag > 0);
    measured.drained = [...clocks.outlooks.keys()].filter((partition) => !isBehind(partition));
    if (!store.isShared || seams.clock.elapsedMs() < measured.nextAskMs) return;
    if (clocks.outlooks.size === sink.intake.topic.propagator.partitionCount()) return;
    measured.asks += 1;
    measured.nextAskMs = seams.clock.elapsedMs() + backoffMs(ASKS, measured.asks);
    const reports = (await feeders().askOthers?.({ pipeline: name, ends: [], wantsWatermarks: true })) ?? [];
    measured.ofOthers = reports.flatMap(({ watermarks = [] }) => watermarks);
  }

  /** A later clock waits for an earlier one, so only the first counts. */
  #remarkOf(clocks: HeldClocks): Remark | null {
    const measured = this.#measured.get(clocks);
    if (measured === undefined) return null;
    const all = [...measured.ofOthers, ...watermarksOf(clocks)];
    const drained = [...clocks.outlooks].filter(([partition]) => measured.drained.includes(partition));
    const nowMs = this.#running.services.seams.clock.now();
    for (let at = 0; at < clocks.count; at += 1) {
      const facts = { outlooks: entriesAt(drained, at), watermarks: entriesAt(all, at), nowMs };
      const remark = quietPartitions(facts, (ms) => new Date(ms).toJSON());
      if (remark !== null) return remark;
    }
    return null;
  }
}

/** One clock of each partition that has it. */
function entriesAt<Value>(
  partitions: readonly (readonly [number, readonly (Value | null)[]])[],
  at: number,
): ReadonlyMap<number, Value> {
  return new Map(partitions.flatMap(([partition, values]) => (values[at] == null ? [] : [[partition, values[at]]])));
}
