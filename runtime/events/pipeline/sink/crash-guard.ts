/**
 * Keeps the records that find an event which ends the process (core/events/scheduling/crash-loop.ts), and lets its suspects run alone.
 *
 * The records of all partitions are in one znode. A start without leftover work neither reads nor writes it. They are deleted by a
 * clean stop, and once the process has outlived two timeouts, so only ends that follow each other count.
 */

import type { Failure } from '../../../../core/events/results/failure.ts';
import {
  crashesOf,
  hasSuspects,
  idOf,
  isGuilty,
  recordStart,
  type StartRecord,
} from '../../../../core/events/scheduling/crash-loop.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import type { Scheduler } from '../../../../core/events/scheduling/scheduler.ts';
import { dueMsOf, timerIn } from '../../../../core/events/state/key-record.ts';
import { headOf } from '../../../../core/events/state/store-records.ts';
import type { PartitionOffsets, Subscription } from '../../../../core/hooks/steps.ts';
import { type Seams, systemTimer } from '../../shared/seams.ts';
import { updateJson, type Znodes } from '../../shared/znodes.ts';
import type { LoadedPartition } from '../state/pipeline-store.ts';

/** A partition that takes longer to report its offsets is not watched in this run. */
const OFFSETS_MS = 1000;
/** A suspect waits this long for those of other pipelines. Not forever, because their handler may wait for its reply. */
const TURN_MS = 5000;
const SURVIVED_MIN_MS = 60_000;
const KEY_MAX = 100;

export interface CrashGuardPlace {
  readonly znodes: Znodes;
  readonly path: string;
  /** Shared by the pipelines of a process: resolves when the last suspect that has asked for a turn has finished. */
  readonly turns: { last: Promise<void> };
}

interface CrashGuardOptions extends CrashGuardPlace {
  readonly subscription: Subscription;
  readonly scheduler: Scheduler;
  readonly seams: Seams;
  readonly signal: AbortSignal;
  readonly onChange: () => void;
}

/** A partition whose leftover events run alone. */
interface Suspects {
  record: StartRecord;
  /** When it was loaded, and where it ended then. What came later is no suspect. */
  readonly atMs: number;
  readonly end: number;
}

/** The suspect whose turn it is. */
interface Trial {
  readonly event: PendingEvent;
  status: 'recording' | 'recorded' | 'started';
  readonly endTurn: () => void;
}

type Records = Record<string, StartRecord | undefined>;

export class CrashGuard {
  readonly #options: CrashGuardOptions;
  readonly #suspects = new Map<number, Suspects>();
  /** The partitions for which this process has written a record. */
  readonly #recorded = new Set<number>();
  /** Events whose crashes have been added to their attempts. */
  readonly #charged = new WeakSet<PendingEvent>();
  /** How many more suspects there can be: no more events than this were in flight. */
  #left = 0;
  #trial: Trial | null = null;
  /** The end of the last write. Never rejects. */
  #writing: Promise<unknown> = Promise.resolve();
  #stopTimer = (): void => {};

  constructor(options: CrashGuardOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => this.#end(), { once: true });
  }

  /** Whether events have to pass `check`. */
  get isActive(): boolean {
    return this.#suspects.size > 0 || this.#trial !== null;
  }

  /** Whether a suspect runs, or is about to. */
  get hasTrial(): boolean {
    return this.#trial !== null;
  }

