/**
 * Keeps the records that find an event which ends the process (core/events/scheduling/crash-loop.ts), and lets its suspects run alone.
 *
 * The records of all partitions are in one znode. A start without leftover work neither reads nor writes it. A clean stop
 * clears them, and so does a minute or two timeouts without a suspect, so only ends that follow each other count.
 *
 * Recording every attempt would cost a sync each. The price is that an event crashes two processes before its attempts count
 * (E87).
 *
 * A process that loses a partition because its thread was blocked leaves the records as they are, so that counts as a crash too (E358).
 *
 * An eager task runs before anything about it is committed. So the znode also says that the pipeline starts such tasks, until a clean
 * stop. A start that finds this knows that the tasks of its leftover events may have run (E196).
 */

import type { Failure } from '../../../../../core/events/results/failure.ts';
import {
  type Crashes,
  crashesOf,
  hasSuspects,
  idOf,
  isCause,
  isIdOf,
  recordStart,
  type StartRecord,
  withoutStarts,
} from '../../../../../core/events/scheduling/crash-loop.ts';
import type { PendingEvent } from '../../../../../core/events/scheduling/pending-event.ts';
import type { Scheduler } from '../../../../../core/events/scheduling/scheduler.ts';
import type { PartitionOffsets } from '../../../../../core/hooks/steps.ts';
import { SerialQueue } from '../../../../../core/kit/serial-queue.ts';
import { type Seams, systemTimer } from '../../../shared/seams.ts';
import { updateJson, type Znodes } from '../../../shared/znodes.ts';
import type { CompleteSubscription } from '../../base/plugins/complete-propagator.ts';

/** A partition that takes longer to report its offsets is not watched in this run. */
const OFFSETS_MS = 1000;
/** A suspect waits this long for those of other pipelines. Not forever, because their handler may wait for its reply. */
const SOLO_WAIT_MS = 5000;
const SURVIVED_MIN_MS = 60_000;

/** See `BlockWatch`. */
export interface LongBlocks {
  longBlockMs(withinMs: number): number | null;
}

export interface CrashGuardPlace {
  /** Null unless other processes may take the partitions of one that is blocked. */
  readonly blocks: LongBlocks | null;
  readonly znodes: Znodes;
  readonly path: string;
  /** Shared by the pipelines of a process, so that one suspect runs at a time. */
  readonly soloRuns: SerialQueue;
}

interface CrashGuardOptions extends CrashGuardPlace {
  readonly subscription: CompleteSubscription;
  readonly scheduler: Scheduler;
  readonly seams: Seams;
  readonly signal: AbortSignal;
  readonly onChange: () => void;
}

/** What a start finds in the topic, and the ids of the oldest work in the store that is due. */
interface FoundWork {
  readonly offsets: ReadonlyMap<number, PartitionOffsets> | undefined;
  readonly oldestIn: (partition: number) => readonly string[];
}

/** A partition that had work left over. */
interface Leftovers {
  readonly record: StartRecord;
  /** When it was loaded, and where it ended then. What came later is no suspect. */
  readonly atMs: number;
  readonly end: number;
}

/** The suspect whose turn it is. */
interface SoloRun {
  readonly event: PendingEvent;
  /** As in the partition's record before the run. */
  readonly crashed: Crashes | undefined;
  status: 'recording' | 'recorded' | 'started';
  readonly release: () => void;
}

type Records = Record<number, StartRecord | undefined> & { isEager?: true };

export class CrashGuard {
  readonly #options: CrashGuardOptions;
  /** The partitions whose leftover events run alone. */
  readonly #suspects = new Map<number, Leftovers>();
  /** By partition: the event that ends the process, until it is finished or released. `event` is null until it has come up. */
  readonly #causes = new Map<number, { readonly crashes: Crashes; event: PendingEvent | null; isRecorded: boolean }>();
  /** The partitions for which this process has recorded its start. */
  readonly #recorded = new Set<number>();
  /** The partitions whose leftover events may have started eager tasks. */
  readonly #uncertain = new Map<number, Leftovers>();
  /** Whether the znode has `isEager`. */
  #eager: 'no' | 'recording' | 'recorded' = 'no';
  /** Events whose crashes have been added to their attempts. */
  readonly #charged = new WeakSet<PendingEvent>();
  /** How many more suspects there can be: no more events than this were in flight. */
  #left = 0;
  #solo: SoloRun | null = null;
  /** The last suspect that had to wait for other events to finish. */
  #waiting: PendingEvent | null = null;
  /** The end of the last write. Never rejects. */
  readonly #writes = new SerialQueue();
  #stopTimer = (): void => {};
  #isStopping = false;

