/**
 * Brings one decision to the keys of this process's partitions (E470). It visits each key once: it asks the `RunKind` whether the
 * key's run is selected, and if so, puts the command into the key's queue.
 *
 * It waits until the events before the decision are handled, and then visits the keys in order, a page at a time. A key that is about
 * to change is visited early. So its command has the same place among its events, however long the sweep takes.
 *
 * Nobody waits for the sweep of a job's cancel, so that rests for half of the time.
 *
 * Its position is not stored. The next sweep starts over, and no longer selects the runs that have taken their commands: a cancelled
 * run has ended, and a retried one remembers the decision.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { PlainCancel, RunKind } from '../../../../core/events/entries/run-kind.ts';
import { type CurrentKey, committedKey, type ViewedKey } from '../../../../core/events/entries/viewed-key.ts';
import {
  barsTasksOf,
  commandOf,
  type Decision,
  decisionIdIn,
  isAfter,
} from '../../../../core/events/scheduling/decision.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import { pageRange } from '../../../../core/events/store/ordered-store.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { ownString } from '../../../../core/kit/own-string.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { instantOf, type Seams } from '../../../events/shared/seams.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import { hasBacklog } from '../../keys/unhandled/stored-backlog.ts';
import type { TaskBars } from '../../keys/unhandled/task-bars.ts';
import { latestTask, stageOf } from '../../tasks/task-stage.ts';
import type { Tasks } from '../../tasks/tasks.ts';

/** A page ends earlier if the turn is over. */
const PAGE_KEYS = 64;
/** With so many uncommitted commands, the next page waits. */
const OPEN_MAX = 192;
/** So many barred keys that are not selected can skip ahead. */
const SOON_MAX = 100_000;
const REST_MS_MAX = 100;
const LOOKS = { delayMs: 5, maxDelayMs: 250 };
/** After about four seconds, the log says why nothing moves. */
const SLOW_LOOKS = 20;

export interface SweepOptions {
  readonly pipeline: string;
  readonly intake: Intake;
  readonly kind: RunKind;
  readonly tasks: Tasks;
  readonly bars: TaskBars;
  readonly seams: Seams;
  /** Whether the pipeline is paused, or erases keys. */
  readonly isPausedOrErasing: () => boolean;
  /** Resolves at the sink's next change, or when it closes. */
  readonly nextChange: () => Promise<void>;
  readonly onChange: () => void;
}

/** What a sweep shares with the others of its pipeline. */
export interface SweepPeers {
  /** Lets the older decisions visit the key first. @returns whether one of them had yet to */
  visitEarlier(key: string): boolean;
  onVisitedEarly(key: string): void;
  /** Whether a caller waits for the count, which then goes first. */
  isCounting(): boolean;
}

export class Sweep {
  decision: Decision;
  readonly partitions: readonly number[];
  /** Whether the events before the decision are handled. */
  isCaughtUp = false;
  /** Whether it cancels jobs. Reads can preview all that this does, so its caller need not wait for the sweep. */
  readonly isHousekeeping: boolean;
  /** How many callers wait for its end. */
  waiters = 0;
  /** The ids of the tasks that it has found running. */
  readonly foundRunning: string[] = [];
  readonly #options: SweepOptions;
  readonly #peers: SweepPeers;
  readonly #plain: PlainCancel | undefined;
  readonly #stopping = new AbortController();
  /** It has visited the keys up to `#after`, and those in `#early`. */
  #after: string | null = null;
  readonly #early = new Set<string>();
  #hasVisitedAll = false;
  /** The running and the parked keys, which it visits first. Null until then. */
  #urgent: readonly string[] | null = null;
  readonly #soon = new Set<string>();
  /** Set if each key has kept its run since the decision, except these and those that it has visited. */
  #doubtful: Set<string> | null = null;
  /** The keys whose commands are not committed. */
  readonly #open = new Set<string>();
  /** By partition: where it ended when the sweep caught up. */
  readonly #laterEnds = new Map<number, number>();
  /** By partition: every event from this offset on has had its key visited first. Only a decision's first sweep knows that. */
  readonly #watchedFrom = new Map<number, number>();
  #hasWarned = false;
  #hasWarnedOfSpared = false;