  /** Call it before anything of these partitions starts. Never rejects. @returns those that have suspects, for `watch` */
  async recordStart(
    partitions: readonly number[],
    found: ReadonlyMap<number, LoadedPartition>,
    { inFlightMax, timeoutMs }: { readonly inFlightMax: number; readonly timeoutMs: number },
  ): Promise<ReadonlyMap<number, Suspects>> {
    const { seams, signal } = this.#options;
    const offsets = await this.#offsetsOf(partitions);
    const atMs = seams.clock.now();
    const leftovers = partitions
      .map((partition) => [partition, oldestOf(offsets.get(partition), found.get(partition), atMs)] as const)
      .filter(([, oldest]) => oldest.length > 0);
    const suspects = new Map<number, Suspects>();
    if (leftovers.length === 0) return suspects;
    await this.#update((records) => {
      suspects.clear();
      for (const [partition, oldest] of leftovers) {
        const record = recordStart(records[partition], oldest);
        records[partition] = record;
        this.#recorded.add(partition);
        if (hasSuspects(record))
          suspects.set(partition, { record, atMs, end: offsets.get(partition)?.end ?? Infinity });
      }
    });
    this.#stopTimer();
    if (signal.aborted) return suspects;
    this.#stopTimer = (seams.startTimer ?? systemTimer)(Math.max(SURVIVED_MIN_MS, 2 * timeoutMs), () => {
      void this.#forget([...this.#recorded].filter((partition) => !this.#suspects.has(partition)));
    });
    if (suspects.size === 0) return suspects;
    this.#left = inFlightMax;
    seams.log.warn(
      'the process has ended repeatedly before it finished the same events. They now run one at a time, to find out whether one of them is the cause',
    );
    return suspects;
  }

  watch(partition: number, suspects: Suspects | undefined): void {
    if (suspects !== undefined) this.#suspects.set(partition, suspects);
  }

  dropPartition(partition: number): void {
    this.#suspects.delete(partition);
    this.#recorded.delete(partition);
  }

  /** Whether the next event may start now. After `wait`, `onChange` follows. A failure means that the event is the cause. */
  check(event: PendingEvent, { attempts }: { readonly attempts: number }): 'start' | 'wait' | Failure {
    const trial = this.#trial;
    if (trial?.event === event && trial.status !== 'recording') return 'start';
    if (trial !== null && (trial.status === 'recording' || trial.event.isOut)) return 'wait';
    this.#endTrial();
    const suspects = this.#suspects.get(event.partition);
    if (suspects === undefined || !isLeftover(event, suspects)) return 'start';
    event.isAlone = true;
    if (this.#options.scheduler.out > 0) return 'wait';
    const crashes = crashesOf(suspects.record, event);
    if (!this.#charged.has(event)) event.attempt += crashes;
    this.#charged.add(event);
    if (isGuilty(crashes, event.attempt, attempts)) {
      event.attempt -= 1;
      this.#suspects.clear();
      return { message: `the process ended ${crashes} times while this event ran alone`, retryable: false };
    }
    void this.#beginTrial(event, suspects);
    return 'wait';
  }

  /** The sink calls this after every change, so that a suspect's record goes as soon as it is back. */
  step(): void {
    const trial = this.#trial;
    if (trial === null || trial.status === 'recording') return;
    if (trial.event.isOut) trial.status = 'started';
    else if (trial.status === 'started' || trial.event.status !== 'queued') this.#endTrial();
  }

  /** The process is stopping in order. Never rejects. */
  async onCleanStop(): Promise<void> {
    await this.#forget([...this.#recorded]);
  }

  async #beginTrial(event: PendingEvent, suspects: Suspects): Promise<void> {
    const { turns, seams, onChange } = this.#options;
    const before = turns.last;
    let endTurn = (): void => {};
    turns.last = new Promise((resolve) => (endTurn = resolve));
    const trial: Trial = { event, status: 'recording', endTurn };
    this.#trial = trial;
    await within(TURN_MS, before, seams);
    const record = { ...suspects.record, running: idOf(event) };
    await this.#update((records) => Object.assign(records, { [event.partition]: record }));
    this.#left -= 1;
    trial.status = 'recorded';
    onChange();
  }

  #endTrial(): void {
    const trial = this.#trial;
    if (trial === null) return;
    this.#trial = null;
    const { partition } = trial.event;
    const record = this.#suspects.get(partition)?.record;
    if (this.#left <= 0) this.#suspects.clear();
    if (record === undefined) trial.endTurn();
    else void this.#update((records) => Object.assign(records, { [partition]: record })).then(trial.endTurn);
  }

  async #forget(partitions: readonly number[]): Promise<void> {
    for (const partition of partitions) this.#recorded.delete(partition);
    if (partitions.length === 0) return;
    await this.#update((records) => {
      for (const partition of partitions) records[partition] = undefined;
    });
  }

  /** Never rejects: without its records, the pipeline runs as if the process had never crashed. */
  async #update(change: (records: Records) => unknown): Promise<void> {
    const { znodes, path, seams, signal } = this.#options;
    const changed = (value: unknown): Records => {
      const records: Records = { ...Object(value) };
      change(records);
      return records;
    };
    this.#writing = this.#writing
      .then(() => updateJson({ znodes, path, time: seams, signal }, changed))
      .catch((error: unknown) => {
        if (!signal.aborted) seams.log.warn(`cannot record its start in ${path}: ${String(error)}`);
      });
    await this.#writing;
  }

  async #offsetsOf(partitions: readonly number[]): Promise<ReadonlyMap<number, PartitionOffsets>> {
    const { subscription, seams } = this.#options;
    const found = new Map<number, PartitionOffsets>();
    const ask = async (partition: number): Promise<void> => {
      const offsets = await subscription.offsetsOf?.(partition);
      if (offsets !== undefined) found.set(partition, offsets);
    };
    await within(OFFSETS_MS, Promise.allSettled(partitions.map(ask)), seams);
    return found;
  }

  #end(): void {
    this.#stopTimer();
    this.#trial?.endTurn();
  }
}

function isLeftover({ isTimer, stored, delivery }: PendingEvent, { atMs, end }: Suspects): boolean {
  const dueMs = isTimer ? timerIn(delivery.event)?.atMs : stored?.dueMs;
  return delivery.offset < end && (dueMs ?? 0) <= atMs;
}

/** Ids of a partition's oldest work that is due: in its topic, in its index, and among its timers. */
function oldestOf(offsets: PartitionOffsets | undefined, loaded: LoadedPartition | undefined, nowMs: number): string[] {
  const ids = offsets !== undefined && offsets.unsettled < offsets.end ? [`offset ${offsets.unsettled}`] : [];
  let [waitingId, timer] = [Infinity, { key: '', dueMs: Infinity }];
  for (const [id, text] of loaded?.waiting ?? []) if (id < waitingId && headOf(text).dueMs <= nowMs) waitingId = id;
  for (const [key, text] of loaded?.keys ?? []) {
    const dueMs = dueMsOf(text) ?? Infinity;
    if (dueMs < timer.dueMs) timer = { key, dueMs };
  }
  if (waitingId !== Infinity) ids.push(`waiting ${waitingId}`);
  if (timer.dueMs <= nowMs) ids.push(`timer ${timer.dueMs} ${timer.key.slice(0, KEY_MAX)}`);
  return ids;
}

async function within(ms: number, work: Promise<unknown>, { startTimer = systemTimer }: Seams): Promise<void> {
  let stopTimer = (): void => {};
  await Promise.race([work, new Promise<void>((resolve) => (stopTimer = startTimer(ms, resolve)))]);
  stopTimer();
}