  constructor(options: CrashGuardOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => this.#end(), { once: true });
  }

  /** Whether events have to pass `check`. */
  get isActive(): boolean {
    return this.#suspects.size + this.#causes.size > 0 || this.#solo !== null;
  }

  /** Whether a suspect runs, or waits to run alone. */
  get hasSoloRun(): boolean {
    return this.#solo !== null || this.#waiting?.status === 'queued';
  }

  /**
   * Whether an eager task may begin now. That must be recorded in the znode first. So the first call starts that write and returns
   * false, and `onChange` follows the write.
   */
  admitsEagerTask(): boolean {
    if (this.isActive || this.#isStopping) return false;
    if (this.#eager !== 'no') return this.#eager === 'recorded';
    this.#eager = 'recording';
    void this.#update((records) => (records.isEager = true)).then(() => {
      this.#eager = 'recorded';
      this.#options.onChange();
    });
    return false;
  }

  /** Whether an eager task may have run for the event, without a commit. */
  mayHaveRunEagerly(event: PendingEvent): boolean {
    const leftovers = this.#uncertain.size === 0 ? undefined : this.#uncertain.get(event.partition);
    return leftovers !== undefined && event.kind.isPublished && isLeftover(event, leftovers);
  }

  /** Call it before anything of these partitions starts. Never rejects. @returns those that have work left over, for `watch` */
  async recordStart(
    partitions: readonly number[],
    { offsets = new Map(), oldestIn }: FoundWork,
    { inFlightMax, timeoutMs }: { readonly inFlightMax: number; readonly timeoutMs: number },
  ): Promise<ReadonlyMap<number, Leftovers>> {
    const { seams, signal } = this.#options;
    const atMs = seams.clock.now();
    const oldestIds = partitions
      .map((partition) => [partition, [...oldestOf(offsets.get(partition)), ...oldestIn(partition)]] as const)
      .filter(([, oldest]) => oldest.length > 0);
    const leftovers = new Map<number, Leftovers>();
    if (oldestIds.length === 0 || this.#isStopping) return leftovers;
    // This process may load a partition twice, and has not ended in between.
    const again = new Set(this.#recorded);
    // Before the write, so that a stop or a rebalance during it leaves nothing that looks like a crash.
    for (const [partition] of oldestIds) this.#recorded.add(partition);
    await this.#update((records) => {
      for (const [partition, oldest] of oldestIds) {
        const before = again.has(partition) ? withoutStarts(records[partition]) : records[partition];
        const record = recordStart(before, oldest);
        records[partition] = record;
        const found = { record, atMs, end: offsets.get(partition)?.end ?? Infinity };
        leftovers.set(partition, found);
        if (records.isEager) this.#uncertain.set(partition, found);
      }
    });
    if ([...leftovers.values()].some(({ record }) => hasSuspects(record))) {
      this.#left = inFlightMax;
      seams.log.warn(
        'the process has ended repeatedly before it finished the same events. They now run one at a time, to find out whether one of them is the cause',
      );
    }
    if (!signal.aborted) this.#forgetAfter(Math.max(SURVIVED_MIN_MS, 2 * timeoutMs));
    return leftovers;
  }

  watch(partition: number, leftovers: Leftovers | undefined): void {
    if (leftovers === undefined) return;
    const { parked } = leftovers.record;
    if (hasSuspects(leftovers.record)) this.#suspects.set(partition, leftovers);
    if (parked !== undefined) this.#causes.set(partition, { crashes: parked, event: null, isRecorded: true });
  }

