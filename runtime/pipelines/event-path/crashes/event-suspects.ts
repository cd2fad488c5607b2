/**
 * The events of one pipeline before the crash guard (crash-guard.ts). It keeps the records that find an event which ends the process
 * (core/events/scheduling/crash-loop.ts), and lets its suspects run alone.
 *
 * The records of all partitions are in one znode. A start without leftover work neither reads nor writes it. A clean stop
 * clears them, and so does a minute or two timeouts without a suspect, so only ends that follow each other count.
 *
 * A process that loses a partition because its thread was blocked leaves the records as they are, so that counts as a crash too (E358).
 *
 * An eager task runs before anything about it is committed. So the znode also says that the pipeline starts such tasks, until a clean
 * stop. A start that finds this knows that the tasks of its leftover events may have run (E196).
 */

import type { Failure } from '../../../../core/events/results/failure.ts';
import {
  type Crashes,
  crashesOf,
  hasSuspects,
  idOf,
  isIdOf,
  recordStart,
  type StartRecord,
  withoutStarts,
} from '../../../../core/events/scheduling/crash-loop.ts';
import { CRASH_STAGES, CRASHES_ALONE } from '../../../../core/events/scheduling/crash-stages.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import type { Scheduler } from '../../../../core/events/scheduling/scheduler.ts';
import type { PartitionOffsets } from '../../../../core/hooks/steps.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import { type Seams, systemTimer } from '../../../events/shared/seams.ts';
import { updateJson, type Znodes } from '../../../events/shared/znodes.ts';
import { untilAborted, within } from '../../../kit/race-abort.ts';
import type { CompleteSubscription } from '../../base/plugins/complete-propagator.ts';
import { WAITS_FOR_BACKUP } from './backup-wait.ts';
import type { CrashGuard } from './crash-guard.ts';

/** A partition that takes longer to report its offsets is not watched in this run. */
const OFFSETS_MS = 1000;
/** The next suspect comes up within this time, if there is one. */
const NEXT_SUSPECT_MS = 1000;
/** The longest delay that a timer takes. */
const TURN_MS_MAX = 2 ** 31 - 1;
const SURVIVED_MIN_MS = 60_000;

/** See `BlockWatch`. */
export interface LongBlocks {
  longBlockMs(withinMs: number): number | null;
}

export interface SuspectsPlace {
  /** Null unless other processes may take the partitions of one that is blocked. */
  readonly blocks: LongBlocks | null;
  readonly znodes: Znodes;
  readonly path: string;
  readonly crashGuard: CrashGuard;
}

interface EventSuspectsOptions extends SuspectsPlace {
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
  /** Whether it needs a turn from the crash guard. Otherwise it is alone only in its pipeline. */
  readonly isIsolated: boolean;
  status: 'recording' | 'recorded' | 'started';
  /** Aborted once its call is over. */
  readonly ended: AbortController;
  /** Aborted once its result is committed too. */
  readonly settled: AbortController;
}

type Verdict = 'start' | 'wait' | 'skip' | Failure;

type Records = Record<number, StartRecord | undefined> & { isEager?: true };

