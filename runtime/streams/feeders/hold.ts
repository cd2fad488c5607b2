/**
 * The hold of one pipeline: looks at the feeders of its topic, and gives the results to its clocks as marks.
 *
 * It looks only after new events, or while a result waits. So it costs nothing while no event flows, or while they come in order.
 */

import { GivenWay, type GivenWayFacts } from '../../../core/events/notices/given-way.ts';
import { completing } from '../../../core/events/notices/remarks.ts';
import { definedSteps } from '../../../core/events/plan/outline.ts';
import { GIVE_WAY_MS } from '../../../core/events/time/feeder-verdict.ts';
import type { HeldPartition } from '../../../core/events/time/held-partition.ts';
import { LookPace } from '../../../core/events/time/look-pace.ts';
import {
  type Holder,
  type ReaderFacts,
  type Route,
  Survey,
  type SurveyResult,
} from '../../../core/events/time/survey.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import { backoffMs } from '../../../core/kit/retry.ts';
import { LATE, raceAbort, timerOf, within } from '../../kit/race-abort.ts';
import type { HeldTime } from '../../pipelines/base/pipeline-status.ts';
import type { Feeding, HeldClocks, Hold } from '../operators/held-clocks.ts';
import { finishedIn } from './finished.ts';
import { HeldFeeders, type HeldFeedersOptions } from './held-feeders.ts';
import type { HostedPipeline } from './host.ts';
import { OverdueNotice } from './overdue-notice.ts';
import { Wakeups } from './wakeups.ts';

/** Nothing announces that the reader has passed the marker of a transaction. */
const POLLS = { delayMs: 2, maxDelayMs: 500 };
/** How long a look waits for a broker, and how long the next ones wait for the same response. */
const PATIENCE_MS = { first: 15_000, again: 500 };

type Facts = Awaited<ReturnType<HeldFeeders['look']>>;

/** What was noted when a clearance began. */
interface Opening {
  readonly newest: ReadonlyMap<HeldPartition, readonly number[]>;
  readonly silentUntilMs: number;
  readonly news: number;
}

/** Counts the reasons for a look. The other members are earlier values of `count`. */
interface News {
  count: number;
  /** When the last look began. */
  seen: number;
  /** When the last complete clearance began. */
  cleared: number;
  /** Up to here, looks have released all that they can. */
  answered: number;
  /** What `untilReleased` waits for. */
  awaited: number;
}

interface HoldOptions extends HeldFeedersOptions {
  readonly clocks: HeldClocks;
}

export class PipelineHold implements Hold {
  readonly #options: HoldOptions;
  readonly #clock: Clock;
  readonly #feeders: HeldFeeders;
  readonly #survey = new Survey();
  readonly #pace = new LookPace();
  readonly #givenWay: GivenWay;
  readonly #overdue: OverdueNotice;
  readonly #wakeups: Wakeups;
  /** For the callers of `untilReleased`. */
  readonly #steps: Wakeups;
  readonly #news: News = { count: 0, seen: 0, cleared: 0, answered: 0, awaited: 0 };
  #isRunning = false;
  /** Counts the callers of `untilReleased`. */
  #callers = 0;
  /** Null unless `idleMs` would close something. */
  #silentUntilMs: number | null = null;
  #opening: Opening | null = null;
  /** It changes with the horizon, and when the feeder that it waits for moves. */
  #awaitedProgress = '';
  /** What an earlier look has asked, without a response so far. */
  #asking: Promise<Facts> | null = null;
  /** Null unless the last look has failed. */
  #blind: { readonly sinceMs: number; hasGivenWay: boolean } | null = null;
  /** That of the last look that has found one. Between two clearances, a look finds none. */
  #lastCause: string | null = null;
  #last: (SurveyResult & { readonly ends: readonly number[] }) | null = null;

  constructor(options: HoldOptions) {
    this.#options = options;
    this.#clock = options.host.services.seams.clock;
    this.#feeders = new HeldFeeders(options);
    this.#wakeups = new Wakeups(this.#clock);
    this.#steps = new Wakeups(this.#clock);
    const follow = options.host.services.notices.until(options.signal);
    this.#givenWay = new GivenWay(
      { facts: () => this.#givenWayFacts, lookAgain: this.onNews, elapsedMs: () => this.#clock.elapsedMs() },
      completing(follow, (remark) => ({ ...remark, pipeline: options.config.name })),
    );
    const waiter = definedSteps(options.config) === null ? 'operator' : 'definition';
    this.#overdue = new OverdueNotice(waiter, options.config.name, follow, () => this.#overdueCause);
  }

  feeding(before: 'batch' | 'tick'): Promise<Feeding> {
    return this.#feeders.feeding(before);
  }