  /** Never rejects. */
  dropPartition(partition: number): Promise<void> {
    this.#causes.delete(partition);
    if (this.#wasBlocked) {
      this.#recorded.delete(partition);
      this.#suspects.delete(partition);
    }
    return this.#forget(this.#recorded.has(partition) ? [partition] : []);
  }

  get #wasBlocked(): boolean {
    return this.#options.blocks?.longBlockMs(Infinity) != null;
  }

  /** Whether the next event may start now. After `wait`, `onChange` follows. A failure means that the event is the cause. */
  check(event: PendingEvent, { attempts }: { readonly attempts: number }): 'start' | 'wait' | Failure {
    const solo = this.#solo;
    if (solo?.event === event && solo.status !== 'recording') return 'start';
    if (solo !== null && (solo.status === 'recording' || solo.event.isInProgress)) return 'wait';
    this.#endSoloRun();
    const cause = this.#causes.get(event.partition);
    if (cause !== undefined && isIdOf(event, cause.crashes.id)) {
      cause.event = event;
      return this.#failureOf(cause.crashes);
    }
    const suspects = this.#suspects.get(event.partition);
    if (suspects === undefined || !isLeftover(event, suspects)) return 'start';
    event.isAlone = true;
    this.#waiting = this.#options.scheduler.out > 0 ? event : null;
    if (this.#waiting !== null) return 'wait';
    const count = crashesOf(suspects.record, event);
    if (!this.#charged.has(event)) event.attempt += count;
    this.#charged.add(event);
    if (!isCause(count, event.attempt, attempts)) {
      void this.#beginSoloRun(event, suspects);
      return 'wait';
    }
    const crashes = { id: idOf(event), count };
    event.attempt -= 1;
    this.#suspects.clear();
    this.#causes.set(event.partition, { crashes, event, isRecorded: false });
    return this.#failureOf(crashes);
  }

  /** The sink calls this after every change, so that the records follow what becomes of a suspect. */
  step(): void {
    if (!this.isActive) return;
    const solo = this.#solo;
    if (solo !== null && solo.status !== 'recording') {
      if (solo.event.isInProgress) solo.status = 'started';
      else if (solo.status === 'started' || solo.event.status !== 'queued') this.#endSoloRun();
    }
    for (const [partition, cause] of this.#causes) {
      if (cause.event?.status === 'done') this.#endCause(partition);
      if (cause.event?.status !== 'parked' || cause.isRecorded) continue;
      cause.isRecorded = true;
      void this.#update((records) => (records[partition] = { oldest: [], starts: 0, parked: cause.crashes }));
    }
  }

  /** Someone has released parked events, so the one that has ended the process may run again. */
  onReleased(): void {
    for (const [partition, { event }] of this.#causes) if (event?.status === 'queued') this.#endCause(partition);
  }

  /** The process is stopping in order. Never rejects. */
  async onCleanStop(): Promise<void> {
    this.#isStopping = true;
    await this.#forget([...this.#recorded]);
    if (await this.#mayForgetEager()) await this.#update((records) => delete records.isEager);
    await this.#writes.settled();
  }

  /**
   * Whether we may clear the znode's mark for eager tasks. It must stay while a result is uncommitted, and while an event may still
   * wait whose task could have run before an earlier crash.
   */
  async #mayForgetEager(): Promise<boolean> {
    const { scheduler } = this.#options;
    if (scheduler.out > 0) return false;
    if (this.#uncertain.size === 0) return this.#eager !== 'no';
    if (scheduler.stored > 0 || scheduler.fair?.hasBacklog) return false;
    const offsets = await this.offsetsOf([...this.#uncertain.keys()]);
    return [...this.#uncertain].every(([partition, { end }]) => (offsets.get(partition)?.unsettled ?? -1) >= end);
  }

  #endCause(partition: number): void {
    if (this.#causes.get(partition)?.isRecorded === true) void this.#update((records) => delete records[partition]);
    this.#causes.delete(partition);
  }

  /** `ready` resolves once the suspects of other pipelines have run, or have had their time. */
  reserveSoloRun(): { readonly ready: Promise<void>; readonly release: () => void } {
    const { ready, release } = this.#options.soloRuns.reserve();
    return { ready: within(SOLO_WAIT_MS, ready, this.#options.seams), release };
  }

  async #beginSoloRun(event: PendingEvent, { record }: Leftovers): Promise<void> {
    const { onChange } = this.#options;
    const { ready, release } = this.reserveSoloRun();
    const solo: SoloRun = { event, crashed: record.crashed, status: 'recording', release };
    const running = idOf(event);
    this.#solo = solo;
    await ready;
    await this.#update((records) => (records[event.partition] = { ...record, ...records[event.partition], running }));
    this.#left -= 1;
    solo.status = 'recorded';
    onChange();
  }

  #endSoloRun(): void {
    const solo = this.#solo;
    if (solo === null) return;
    this.#solo = null;
    if (this.#left <= 0) this.#suspects.clear();
    const { partition } = solo.event;
    const cleared = this.#update((records) => {
      const record = records[partition];
      // If another process has taken over and counted this run as a crash, `running` is its own.
      const isOurs = record?.crashed?.id === solo.crashed?.id && record?.crashed?.count === solo.crashed?.count;
      if (record !== undefined && isOurs) records[partition] = { ...record, running: undefined };
    });
    void cleared.then(solo.release);
  }

  /** Forgets the starts once no suspect has run for so long. */
  #forgetAfter(ms: number): void {
    const { startTimer = systemTimer } = this.#options.seams;
    const left = this.#left;
    this.#stopTimer();
    this.#stopTimer = startTimer(ms, () => {
      if (this.#solo !== null || this.#left !== left || this.#wasBlocked) this.#forgetAfter(ms);
      else void this.#forget([...this.#recorded]);
    });
  }

  async #forget(partitions: readonly number[]): Promise<void> {
    if (partitions.length === 0) return;
    for (const partition of partitions) {
      this.#recorded.delete(partition);
      this.#suspects.delete(partition);
    }
    await this.#update((records) => {
      for (const partition of partitions) records[partition] = withoutStarts(records[partition]);
    });
  }

  /** Never rejects: without its records, the pipeline runs as if the process had never crashed. */
  async #update(change: (records: Records) => unknown): Promise<void> {
    const { znodes, path, seams, signal } = this.#options;
    const changed = (value: unknown): Records => {
      const records: Records = { ...(value as Records | null) };
      change(records);
      return records;
    };
    await this.#writes
      .run(() => updateJson({ znodes, path, time: seams, signal }, changed))
      .catch((error: unknown) => {
        if (!signal.aborted) seams.log.warn(`cannot record its start in ${path}: ${String(error)}`);
      });
  }

  /** For `recordStart`. Never rejects. */
  async offsetsOf(partitions: readonly number[]): Promise<ReadonlyMap<number, PartitionOffsets>> {
    const { subscription, seams } = this.#options;
    const found = new Map<number, PartitionOffsets>();
    const ask = async (partition: number): Promise<void> => {
      if (subscription.hasOffsets) found.set(partition, await subscription.offsetsOf(partition));
    };
    await within(OFFSETS_MS, Promise.allSettled(partitions.map(ask)), seams);
    return found;
  }

  #failureOf({ count }: Crashes): Failure {
    const or = this.#options.blocks === null ? '' : ', or was blocked until it lost its partition';
    return { message: `the process ended ${count} times while this event ran alone${or}`, retryable: false };
  }

  #end(): void {
    this.#stopTimer();
    this.#solo?.release();
  }
}

function isLeftover({ kind, stored, delivery }: PendingEvent, { atMs, end }: Leftovers): boolean {
  const dueMs = kind.timerOf?.(delivery.event)?.atMs ?? stored?.dueMs;
  return delivery.offset < end && (dueMs ?? 0) <= atMs;
}

/** The id of a partition's oldest event, if any is left in its topic. */
function oldestOf(offsets: PartitionOffsets | undefined): readonly string[] {
  return offsets !== undefined && offsets.unsettled < offsets.end ? [`offset ${offsets.unsettled}`] : [];
}

async function within(ms: number, work: Promise<unknown>, { startTimer = systemTimer }: Seams): Promise<void> {
  let stopTimer = (): void => {};
  await Promise.race([work, new Promise<void>((resolve) => (stopTimer = startTimer(ms, resolve)))]);
  stopTimer();
}