export class EventSuspects {
  readonly #options: EventSuspectsOptions;
  /** The partitions that had work left over. */
  readonly #leftovers = new Map<number, Leftovers>();
  /** The partitions whose leftover events run alone. */
  readonly #suspects = new Set<number>();
  /** By partition: the event that ends the process, until it is finished or released. `event` is null until it has come up. */
  readonly #causes = new Map<number, { readonly crashes: Crashes; event: PendingEvent | null; isRecorded: boolean }>();
  /** The partitions for which this process has recorded its start. */
  readonly #recorded = new Set<number>();
  /** The partitions whose leftover events may have started eager tasks. */
  readonly #uncertain = new Map<number, Leftovers>();
  /** Whether the znode has `isEager`. */
  #eager: 'no' | 'recording' | 'recorded' = 'no';
  /** While the backup lacks the record of this start: a function for each key that waits, which releases it. */
  #awaitingBackup: (() => void)[] | null = null;
  /** Whether a leftover event has started since no event was running. */
  #mayRunLeftovers = false;
  /** Whether the crash guard has held up the next event. */
  #waitsForCrashGuard = false;
  #busyUntilMs = 0;
  #timeoutMs = 0;
  /** How many more suspects there can be: no more events than this were in flight. */
  #left = 0;
  #solo: SoloRun | null = null;
  /** The last suspect that had to wait for other events to finish. */
  #waiting: PendingEvent | null = null;
  /** The end of the last write. Never rejects. */
  readonly #writes = new SerialQueue();
  #stopTimer = (): void => {};
  #isStopping = false;

