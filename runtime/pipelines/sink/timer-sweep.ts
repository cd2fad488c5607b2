/**
 * Fires due timers while the disk holds a pipeline's backlog, so that runs and keys still expire (E384).
 *
 * A timer usually waits until its partition is read up to its time, because an earlier event may cancel it (E86). A held backlog is
 * never read that far. So a sweep scans the unread events for their keys, and lets the timers of all other keys pass.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { KeyFilter } from '../../../core/events/disk/key-filter.ts';
import { keyOf } from '../../../core/events/envelope/envelope.ts';
import type { DueEntry } from '../../../core/events/state/key-store.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { instantOf } from '../../events/shared/seams.ts';
import type { SinkContext } from '../base/handler/sink-context.ts';
import type { DiskRoom } from '../event-path/commit/disk-room.ts';
import type { Intake } from '../event-path/intake/intake.ts';

/** Before each sweep. It grows with the timers that the last one could not fire, because the next reads them again. */
const PAUSE = { ms: 1000, msPerTimer: 1 };
const PAGE_SIZE = 256;
/** If no timer starts for this long, as during a pause, the sweep ends. */
const IDLE_MS_MAX = 5000;
const LOOK_MS = 10;

export interface TimerSweepOptions extends SinkContext {
  readonly intake: Intake;
  readonly room: DiskRoom;
}

interface Unread {
  /** `intake.loads` when the scan began. */
  readonly loads: number;
  readonly keys: KeyFilter;
  /** By partition. */
  readonly scannedTo: number[];
}

export class TimerSweep {
  isRunning = false;
  readonly #options: TimerSweepOptions;
  #unread: Unread | null = null;
  /** Elapsed time. */
  #nextMs: number;
  #leftCount = 0;
  #hasWarned = false;

  constructor(options: TimerSweepOptions, elapsedMs: number) {
    this.#options = options;
    this.#nextMs = elapsedMs + PAUSE.ms;
  }

  step(elapsedMs: number): void {
    const { settings, scheduler, isUpToDate } = this.#options.intake;
    if (!this.isRunning && elapsedMs >= this.#nextMs && settings.hasTimers && isUpToDate && scheduler.passing === 0)
      void this.#run();
  }

  async #run(): Promise<void> {
    const { seams, signal } = this.#options;
    this.isRunning = true;
    this.#leftCount = 0;
    try {
      // The sink is in the middle of a change.
      await nextTurn();
      signal.throwIfAborted();
      if (await this.#sweepBacklog()) await this.#sweep(seams.clock.now());
    } catch (error) {
      if (!signal.aborted && !this.#hasWarned)
        seams.log.warn(`its timers cannot pass the backlog yet: ${messageOf(error)}`);
      this.#hasWarned = true;
    }
    this.#nextMs = seams.clock.elapsedMs() + PAUSE.ms + PAUSE.msPerTimer * this.#leftCount;
    this.isRunning = false;
  }

  /** With tenants or priorities, timers that came due earlier wait in the stored backlog. @returns false if it has given up */
  async #sweepBacklog(): Promise<boolean> {
    const { intake, room, seams } = this.#options;
    const pageOf = (from: string) =>
      intake.store.mirror.read(({ backlog }) => backlog.keysWithFirings(from, PAGE_SIZE));
    for (let page = pageOf(''); page.length > 0; page = pageOf(`${page.at(-1)}\0`)) {
      if (!intake.isUpToDate || intake.feed.backlog.isSweeping) return false;
      const now = instantOf(seams.clock);
      for (const key of page)
        if (room.refusedKeys.has(key) || !intake.scheduler.letStoredTimerPass(key, now)) this.#leftCount += 1;
      if (!(await this.#untilStarted())) return false;
    }
    return true;
  }

  async #sweep(atMs: number): Promise<void> {
    const { intake } = this.#options;
    const { mirror } = intake.store;
    const pageOf = (home: number, from: string) =>
      mirror.read((all) => all.due('timer', home, { from, limit: PAGE_SIZE })).filter(({ dueMs }) => dueMs <= atMs);
    const homes = Object.keys(mirror.counts.partitions).map(Number);
    if (homes.every((home) => pageOf(home, '').length === 0)) return;
    const { keys, loads } = await this.#scan();
    // After a turn, whatever was pulled before the scan has reached the intake.
    await nextTurn();
    for (const home of homes) {
      for (let page = pageOf(home, ''); page.length > 0; page = pageOf(home, `${page.at(-1)?.at}\0`)) {
        if (loads !== intake.loads || !intake.isUpToDate) return;
        for (const timer of page) if (keys.mayHave(timer.name) || !this.#letPass(home, timer)) this.#leftCount += 1;
        if (!(await this.#untilStarted())) return;
      }
    }
  }

  /** Reads all partitions, because a key's events move to another one when the topic grows. */
  async #scan(): Promise<Unread> {
    const { intake, signal } = this.#options;
    const { loads, subscription, topic } = intake;
    if (this.#unread?.loads !== loads) this.#unread = { loads, keys: new KeyFilter(), scannedTo: [] };
    const { keys, scannedTo } = this.#unread;
    for (let partition = 0; partition < (topic.propagator.partitionCount() ?? 0); partition += 1) {
      const from = scannedTo[partition] ?? (await subscription.offsetsOf(partition)).next;
      for await (const { events, next } of topic.propagator.scanPartition(partition, from, signal)) {
        for (const { event } of events) keys.add(keyOf(event) ?? '');
        scannedTo[partition] = next;
        await nextTurn();
      }
    }
    return this.#unread;
  }

  #letPass(home: number, { name: key, dueMs }: DueEntry): boolean {
    const { intake, room, seams, signal } = this.#options;
    const partition = intake.partitionOf(home);
    if (partition === null || signal.aborted || room.refusedKeys.has(key)) return false;
    if (intake.feed.queuedOf(key, 1).length > 0) return false;
    if (intake.feed.delayedOf(key).some((event) => event.dueMs <= dueMs)) return false;
    return intake.scheduler.letTimerPass({ partition, key }, dueMs, instantOf(seams.clock));
  }

  /** @returns false if it has given up */
  async #untilStarted(): Promise<boolean> {
    const { intake, seams, signal, onChange } = this.#options;
    let last = { count: Infinity, atMs: 0 };
    onChange();
    do {
      await seams.clock.wait(LOOK_MS, signal);
      if (intake.scheduler.passing < last.count)
        last = { count: intake.scheduler.passing, atMs: seams.clock.elapsedMs() };
    } while (last.count > 0 && seams.clock.elapsedMs() - last.atMs < IDLE_MS_MAX);
    return intake.scheduler.passing === 0;
  }
}