  readonly onNews = (): void => {
    this.#news.count += 1;
    if (this.#isAtEase) return;
    if (!this.#isRunning) void this.#run();
    this.#wakeups.wake();
  };

  onProgress(): void {
    if (!this.#isAtEase) this.#wakeups.wake();
  }

  get #isAtEase(): boolean {
    const isOpen = this.#opening !== null || this.#silentUntilMs !== null || this.#callers > 0;
    return !isOpen && !this.#last?.givenUp.length && this.#options.clocks.isAtEase;
  }

  onFull(partition: number): void {
    this.#givenWay.onFull(partition, this.#last?.waitsFor?.cause ?? 'earlier events may still come');
  }

  onTick(silentUntilMs: number | null): void {
    this.#silentUntilMs = silentUntilMs;
    if (this.#isWaiting) this.onNews();
    this.#noteWait();
    const now = { nowMs: this.#clock.now(), elapsedMs: this.#clock.elapsedMs() };
    for (const held of this.#partitions) held.watch(now);
    this.#overdue.update();
  }

  /** @param leavesOut  the windows that wait behind an event with `usesAttempt: false` */
  async untilReleased(leavesOut?: 'postponed'): Promise<void> {
    this.#callers += 1;
    try {
      await this.#untilReleased(leavesOut);
    } finally {
      this.#callers -= 1;
    }
  }

  async #untilReleased(leavesOut?: 'postponed'): Promise<void> {
    const { clocks } = this.#options;
    const loop = () =>
      (leavesOut && this.#pipeline?.stages.sink?.loop) ?? {
        isPostponed: false,
        postponedPartitions: [] as readonly number[],
      };
    if (clocks.hasLoneWaits || (clocks.canHold && (await this.feeding('tick')) !== 'none')) await this.#untilLoaded();
    // What one clock releases needs a clearance of its own for the next.
    for (let round = 0; round < clocks.count && clocks.partitions.size > 0; round += 1) {
      this.onNews();
      const { count } = this.#news;
      this.#news.awaited = count;
      await this.#until(() => this.#news.answered >= count);
      const ends = this.#last?.ends ?? [];
      const lags = ([partition, held]: readonly [number, HeldPartition]): boolean =>
        held.isOvertaken &&
        held.hasMarks &&
        held.passed < (ends[partition] ?? 0) &&
        !loop().postponedPartitions.includes(partition);
      await this.#until(() => loop().isPostponed || (![...clocks.partitions].some(lags) && !clocks.isReleasing));
    }
    for (let polls = 1; clocks.isFinishing && !this.#isStopped && !loop().isPostponed; polls += 1)
      await this.#wakeups.after(this.#wakeups.count, backoffMs(POLLS, polls), this.#options.signal).catch(() => {}); // closed
  }

  heldTimes(): readonly HeldTime[] {
    const holder = this.#holder;
    if (holder === null) return [];
    return [...this.#options.clocks.partitions].flatMap(([partition, held]) => {
      const isIdle = this.#silentUntilMs !== null && held.isIdle(this.#silentUntilMs, Infinity);
      const watermarkMs = held.watermarkOf(0);
      if (!held.isOvertaken && !isIdle) return [];
      return { partition, watermarkMs: watermarkMs === -Infinity ? null : watermarkMs, ...holder };
    });
  }

  /** Null if the last look has found none. */
  get #holder(): Holder | null {
    const { waitsFor = null, pendingIn = null } = this.#last ?? {};
    if (waitsFor !== null || pendingIn === null) return waitsFor;
    return { pipeline: pendingIn, cause: `pipeline ${pendingIn} has an earlier result to emit` };
  }

  get #overdueCause(): string | null {
    const isOverdue = this.#isWaiting && !this.#isStopped && this.#partitions.some((held) => held.isOverdue);
    return isOverdue ? this.#lastCause : null;
  }

  get #pipeline(): HostedPipeline | undefined {
    return this.#options.host.byName.get(this.#options.config.name);
  }

  get #partitions(): readonly HeldPartition[] {
    return [...this.#options.clocks.partitions.values()];
  }

  get #givenWayFacts(): GivenWayFacts {
    const last = this.#partitions.length === 0 ? null : this.#last;
    return { stuck: last?.givenUp ?? [], blindCause: (this.#blind?.hasGivenWay && last?.waitsFor?.cause) || null };
  }

  /** Whether the hold keeps a result back. */
  get #isWaiting(): boolean {
    return this.#silentUntilMs !== null || this.#partitions.some(({ isOvertaken }) => isOvertaken);
  }

  /** It may release nothing then, however long you wait. */
  get #isStopped(): boolean {
    const { stages, intake } = this.#pipeline ?? {};
    const isParked = (intake?.scheduler.parked.stoppedPartitions.length ?? 0) > 0;
    return stages?.sink?.sink.isPaused !== false || isParked || this.#options.signal.aborted;
  }