  constructor(options: EventSuspectsOptions) {
    this.#options = options;
    const runsLeftovers = (): boolean => this.#mayRunLeftovers || this.#solo?.isIsolated === false;
    options.crashGuard.join({ runsLeftovers, onChange: options.onChange }, options.signal);
    options.signal.addEventListener('abort', () => this.#end(), { once: true });
  }

  /** Whether any event is under suspicion. */
  get isActive(): boolean {
    return this.#suspects.size + this.#causes.size > 0 || this.#solo !== null;
  }

  /** Whether `check` or `mayHaveRunEagerly` has to see each event by itself. */
  get looksAtEach(): boolean {
    return this.isActive || this.#uncertain.size > 0;
  }

  /** Whether this process has found work left over, and has not run for long since. */
  get hasLeftovers(): boolean {
    return this.#leftovers.size > 0;
  }

  /** Why events wait; null if none does. */
  get holdUp(): string | null {
    if (this.#awaitingBackup?.length) return WAITS_FOR_BACKUP;
    if (this.#hasSoloRun) return 'the process has ended repeatedly, so unfinished events run one at a time';
    const waits = this.#waitsForCrashGuard && this.#options.crashGuard.holds('leftover');
    return waits ? 'the process has ended repeatedly, so its events wait while other work runs alone' : null;
  }

  /** The elapsed time until which a suspect may run or come up. */
  get busyUntilMs(): number {
    return this.#busyUntilMs;
  }

  /** Whether a suspect runs, or waits to run alone. */
  get #hasSoloRun(): boolean {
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
    this.#timeoutMs = timeoutMs;
    void this.#awaitBackup();
    if (!signal.aborted) this.#forgetAfter(Math.max(SURVIVED_MIN_MS, 2 * timeoutMs));
    return leftovers;
  }

  async #awaitBackup(): Promise<void> {
    const { crashGuard, signal, onChange } = this.#options;
    if (!crashGuard.backup?.isWary) return;
    const releases: (() => void)[] = [];
    this.#awaitingBackup = releases;
    await crashGuard.backup.untilSafe();
    if (signal.aborted) return;
    if (this.#awaitingBackup === releases) this.#awaitingBackup = null;
    for (const release of releases) release();
    onChange();
  }

  watch(partition: number, leftovers: Leftovers | undefined): void {
    if (leftovers === undefined) return;
    const { parked } = leftovers.record;
    this.#leftovers.set(partition, leftovers);
    if (hasSuspects(leftovers.record)) {
      this.#suspects.add(partition);
      this.#expectSuspect();
    }
    if (parked !== undefined) this.#causes.set(partition, { crashes: parked, event: null, isRecorded: true });
  }

  /** Never rejects. */
  dropPartition(partition: number): Promise<void> {
    this.#causes.delete(partition);
    this.#leftovers.delete(partition);
    if (this.#wasBlocked) {
      this.#recorded.delete(partition);
      this.#suspects.delete(partition);
    }
    return this.#forget(this.#recorded.has(partition) ? [partition] : []);
  }

  get #wasBlocked(): boolean {
    return this.#options.blocks?.longBlockMs(Infinity) != null;
  }

  /**
   * Whether the next event may start now. `wait` holds up all events, and `skip` only those of its key: `onChange` follows both.
   * A failure means that the event is the cause.
   */
  check(event: PendingEvent): Verdict {
    const solo = this.#solo;
    if (solo?.event === event && solo.status !== 'recording') return 'start';
    if (solo !== null && (solo.status === 'recording' || solo.event.isInProgress)) return 'wait';
    this.#endSoloRun();
    const cause = this.#causes.get(event.partition);
    if (cause !== undefined && isIdOf(event, cause.crashes.id)) {
      cause.event = event;
      return this.#failureOf(cause.crashes);
    }
    const leftovers = this.#leftovers.get(event.partition);
    const isLeft = leftovers !== undefined && isLeftover(event, leftovers);
    this.#waitsForCrashGuard = this.#options.crashGuard.holds(isLeft ? 'leftover' : 'new');
    if (this.#waitsForCrashGuard) return 'wait';
    return isLeft ? this.#checkLeftover(event, leftovers.record) : 'start';
  }

  #checkLeftover(event: PendingEvent, record: StartRecord): Verdict {
    const { crashGuard, scheduler } = this.#options;
    crashGuard.backup?.onLeftover(event.delivery.key, record.starts - 1);
    if (this.#suspects.has(event.partition)) return this.#checkSuspect(event, record);
    if (this.#awaitingBackup !== null) {
      this.#awaitingBackup.push(scheduler.hold(event));
      return 'skip';
    }
    this.#mayRunLeftovers = true;
    return 'start';
  }

  #checkSuspect(event: PendingEvent, record: StartRecord): Verdict {
    event.isAlone = true;
    this.#waiting = this.#options.scheduler.totals.out > 0 ? event : null;
    if (this.#waiting !== null) return 'wait';
    if (crashesOf(record, event) < CRASH_STAGES.givenUp) {
      this.#beginSoloRun(event, record);
      return 'wait';
    }
    const crashes = { id: idOf(event), count: CRASHES_ALONE };
    this.#suspects.clear();
    this.#causes.set(event.partition, { crashes, event, isRecorded: false });
    return this.#failureOf(crashes);
  }

  /** The sink calls this after every change, so that the records follow what becomes of a suspect. */
  step(): void {
    if (this.#options.scheduler.totals.out === 0) this.#mayRunLeftovers = false;
    if (!this.isActive) return;
    if (this.#hasSoloRun) this.#expectSuspect();
    const solo = this.#solo;
    if (solo !== null && solo.status !== 'recording') {
      if (solo.event.status === 'committing') solo.ended.abort();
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
    this.#endSoloRun();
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
    if (scheduler.totals.out > 0) return false;
    if (this.#uncertain.size === 0) return this.#eager !== 'no';
    if (scheduler.totals.stored > 0 || scheduler.fair?.hasBacklog) return false;
    const offsets = await this.offsetsOf([...this.#uncertain.keys()]);
    return [...this.#uncertain].every(([partition, { end }]) => (offsets.get(partition)?.unsettled ?? -1) >= end);
  }

  #endCause(partition: number): void {
    if (this.#causes.get(partition)?.isRecorded === true) void this.#update((records) => delete records[partition]);
    this.#causes.delete(partition);
  }

  #expectSuspect(): void {
    this.#busyUntilMs = this.#options.seams.clock.elapsedMs() + NEXT_SUSPECT_MS;
  }

  #beginSoloRun(event: PendingEvent, record: StartRecord): void {
    const solo: SoloRun = {
      event,
      crashed: record.crashed,
      isIsolated: crashesOf(record, event) >= CRASH_STAGES.isolated,
      status: 'recording',
      ended: new AbortController(),
      settled: new AbortController(),
    };
    const start = (): Promise<void> => this.#recordSoloRun(solo, record);
    this.#solo = solo;
    if (!solo.isIsolated) return void start();
    // No call lasts longer than two timeouts.
    const turnMs = Math.min(Math.max(SURVIVED_MIN_MS, 2 * this.#timeoutMs), TURN_MS_MAX);
    this.#options.crashGuard.isolate({ turnMs, ended: solo.ended.signal, start, finish: () => this.#finishTurn(solo) });
  }

  async #recordSoloRun(solo: SoloRun, record: StartRecord): Promise<void> {
    const { crashGuard, onChange } = this.#options;
    const { partition } = solo.event;
    const running = idOf(solo.event);
    await this.#update((records) => (records[partition] = { ...record, ...records[partition], running }));
    await crashGuard.backup?.untilSafe();
    this.#left -= 1;
    solo.status = 'recorded';
    onChange();
  }

  async #finishTurn({ ended, settled }: SoloRun): Promise<void> {
    // The event has not had its call, because of a pause, for example. It gets another turn when it comes up again.
    if (!ended.signal.aborted) this.#endSoloRun();
    await untilAborted(settled.signal);
    await this.#writes.settled();
  }

  #endSoloRun(): void {
    const solo = this.#solo;
    if (solo === null) return;
    this.#solo = null;
    if (this.#left <= 0) this.#suspects.clear();
    const { partition } = solo.event;
    void this.#update((records) => {
      const record = records[partition];
      // If another process has taken over and counted this run as a crash, `running` is its own.
      const isOurs = record?.crashed?.id === solo.crashed?.id && record?.crashed?.count === solo.crashed?.count;
      if (record !== undefined && isOurs) records[partition] = { ...record, running: undefined };
    });
    solo.ended.abort();
    solo.settled.abort();
  }

  /** Forgets the starts once no suspect has run for so long. */
  #forgetAfter(ms: number): void {
    const { startTimer = systemTimer } = this.#options.seams;
    const left = this.#left;
    this.#stopTimer();
    this.#stopTimer = startTimer(ms, () => {
      const isWaiting = this.#solo !== null || this.#awaitingBackup !== null || this.#options.crashGuard.hasTurns;
      if (isWaiting || this.#left !== left || this.#wasBlocked) this.#forgetAfter(ms);
      else void this.#forget([...this.#recorded]);
    });
  }

  async #forget(partitions: readonly number[]): Promise<void> {
    if (partitions.length === 0) return;
    for (const partition of partitions) {
      this.#recorded.delete(partition);
      this.#leftovers.delete(partition);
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
      if (subscription.hasOffsets) found.set(partition, await subscription.leftoversOf(partition));
    };
    await within(OFFSETS_MS, Promise.allSettled(partitions.map(ask)), seams.startTimer ?? systemTimer);
    return found;
  }

  #failureOf({ count }: Crashes): Failure {
    const or = this.#options.blocks === null ? '' : ', or was blocked until it lost its partition';
    return { message: `the process ended ${count} times while this event ran alone${or}`, retryable: false };
  }

  #end(): void {
    this.#stopTimer();
    this.#solo?.ended.abort();
    this.#solo?.settled.abort();
  }
}

function isLeftover({ kind, stored, delivery }: PendingEvent, { atMs, end }: Leftovers): boolean {
  if (delivery.offset >= end) return false;
  // The time of an outcome is when its task ended.
  if (kind.taskOf !== null) return Date.parse(delivery.event.time ?? '') <= atMs;
  const dueMs = kind.timerOf?.(delivery.event)?.atMs ?? stored?.dueMs;
  return (dueMs ?? 0) <= atMs;
}

/** The id of a partition's oldest event, if any is left in its topic. */
function oldestOf(offsets: PartitionOffsets | undefined): readonly string[] {
  return offsets !== undefined && offsets.unsettled < offsets.end ? [`offset ${offsets.unsettled}`] : [];
}
