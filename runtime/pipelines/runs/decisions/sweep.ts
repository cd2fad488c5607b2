/**
 * Brings one decision to the keys of this process's partitions (E470). It visits each key once: it asks the `RunKind` whether the
 * key's run is selected, and if so, puts the command into the key's queue.
 *
 * It waits until the events before the decision are handled, and then visits the keys in order, a page at a time. A key that is about
 * to change is visited early. So its command has the same place among its events, however long the sweep takes.
 *
 * Its position is not stored. The next sweep starts over, and no longer selects the runs that have taken their commands: a cancelled
 * run has ended, and a retried one remembers the decision.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { RunKind } from '../../../../core/events/entries/run-kind.ts';
import { type CurrentKey, committedKey } from '../../../../core/events/entries/viewed-key.ts';
import { barsTasksOf, commandOf, type Decision, decisionIdIn } from '../../../../core/events/scheduling/decision.ts';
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

export class Sweep {
  decision: Decision;
  readonly partitions: readonly number[];
  /** Whether the events before the decision are handled. */
  isCaughtUp = false;
  readonly #options: SweepOptions;
  readonly #stopping = new AbortController();
  /** It has visited the keys up to `#after`, and those in `#early`. */
  #after: string | null = null;
  readonly #early = new Set<string>();
  #hasVisitedAll = false;
  /** The keys whose commands are not committed. */
  readonly #open = new Set<string>();
  /** By partition: where it ended when the sweep caught up. */
  readonly #laterEnds = new Map<number, number>();
  /** By partition: every event from this offset on has had its key visited first. Only a decision's first sweep knows that. */
  readonly #watchedFrom = new Map<number, number>();
  #hasWarned = false;
  #hasWarnedOfSpared = false;

  constructor(decision: Decision, partitions: readonly number[], options: SweepOptions) {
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

  /** The decision was just made here, so nobody has handled an event that this process has not read. */
  markFirst(): void {
    const { timers } = this.#options.intake.scheduler;
    for (const partition of this.partitions) this.#watchedFrom.set(partition, timers.nextOf(partition));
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
      await this.#until(() => this.#open.size < OPEN_MAX + intake.scheduler.counts.parked && !isPausedOrErasing());
      if (isTurnOver(seams.clock)) await takeTurn();
      await intake.store.mirror.whenReady(() => this.#visitPage());
      onChange();
      await seams.clock.wait(0, this.signal);
    }
    tasks.startOver();
    this.#warnOfParked();
    await this.#until(() => this.#open.size === 0);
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
    if (this.awaits(key)) this.#watchedFrom.clear();
  }

  #visitEarly(key: string): void {
    if (!this.awaits(key)) return;
    this.#visit(key);
    this.#early.add(ownString(key));
    this.#options.bars.changed.add(key);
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
      if (stage !== 'begun' || !this.decision.running.includes(latestTask(intake, key, name)?.id ?? '')) return stage;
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

  #visitPage(): void {
    const { intake, tasks, isPausedOrErasing } = this.#options;
    if (this.signal.aborted || isPausedOrErasing()) return;
    // A parked key's start may be unhandled, so no label leads to it.
    const first = this.#after === null ? [...tasks.attempts.running, ...intake.scheduler.parked.keys()] : [];
    for (const { key } of first) if (key !== null) this.#visitEarly(key);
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