  /** After a start, a stored window may be due before any event or tick has needed the state. */
  async #untilLoaded(): Promise<void> {
    const { clocks, signal } = this.#options;
    const isLoaded = (): boolean => this.#pipeline?.intake?.partitions.every((one) => clocks.has(one)) !== false;
    for (let polls = 1; !isLoaded() && !this.#isStopped; polls += 1) {
      clocks.onDue();
      await this.#clock.wait(backoffMs(POLLS, polls), signal).catch(() => {}); // closed
    }
  }

  async #until(holds: () => boolean): Promise<void> {
    for (let polls = 1; !holds() && !this.#isStopped && this.#partitions.length > 0; polls += 1)
      await this.#steps.after(this.#steps.count, backoffMs(POLLS, polls), this.#options.signal).catch(() => {}); // closed
  }

  async #run(): Promise<void> {
    const { host, config, signal } = this.#options;
    const topic = host.services.topics.get(config.topic);
    this.#isRunning = true;
    // A reader that lags needs marks from all along its backlog.
    topic?.listeners.add(this.onNews);
    for (let polls = 1; !signal.aborted; polls += 1) {
      const { count } = this.#wakeups;
      const isLook = this.#untilLookMs() <= 0;
      await raceAbort(this.#step(isLook), signal).catch(() => {}); // closed
      this.#steps.wake();
      if (isLook) polls = 1;
      const isPassing = this.#isWaiting && !this.#isStopped && this.#partitions.some(({ hasMarks }) => hasMarks);
      const pollMs = isPassing && !this.#clock.isVirtual ? backoffMs(POLLS, polls) : Infinity;
      const sleepMs = Math.min(this.#untilLookMs(), pollMs);
      if (sleepMs > 0) await this.#wakeups.after(count, sleepMs, signal).catch(() => {}); // closed
    }
    topic?.listeners.delete(this.onNews);
  }

  #untilLookMs(): number {
    const { count, seen, cleared, answered, awaited } = this.#news;
    const isOpen = this.#opening !== null;
    const hasNews = count > (isOpen ? seen : cleared);
    if (this.#partitions.length === 0) return Infinity;
    const isUrgent = (this.#isWaiting && !this.#isStopped) || answered < awaited;
    // Events in order need no marks, so those are not worth asking other processes.
    if (!isUrgent && this.#options.feeders.askOthers !== null && this.#partitions[0]?.isInOrder) return Infinity;
    // In a test, nothing changes without an event or a tick.
    if (this.#clock.isVirtual) return hasNews ? 0 : Infinity;
    const isStuck = !this.#isStopped && this.#partitions.some((held) => held.isOvertaken && !held.hasMarks);
    const needs = { hasNews, isUrgent, isUnfinished: isOpen || isStuck };
    return this.#pace.nextMs(needs) - this.#clock.elapsedMs();
  }

  async #step(isLook: boolean): Promise<void> {
    const { clocks } = this.#options;
    // A test's clock ends this wait once all else is idle.
    if (isLook && this.#clock.isVirtual) await this.#clock.wait(0, this.#options.signal);
    if (isLook) await this.#look();
    // While batches come, their offsets tell.
    if (isLook || clocks.uncommitted === 0) await this.#passMarks();
    if (clocks.needsTick) clocks.onDue();
  }

  async #passMarks(): Promise<void> {
    const intake = this.#pipeline?.intake;
    if (!intake || intake.loadingSinceMs !== null) return;
    const stopped = intake.scheduler.parked.stoppedPartitions;
    const marked = [...this.#options.clocks.partitions].filter(
      ([one, held]) => (held.hasMarks || held.isDue) && !stopped.includes(one),
    );
    // A partition may move meanwhile.
    await Promise.allSettled(marked.map(async ([one, held]) => held.pass(await finishedIn(intake, one, this.#clock))));
  }

  async #look(): Promise<void> {
    const [startMs, { asked }] = [this.#clock.elapsedMs(), this.#feeders.probe];
    this.#news.seen = this.#news.count;
    const opening = this.#opening ?? this.#open();
    this.#opening = opening;
    let progress = '';
    try {
      const { routes, ends, startEnds } = await this.#facts();
      this.#blind = null;
      const [elapsedMs, isAtRest] = [this.#clock.elapsedMs(), this.#clock.isVirtual === true];
      const result = this.#survey.take({ routes, ends, startEnds, reader: this.#readerFacts(), elapsedMs, isAtRest });
      this.#noteProgress(routes, result);
      this.#mark(opening, { ...result, ends: ends.get(this.#options.config.topic) ?? [] });
      progress = routes.map((route) => route.progress).join();
    } catch (error) {
      this.#options.signal.throwIfAborted();
      const names = this.#feeders.names.join(', ') || 'in other pools';
      this.#onBlind(`it cannot look at the pipelines that feed it (${names}): ${String(error)}`, startMs);
    }
    this.#news.answered = Math.max(this.#news.answered, this.#opening === null ? opening.news : this.#news.seen);
    this.#pace.onLooked({
      startMs,
      endMs: this.#clock.elapsedMs(),
      hasAsked: this.#feeders.probe.asked > asked,
      progress,
    });
  }

  /** @throws Error if a broker takes too long. It may be another one than that of the pipeline's own topic */
  async #facts(): Promise<Facts> {
    const patienceMs = PATIENCE_MS[this.#asking === null ? 'first' : 'again'];
    const asking = this.#asking ?? this.#feeders.look(this.#survey);
    this.#asking = null;
    const facts = await within(patienceMs, asking, timerOf(this.#clock), this.#options.signal);
    if (facts !== LATE) return facts;
    this.#asking = asking;
    throw new Error('no response');
  }

  /** Its feeders count as stuck, so the hold gives way after the same time. */
  #onBlind(cause: string, startMs: number): void {
    const { config } = this.#options;
    if (this.#blind === null) this.#pipeline?.warn(`its time is held, because ${cause}`);
    this.#blind ??= { sinceMs: startMs, hasGivenWay: false };
    const waitsFor = { pipeline: config.name, cause };
    this.#last = { horizonMs: -Infinity, pendingMs: Infinity, pendingIn: null, givenUp: [], ends: [], waitsFor };
    this.#noteWait();
    const isOvertaken = this.#blind.hasGivenWay || this.#partitions.some((held) => held.isOvertaken);
    if (!isOvertaken || this.#clock.elapsedMs() - this.#blind.sinceMs < GIVE_WAY_MS) return;
    this.#blind.hasGivenWay = true;
    this.#givenWay.announce();
    const { newest, silentUntilMs } = this.#open();
    for (const [held, times] of newest)
      held.addMark(held.read, -Infinity, { newest: times, silentUntilMs, pendingMs: Infinity });
  }

  #open(): Opening {
    const newestIn = ({ outlooks }: HeldPartition) => outlooks.map((one) => one?.newestMs ?? -Infinity);
    const newest = new Map(this.#partitions.map((held) => [held, newestIn(held)]));
    return { newest, silentUntilMs: this.#silentUntilMs ?? -Infinity, news: this.#news.count };
  }

  #mark({ newest, silentUntilMs, news }: Opening, result: SurveyResult & { readonly ends: readonly number[] }): void {
    const { clocks } = this.#options;
    const { horizonMs, waitsFor, pendingMs, ends } = result;
    for (const [partition, held] of clocks.partitions) {
      const own = waitsFor === null ? newest.get(held) : undefined;
      held.addMark(
        ends[partition] ?? 0,
        horizonMs,
        own === undefined ? null : { newest: own, silentUntilMs, pendingMs },
      );
    }
    if (waitsFor === null) [this.#opening, this.#news.cleared] = [null, news];
    this.#last = result;
    this.#noteWait();
    this.#givenWay.announce();
  }

  #readerFacts(): ReaderFacts {
    const { clocks, config } = this.#options;
    // Idle time may have moved a watermark beyond the events that still come.
    const watermarks = this.#partitions.flatMap((held) => {
      const [first] = held.outlooks;
      return first == null ? [] : Math.min(held.watermarkOf(0), first.newestMs - first.outOfOrderMs);
    });
    return {
      topic: config.topic,
      keepsTime: clocks.keepsTime,
      watermarkMs: Math.max(...watermarks),
      isOvertaken: this.#partitions.some(({ isOvertaken }) => isOvertaken),
      read: new Map(Array.from(clocks.partitions, ([partition, { read }]) => [partition, read])),
    };
  }

  /** A long backlog is no finding while it shrinks. */
  #noteProgress(routes: readonly Route[], { horizonMs, waitsFor }: SurveyResult): void {
    const { feeders, config } = this.#options;
    const awaited = routes.filter(({ pipeline }) => pipeline === waitsFor?.pipeline);
    const progress = [horizonMs, ...awaited.map(({ finished }) => finished)].join();
    if (progress !== this.#awaitedProgress) feeders.waits.note(config.name, 'hold', null);
    this.#awaitedProgress = progress;
  }

  /** A wait for a feeder's stored results is no finding. */
  #noteWait(): void {
    this.#lastCause = this.#holder?.cause ?? this.#lastCause;
    const cause = this.#isWaiting ? (this.#last?.waitsFor?.cause ?? null) : null;
    this.#options.feeders.waits.note(this.#options.config.name, 'hold', cause);
  }
}