  constructor(decision: Decision, partitions: readonly number[], options: SweepOptions, peers: SweepPeers) {
    this.isHousekeeping = decision.command === 'cancel' && options.kind.startRules.isJob === true;
    this.#plain = this.isHousekeeping ? options.kind.plainCancelOf?.(decision) : undefined;
    this.#peers = peers;
    this.decision = decision;
    this.partitions = partitions;
    this.#options = options;
  }

  get signal(): AbortSignal {
    return this.#stopping.signal;
  }

  /** Whether the tasks of the keys that it `awaits` have to wait. */
  get barsTasks(): boolean {
    return this.partitions.length > 0 && !this.#hasVisitedAll && barsTasksOf(this.decision, this.decision.prefix);
  }

  /** Whether its partitions' fate is certain: the earlier events are handled, and the running jobs have taken their commands. */
  get isInForce(): boolean {
    return this.#urgent?.every((key) => !this.#open.has(key)) === true;
  }

  /**
   * The decision was just made here, so nobody has handled an event that this process has not read.
   * @param doubtful  the keys that have run or got events while it was stored. Null: any key may have
   */
  markFirst(doubtful: Set<string> | null): void {
    const { scheduler, hasAllPartitions } = this.#options.intake;
    for (const partition of this.partitions) this.#watchedFrom.set(partition, scheduler.timers.nextOf(partition));
    if (hasAllPartitions) this.#doubtful = doubtful;
  }

  stop(): void {
    this.#stopping.abort();
  }

  /** Resolves once each selected run has handled its command. After an error, call it again. */
  async run(): Promise<void> {
    const { intake, tasks, seams, isPausedOrErasing, onChange } = this.#options;
    if (this.partitions.length === 0) return;
    await this.#catchUp();
    while (!this.#hasVisitedAll) {
      await this.#until(() => this.#hasFewerOpen(OPEN_MAX) && !isPausedOrErasing());
      if (isTurnOver(seams.clock)) await takeTurn();
      const beganMs = seams.clock.elapsedMs();
      await intake.store.mirror.whenReady(() => this.#visitNext());
      onChange();
      await this.#rest(beganMs);
    }
    tasks.startOver();
    this.#warnOfParked();
    await this.#until(() => this.#open.size === 0);
  }

  #hasFewerOpen(count: number): boolean {
    return this.#open.size < count + this.#options.intake.scheduler.counts.parked;
  }

  /** Housekeeping rests for as long as its last page took to commit. */
  async #rest(beganMs: number): Promise<void> {
    const { clock } = this.#options.seams;
    const mayRest = (): boolean => this.isHousekeeping && this.waiters + this.#soon.size === 0 && !this.#hasVisitedAll;
    if (mayRest()) await this.#until(() => this.#hasFewerOpen(PAGE_KEYS / 2));
    await clock.wait(mayRest() ? Math.min(clock.elapsedMs() - beganMs, REST_MS_MAX) : 0, this.signal);
    if (this.isHousekeeping && this.#soon.size === 0) await this.#until(() => !this.#peers.isCounting());
  }

  #warnOfParked(): void {
    const { intake, seams } = this.#options;
    const parked = intake.scheduler.parked.keys().find(({ key }) => key !== null && this.#open.has(key));
    if (parked === undefined) return;
    const which = `parked keys, such as ${JSON.stringify(parked.key)}`;
    seams.log.warn(`the ${this.decision.command} of a selection cannot finish until you release its ${which}`);
  }

  /** Whether it has yet to visit this key, if that is in one of its partitions. */
  awaits(key: string): boolean {
    if (this.#hasVisitedAll || !key.startsWith(this.decision.prefix)) return false;
    return (this.#after === null || key > this.#after) && !this.#early.has(key);
  }

  /** The key's events before the decision must be read. */
  onChanging(key: string): void {
    this.#options.intake.store.mirror.attempt(() => this.#visitEarly(key));
    // The store was away.
    if (!this.awaits(key)) return;
    this.#watchedFrom.clear();
    this.#doubtful = null;
  }

  /** The key seems not to be selected, so its tasks should not wait until a page reaches it. */
  visitSoon(key: string): void {
    if (this.barsTasks && this.awaits(key) && this.#soon.size < SOON_MAX) this.#soon.add(key);
  }

  #visitEarly(key: string): void {
    if (!this.awaits(key)) return;
    this.#visit(key);
    this.#early.add(ownString(key));
    this.#options.bars.changed.add(key);
    this.#peers.onVisitedEarly(key);
  }

  hasOpenCommand(key: string): boolean {
    return this.#open.has(key);
  }

  onFinished(key: string): void {
    this.#open.delete(key);
  }

  /** Counts the selected runs among the committed ones of all partitions, and changes nothing. */
  async count(): Promise<number> {
    const { intake, seams } = this.#options;
    let count = 0;
    for (let after: string | null = null; ; await seams.clock.wait(0, this.signal)) {
      const keys: readonly string[] = await intake.store.mirror.whenReady(() => {
        const page = this.#pageAfter(after);
        count += page.filter((key) => this.commandFor(key, []) !== null).length;
        return page;
      });
      after = keys.at(-1) ?? null;
      if (after === null) return count;
    }
  }

  /** A shortcut for a job that waits or is delayed. @returns null if you need `effectOf` */
  plainFateOf(key: string, records: KeyStore): 'ends here' | 'ends elsewhere' | 'stays' | null {
    if (this.#plain === undefined || this.decision.hasMoved) return null;
    const { phase, except } = this.#plain;
    const { labels, phases } = records;
    if (labels.hasValue(except.name, except.value) && labels.labelOf(key, except.name) === except.value) return null;
    if (this.#doubtful !== null) {
      if (!this.awaits(key) || this.#doubtful.has(key)) return null;
      const isSelected = phase === undefined || phases.wasDelayedAt(key, this.decision.atMs) === (phase === 'delayed');
      return isSelected ? 'ends here' : 'stays';
    }
    if (phase !== undefined || !this.#wasOpen(committedKey(records, key)) || this.#wasRunning(key, records))
      return null;
    if (this.partitionOf(key) === null) return 'ends elsewhere';
    return this.awaits(key) ? 'ends here' : null;
  }

  /** A timer or a task's outcome is about to change the key's run, so select the run as it was. */
  onTimerOrOutcome(key: string): void {
    if (this.isCaughtUp) this.onChanging(key);
    else this.#doubtful?.add(key);
  }

  /** Whether the key's committed run has begun after the decision, by its offset. */
  hasLaterRun(key: string): boolean {
    return this.#read((records) => this.#startOf(committedKey(records, key))) === 'later';
  }

  /** Whether this open run is sure to have been open at the decision. */
  #wasOpen(key: ViewedKey): boolean {
    return this.#startOf(key) === 'earlier' && !this.#isReopened(key);
  }

  /** A retry leaves the offset of a job's start. So a sweep that has not watched the key goes by the clock. */
  #isReopened(key: ViewedKey): boolean {
    const { kind, seams } = this.#options;
    return this.isHousekeeping && kind.isReopenedAfter(key, this.decision, seams.clock.now());
  }

  #startOf(key: ViewedKey): 'earlier' | 'later' | 'unknown' {
    const { partition, offset } = this.#options.kind.expiry.originOf(key);
    if (partition === undefined || offset === undefined) return 'unknown';
    return isAfter(this.decision, { partition, offset }) ? 'later' : 'earlier';
  }

  #wasRunning(key: string, records: KeyStore): boolean {
    const { running } = this.decision;
    return running.length > 0 && records.tasksOf(key).some(({ id }) => running.includes(id));
  }

  /** Whether the key's job was running or changing at the decision. It may then end before its cancel reaches it. */
  wasBusy(key: string, records: KeyStore): boolean {
    return this.#doubtful?.has(key) === true || this.#wasRunning(key, records);
  }

  /** What the last of these events does to the key's run. */
  effectOf(key: string, events: readonly Delivery[]): 'ends' | 'changes' | 'none' {
    const runAfter = (some: readonly Delivery[]) => this.#ask(key, some, this.#options.kind.runOf).value;
    const after = runAfter(events);
    if (after?.phase === 'cancelled') return 'ends';
    return JSON.stringify(after) === JSON.stringify(runAfter(events.slice(0, -1))) ? 'none' : 'changes';
  }

  /** The partition of the key's record, or else of its events. Null if another process has it. */
  partitionOf(key: string): number | null {
    return this.#options.intake.partitionOf(this.homeOf(key));
  }

  homeOf(key: string): number {
    const { intake, bars } = this.#options;
    const stored = this.#read((records) => records.key(key));
    return (
      stored?.partition ?? intake.scheduler.unfinished.queuedOf(key, 1)[0]?.partition ?? bars.unhandled.partitionOf(key)
    );
  }

  /** Null unless the key's run is selected, once it has handled these events. */
  commandFor(key: string, unhandled: readonly Delivery[]): Delivery | null {
    const { intake, kind } = this.#options;
    const { value: conditions, wasRunning } = this.#ask(key, unhandled, (run) => kind.select(run, this.decision));
    if (conditions === undefined) return null;
    const partition = this.partitionOf(key) ?? this.homeOf(key);
    if (!this.#watchedFrom.has(partition) && this.#ask(key, [], (run) => this.#isReopened(run)).value) return null;
    const ends = { [partition]: this.decision.ends[partition] };
    const data = { ...conditions, ...(wasRunning && { wasRunning }), ends, readTo: this.#readTo(partition) };
    return commandOf(this.decision, { topic: intake.topic.name, partition, key }, data);
  }

  /** A start from before a move has the old topic's offset. The lower this bound, the fewer of those look like later ones. */
  #readTo(partition: number): number {
    const end = this.#laterEnds.get(partition) ?? Number.MAX_SAFE_INTEGER;
    return this.#watchedFrom.get(partition) ?? Math.max(end, this.#options.intake.scheduler.timers.nextOf(partition));
  }

  #ask<Value>(key: string, unhandled: readonly Delivery[], ask: (run: CurrentKey) => Value) {
    const { pipeline, intake, tasks, seams } = this.#options;
    let wasRunning: true | undefined;
    const stageAtDecision = (name: string) => {
      const stage = stageOf(tasks, intake, key, name);
      if (stage === 'running' || this.decision.running.length === 0) return stage;
      if (!this.decision.running.includes(latestTask(intake, key, name)?.id ?? '')) return stage;
      wasRunning = true;
      return 'running';
    };
    const current = {
      pipeline: intake.pipeline,
      pipelineNames: [pipeline, intake.pipeline],
      nowMs: seams.clock.now(),
      unhandled,
      isBehind: false,
      stageOf: stageAtDecision,
    };
    try {
      const value = this.#read((records) => ask(Object.assign(committedKey(records, key), current)));
      return { value, wasRunning };
    } catch (error) {
      // A state that was edited by hand must not hold up the other keys. Any other error is the store's.
      if (!(error instanceof TypeError)) throw error;
      const which = `key ${JSON.stringify(key)}, whose run cannot be read: ${messageOf(error)}`;
      if (!this.#hasWarned) seams.log.warn(`the ${this.decision.command} of a selection leaves out ${which}`);
      this.#hasWarned = true;
      return {};
    }
  }

  #visitNext(): void {
    if (this.signal.aborted || this.#options.isPausedOrErasing()) return;
    if (this.#urgent === null) this.#visitUrgent();
    else if (this.#soon.size > 0) this.#visitSoon();
    else this.#visitPage();
  }

  #visitUrgent(): void {
    const { intake, tasks } = this.#options;
    const running = tasks.attempts.running.filter(({ key }) => key.startsWith(this.decision.prefix));
    // A parked key's start may be unhandled, so no label leads to it.
    const keys = [...running, ...intake.scheduler.parked.keys()].flatMap(({ key }) => key ?? []);
    for (const key of keys) this.#visitEarly(key);
    this.foundRunning.push(...running.filter(({ key }) => !this.hasLaterRun(key)).map(({ id }) => id));
    this.#urgent = keys.filter((key) => this.#open.has(key));
  }

  #visitSoon(): void {
    for (const key of this.#soon) {
      this.#visitEarly(key);
      this.#soon.delete(key);
      if (isTurnOver(this.#options.seams.clock)) return;
    }
  }

  #visitPage(): void {
    const keys = this.#pageAfter(this.#after);
    for (const key of keys) {
      if (!this.#early.delete(key)) this.#visit(key);
      this.#after = key;
      if (isTurnOver(this.#options.seams.clock)) return;
    }
    this.#hasVisitedAll = keys.length < PAGE_KEYS;
  }

  #pageAfter(after: string | null): readonly string[] {
    const { prefix, where } = this.decision;
    const range = pageRange({ prefix, after, limit: PAGE_KEYS });
    const keys = this.#read(({ labels }) => where.flatMap((one) => labels.candidates(one, range)));
    return [...new Set(keys)].sort().slice(0, PAGE_KEYS);
  }

  #visit(key: string): void {
    const { intake, bars, seams } = this.#options;
    if (!this.partitions.includes(this.partitionOf(key) ?? -1)) return;
    const unhandled = bars.unhandled.queuedOf(key);
    // An earlier sweep may have queued it, before a reload or a rebalance.
    if (!unhandled.some(({ replyId }) => decisionIdIn(replyId) === this.decision.id)) {
      const command = this.commandFor(key, unhandled);
      if (command === null) return;
      if (this.#peers.visitEarlier(key)) return this.#visit(key);
      if (!this.#watchedFrom.has(command.partition)) this.#warnIfSpared(key, command);
      intake.scheduler.joinCommand(command, instantOf(seams.clock));
    }
    this.#open.add(key);
  }

  /** See `#readTo`: an old run can look like a later one. */
  #warnIfSpared(key: string, command: Delivery): void {
    if (this.#hasWarnedOfSpared) return;
    if (!this.#ask(key, [], (run) => this.#options.kind.isSparedButOlder(run, command)).value) return;
    this.#hasWarnedOfSpared = true;
    this.#options.seams.log.warn(
      `the cancel of a selection spares runs that may have started before it, such as ${JSON.stringify(key)}: ` +
        'their offsets look newer, which can happen after their topic has moved or grown. List them, and cancel them by key',
    );
  }

  async #catchUp(): Promise<void> {
    const { tasks, seams, isPausedOrErasing, onChange } = this.#options;
    for (let looks = 1; !this.isCaughtUp; looks += 1) {
      await this.#until(() => !isPausedOrErasing());
      if (looks === SLOW_LOOKS)
        seams.log.info(
          `the ${this.decision.command} of a selection is stored. Its runs wait until the earlier events are handled`,
        );
      tasks.eager.storeAll();
      onChange();
      this.isCaughtUp = await this.#hasHandledEarlierEvents();
      if (!this.isCaughtUp) await seams.clock.wait(backoffMs(LOOKS, looks), this.signal);
    }
  }

  async #hasHandledEarlierEvents(): Promise<boolean> {
    const { intake } = this.#options;
    const ends: Record<number, number> = {};
    for (const partition of this.partitions) {
      const { unsettled, end, topicId } = await intake.subscription.offsetsOf(partition);
      this.#followMove(topicId);
      this.#laterEnds.set(partition, end);
      ends[partition] = this.decision.ends[partition] ?? 0;
      if (unsettled < ends[partition]) return false;
    }
    return !(await hasBacklog(intake, ends));
  }

  #followMove(topicId: string | undefined): void {
    const { intake, seams } = this.#options;
    const { decision } = this;
    const isSame = decision.topic === intake.topic.name && topicId?.endsWith(decision.topicId ?? '') !== false;
    if (isSame || decision.hasMoved) return;
    this.decision = { ...decision, ends: {}, hasMoved: true };
    seams.log.warn(
      `the topic was replaced after the ${decision.command} of a selection, which therefore misses the starts that were unread then`,
    );
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!this.signal.aborted && !holds()) await this.#options.nextChange();
    this.signal.throwIfAborted();
  }

  #read<Result>(use: (records: KeyStore) => Result): Result {
    return this.#options.intake.store.mirror.read(use);
  }
}
