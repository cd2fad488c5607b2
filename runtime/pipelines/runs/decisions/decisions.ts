/**
 * The open decisions of a pipeline: the cancels and retries of selections (E470).
 *
 *     the call ──▶ its note is stored ──▶ each process sweeps its partitions ──▶ the last one removes the note
 *
 * Until a sweep has reached a key, a cancel bars the key's tasks, and reads preview the command. Both follow from the note, so they
 * hold after a crash too. The runs handle their commands as usual, which tells their callers, parents and children.
 *
 * Only a workflow's `run` knows what a cancel does, so that call waits for its sweep, as a retry does. A cancel of jobs does not:
 * unswept-jobs.ts has its count, and corrects the lists and the counts.
 */

import { isDeepStrictEqual } from 'node:util';
import type { Delivery } from '../../../../core/events/contracts.ts';
import type { DecisionRequest } from '../../../../core/events/entries/run-kind.ts';
import {
  barsTasksOf,
  DECISION_NOTES,
  type Decision,
  decisionIdIn,
  decisionNoteName,
  inOrder,
  isAfter,
  progressNote,
  progressNoteName,
  progressNotesOf,
  withCommand,
} from '../../../../core/events/scheduling/decision.ts';
import type { PlaceCounts } from '../../../../core/events/state/cancelled-runs.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import { NEVER, type StoreRecord } from '../../../../core/events/state/record-format.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { pauseAfter } from '../../../kit/retry.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import { type Commit, type CommitPart, type Commits, writerFor } from '../../event-path/commit/commit.ts';
import type { Draft } from '../../event-path/commit/draft.ts';
import { redrivesPath } from '../../event-path/dead-letters/resend.ts';
import type { TopicEnds } from '../../keys/cancels.ts';
import { Sweep, type SweepOptions } from './sweep.ts';
import { type DecidedCancel, UnsweptJobs } from './unswept-jobs.ts';

const OPEN_MAX = 10_000;

export interface DecisionsOptions extends SweepOptions {
  readonly commits: Pick<Commits, 'add'>;
  readonly ends: () => Promise<TopicEnds>;
  /** Aborted when the sink closes. */
  readonly signal: AbortSignal;
}

/** A decision that this process is storing. */
interface Storing {
  /** `intake.loads` when it began to commit. */
  loads: number | null;
  /** See `Sweep.markFirst`. */
  readonly doubtful: Set<string>;
  /** Whether events were stored after its mark. Any key may then have a later run. */
  hasLaterEvents: boolean;
}

/** What this process's counters have, although it is no work any more. */
export interface CancelledWork extends PlaceCounts {
  readonly commands: number;
  readonly runningCommands: number;
}

export class Decisions implements CommitPart {
  readonly unswept: UnsweptJobs;
  readonly #options: DecisionsOptions;
  /** By id, the oldest first. */
  readonly #sweeps = new Map<string, Sweep>();
  /** They are being stored, and bar tasks already. */
  readonly #unstored = new Map<DecisionRequest, Storing>();
  /** By id: how many notes of other processes a cancel of jobs has seen. */
  readonly #seenNotes = new Map<string, number>();
  /** The partitions for which the sweeps were started. */
  #assignment = '';

  constructor(options: DecisionsOptions) {
    this.#options = options;
    this.unswept = new UnsweptJobs({ ...options, cancelOf: (key) => this.#cancelOf(key) });
    options.signal.addEventListener('abort', () => {
      for (const sweep of this.#sweeps.values()) sweep.stop();
      if (this.isOpen) options.intake.scheduler.onOffering = null;
    });
  }

  get isOpen(): boolean {
    return this.#sweeps.size + this.#unstored.size > 0;
  }

  get isClosed(): boolean {
    return this.#options.signal.aborted;
  }

  get needsStarts(): boolean {
    return this.#unstored.size > 0 || this.#sweeps.values().some(({ isCaughtUp }) => !isCaughtUp);
  }

  get cancelledCount(): number {
    return this.unswept.counts('own').ready;
  }

  /** Why tasks wait, for `status`. */
  get holdUp(): string | null {
    const sweep = this.#sweeps.values().find((one) => one.barsTasks);
    if (sweep === undefined) return null;
    return `the cancel of a selection ${sweep.isCaughtUp ? 'has not reached them yet' : 'waits for earlier events'}`;
  }

  /** Resolves once the decision is stored. It stores an id only once. */
  async decide(request: DecisionRequest): Promise<void> {
    const { tasks } = this.#options;
    if (this.#sweeps.size + this.#unstored.size >= OPEN_MAX)
      throw new RangeError(`${OPEN_MAX} cancels and retries of selections are unfinished: wait for them first`);
    const storing: Storing = { loads: null, doubtful: new Set(), hasLaterEvents: false };
    this.#unstored.set(request, storing);
    this.#connect();
    // Tasks that have a slot may not have begun yet.
    tasks.eager.storeAll();
    tasks.attempts.recall((key) => barsTasksOf(request, key));
    try {
      await this.#store(request, storing);
      await this.follow();
    } finally {
      this.#unstored.delete(request);
      this.#connect();
      if (!this.#sweeps.has(request.id)) tasks.startOver();
    }
  }

  async #store(request: DecisionRequest, storing: Storing): Promise<void> {
    const { intake, tasks, seams } = this.#options;
    const { store, topic } = intake;
    const { mark, ...selection } = request;
    const name = decisionNoteName(request);
    const { topicId, ends: present } = await this.#ends();
    const ends = mark === undefined ? present : endsUpTo(mark, present);
    storing.hasLaterEvents = !isDeepStrictEqual(ends, present);
    const earlier = await store.query(() => store.noteOf(name) ?? store.noteOf(progressNoteName(request.id, 'over')));
    if (earlier !== null) return;
    const running = tasks.attempts.running.filter(({ key }) => barsTasksOf(request, key));
    for (const { key } of running) storing.doubtful.add(key);
    const decision: Decision = {
      ...selection,
      atMs: Math.floor(seams.clock.now()),
      topic: topic.name,
      topicId,
      ends,
      running: running.map(({ id }) => id),
      order: Math.max(0, ...Array.from(this.#sweeps.values(), (sweep) => sweep.decision.order ?? 0)) + 1,
    };
    storing.loads = intake.loads;
    if (store.kind === 'durable') await store.topic.own.create();
    await this.#commit([{ type: 'note', partition: 0, name, text: JSON.stringify(decision), expiresMs: NEVER }]);
  }

  /** For `DecisionRequest.mark`. */
  async mark(): Promise<number[]> {
    const { ends } = await this.#ends();
    const count = Math.max(0, ...Object.keys(ends).map((partition) => Number(partition) + 1));
    return numbersBelow(count).map((partition) => ends[partition] ?? 0);
  }

  async #ends(): Promise<Pick<Decision, 'topicId' | 'ends'>> {
    const { propagator } = this.#options.intake.topic;
    const { topicId, ends } = await this.#options.ends();
    // An open transaction hides the starts that were stored after it.
    return { topicId, ends: propagator.hasWrittenEnds ? Object.fromEntries(await propagator.writtenEnds()) : ends };
  }

  /**
   * On how many runs a stored decision acts. It waits until that is certain in all processes, and until all reads agree.
   * @throws Error if the sink closes first
   */
  async count(id: string): Promise<number> {
    await this.#options.intake.loaded();
    for (await this.follow(); ;) {
      const sweep = this.#sweeps.get(id);
      const isCertain = (): boolean =>
        sweep === undefined || (this.#isInForce(sweep) && this.unswept.hasRoom && this.unswept.isSure(sweep));
      await this.#hurry(sweep, isCertain);
      const count = await this.#whenCaughtUp(() =>
        this.#sweeps.get(id) === sweep && isCertain() ? this.#countNow(id) : null,
      );
      if (count !== null) return count;
    }
  }

  /** How many committed runs an open cancel selects, for a pipeline that cannot sweep now. */
  async countSelected(id: string): Promise<number | undefined> {
    const isKnown = (): boolean => this.#sweeps.get(id)?.isHousekeeping === true && this.unswept.hasRoom;
    const count = await this.#whenCaughtUp(() => (isKnown() ? this.#countNow(id) : null));
    return count ?? (await this.#sweeps.get(id)?.count());
  }

  #countNow(id: string): number {
    const sweep = this.#sweeps.get(id);
    const acted = this.#options.intake.store.notes(progressNotesOf(id, 'count'));
    return acted.reduce((sum, { text }) => sum + Number(text), sweep === undefined ? 0 : this.unswept.countOf(sweep));
  }

  async #whenCaughtUp<Result>(read: () => Result): Promise<Result> {
    const { intake, seams, signal } = this.#options;
    const step = (records: KeyStore) => (this.catchUp(records) ? { result: read() } : null);
    for (; ; await takeTurn(seams.clock)) {
      const done = await intake.store.query(() => intake.store.mirror.read(step));
      signal.throwIfAborted();
      if (done !== null) return done.result;
    }
  }

  /** Lets a sweep work without rests, until it has ended or the condition holds. */
  async #hurry(sweep: Sweep | undefined, holds: () => boolean): Promise<void> {
    if (sweep === undefined) return;
    sweep.waiters += 1;
    while (!sweep.signal.aborted && !holds()) await this.#options.nextChange();
    sweep.waiters -= 1;
  }

  /**
   * For a call that works on the records themselves: waits for the sweeps. It gives up if the pipeline is paused, has parked keys, or
   * closes.
   * @param matches  Default: the cancels that may have resolved
   * @returns whether they have all ended
   */
  async untilSwept(matches = (sweep: Sweep): boolean => sweep.isHousekeeping): Promise<boolean> {
    const { intake, isPausedOrErasing, signal } = this.#options;
    await intake.store.query(() => this.#renewSweeps());
    const ids = [...this.#sweeps].flatMap(([id, sweep]) => (matches(sweep) ? id : []));
    const givesUp = (): boolean => signal.aborted || isPausedOrErasing() || intake.scheduler.counts.parked > 0;
    // A new assignment replaces a sweep with another of the same id.
    for (const id of ids) while (this.#sweeps.has(id) && !givesUp()) await this.#hurry(this.#sweeps.get(id), givesUp);
    return !ids.some((id) => this.#sweeps.has(id));
  }

  /** Somebody is about to read the key's record, so its cancel goes first. */
  reveal(key: string): Promise<void> | undefined {
    const { intake, isPausedOrErasing, onChange } = this.#options;
    if (!this.unswept.isOn || isPausedOrErasing()) return undefined;
    const sweep = intake.store.mirror.attempt(() => this.#cancelOf(key))?.sweep;
    if (!sweep?.isInForce) return undefined;
    sweep.onChanging(key);
    onChange();
    return this.#hurry(sweep, () => !sweep.hasOpenCommand(key) || isPausedOrErasing());
  }

  /** Does a bounded amount of work, inside a step of the store. @returns whether `unswept` is now right */
  catchUp(records: KeyStore): boolean {
    // The notice of another process may be on its way. After a start, the sink may not have followed its load yet.
    if (this.#options.intake.store.isShared || this.#assignment !== this.#currentAssignment) this.#renewSweeps();
    return this.unswept.catchUp(records);
  }

  /** Null unless a cancel of jobs is open. Call it inside a step of the store. */
  cancelledWork(records: KeyStore): CancelledWork | null {
    if (!this.unswept.isOn) return null;
    this.unswept.catchUp(records);
    const events = [...this.#options.intake.scheduler.unfinished.all()];
    const commands = events.filter(({ delivery }) => this.#sweepOf(delivery)?.isHousekeeping);
    const runningCommands = commands.filter(({ status }) => status === 'running').length;
    return { ...this.unswept.counts('own'), commands: commands.length, runningCommands };
  }

  /** The events that a list applies to a committed job: those up to its cancel. Call it inside a step of the store. */
  cancelEventsOf(key: string): readonly Delivery[] {
    return (this.unswept.isOn && this.#cancelOf(key)?.events) || [];
  }

  #cancelOf(key: string): DecidedCancel | null {
    const events = this.withCommands(key, this.#options.bars.unhandled.queuedOf(key));
    for (const [at, event] of events.entries()) {
      const sweep = this.#sweepOf(event);
      // It spares a later run, also if a commit has applied the command and it has yet to leave the scheduler.
      if (sweep?.isHousekeeping && !sweep.hasLaterRun(key)) return { sweep, events: events.slice(0, at + 1) };
    }
    return null;
  }

  #sweepOf({ replyId }: Delivery): Sweep | undefined {
    return this.#sweeps.get(decisionIdIn(replyId) ?? '');
  }

  get #currentAssignment(): string {
    const { loads, partitions } = this.#options.intake;
    return `${loads}/${partitions}`;
  }

  /** Call it when decisions or partitions may have come or gone. */
  follow(): Promise<void> {
    return this.#options.intake.store.mirror.whenReady(() => this.#renewSweeps());
  }

  #renewSweeps(): void {
    const { intake, tasks, signal } = this.#options;
    if (signal.aborted) return;
    const notes = new Map(intake.store.notes(DECISION_NOTES).map(({ name, text }) => [name, text]));
    const assignment = this.#currentAssignment;
    for (const [id, sweep] of this.#sweeps) {
      if (assignment === this.#assignment && notes.delete(decisionNoteName(sweep.decision))) continue;
      sweep.stop();
      this.#sweeps.delete(id);
      this.#seenNotes.delete(id);
      queueMicrotask(() => tasks.startOver());
    }
    this.#assignment = assignment;
    for (const decision of inOrder(Array.from(notes.values(), (text): Decision => JSON.parse(text))))
      this.#add(decision);
    const cancels = [...this.#sweeps.values()].filter(({ isHousekeeping }) => isHousekeeping);
    this.unswept.follow(cancels);
    if (intake.store.isShared) for (const sweep of cancels) this.#followOthers(sweep);
    this.#connect();
  }

  #add(decision: Decision): void {
    const { intake, tasks } = this.#options;
    const partitions = intake.partitions.filter((one) => !this.#hasNote(decision, 'done', one));
    const sweep: Sweep = new Sweep(decision, partitions, this.#options, {
      visitEarlier: (key) => this.#visitBefore(sweep, key),
      onVisitedEarly: this.unswept.onChange,
      isCounting: () => this.unswept.isSurveying,
    });
    for (const [{ id }, { loads, doubtful, hasLaterEvents }] of this.#unstored)
      if (id === decision.id && loads === intake.loads) sweep.markFirst(hasLaterEvents ? null : doubtful);
    this.#sweeps.set(decision.id, sweep);
    if (sweep.barsTasks && decision.prefix === '') tasks.skipStored();
    queueMicrotask(() => {
      void this.#persist(sweep, () => sweep.run().then(() => this.#finish(sweep)));
      if (sweep.isHousekeeping && intake.store.isShared) void this.#persist(sweep, () => this.#confirm(sweep));
    });
  }

  /** A cancel may have resolved, so the next decision must find its job cancelled. */
  #visitBefore(sweep: Sweep, key: string): boolean {
    let hasVisited = false;
    for (const earlier of this.#sweeps.values()) {
      if (earlier === sweep) break;
      if (!earlier.awaits(key)) continue;
      earlier.onChanging(key);
      hasVisited ||= !earlier.awaits(key);
    }
    return hasVisited;
  }

  /** Only a key's owner sees that its job runs, so the other processes learn that from its note. */
  #followOthers(sweep: Sweep): void {
    const { intake, onChange } = this.#options;
    const { decision } = sweep;
    const notesOf = (what: 'bars' | 'done') => intake.store.notes(progressNotesOf(decision.id, what));
    const bars = notesOf('bars');
    const count = bars.length + notesOf('done').length;
    if (count === (this.#seenNotes.get(decision.id) ?? 0)) return;
    this.#seenNotes.set(decision.id, count);
    const running = new Set([...decision.running, ...bars.flatMap(({ text }): string[] => JSON.parse(text))]);
    sweep.decision = { ...decision, running: [...running] };
    if (!this.#hasAll(sweep)) this.unswept.startOver();
    queueMicrotask(onChange);
  }

  /** Without an open decision, events and tasks don't pass this class. */
  #connect(): void {
    const { intake, tasks, bars, signal } = this.#options;
    if (signal.aborted) return;
    tasks.decisions = this.isOpen ? this : null;
    bars.awaitsDecision = this.isOpen ? (key) => this.#bars(key) : null;
    intake.scheduler.onOffering = this.isOpen ? (delivery) => this.#onOffering(delivery) : null;
  }

  #bars(key: string): boolean {
    for (const request of this.#unstored.keys()) if (barsTasksOf(request, key)) return true;
    for (const sweep of this.#sweeps.values()) if (sweep.barsTasks && sweep.awaits(key)) return true;
    return false;
  }

  #onOffering(delivery: Delivery): void {
    const { key } = delivery;
    if (key === null) return;
    for (const { doubtful } of this.#unstored.values()) doubtful.add(key);
    for (const sweep of this.#sweeps.values()) if (isAfter(sweep.decision, delivery)) sweep.onChanging(key);
  }

  onAdded({ type, events }: Commit): void {
    const event = events[0];
    if (!this.isOpen || type !== 'handled' || !(event?.kind.timerOf || event?.kind.taskOf)) return;
    const { key } = event.delivery;
    if (key === null) return;
    for (const { doubtful } of this.#unstored.values()) doubtful.add(key);
    for (const sweep of this.#sweeps.values()) sweep.onTimerOrOutcome(key);
  }

  onFinished(delivery: Delivery): void {
    if (delivery.key === null || this.#sweeps.size === 0) return;
    this.#sweepOf(delivery)?.onFinished(delivery.key);
    this.unswept.onChange(delivery.key);
  }

  /** The key's unhandled events, with the commands that it has yet to get. Call it inside a step of the store. */
  withCommands(key: string, unhandled: readonly Delivery[]): readonly Delivery[] {
    let events = unhandled;
    for (const sweep of this.#sweeps.values()) {
      const { decision } = sweep;
      if (!key.startsWith(decision.prefix)) continue;
      const isAwaited = sweep.awaits(key) || sweep.partitionOf(key) === null;
      if (!isAwaited || this.#hasNote(decision, 'done', sweep.homeOf(key))) continue;
      events = withCommand(decision, events, (earlier) => sweep.commandFor(key, earlier));
    }
    return events;
  }

  countOf({ events }: Commit): number {
    return decisionIdIn(events[0]?.delivery.replyId) === undefined ? 0 : 1;
  }

  /** Counts a run that has acted. */
  addRecords({ events, result }: Commit, draft: Draft): void {
    const event = events[0];
    const id = decisionIdIn(event?.delivery.replyId);
    if (event === undefined || id === undefined || event.hasCredit) return;
    if (!result.replies?.some((reply) => reply.id === event.delivery.replyId && reply.json === 'true')) return;
    const name = progressNoteName(id, `count/${event.partition}`);
    const count = Number(draft.noteOf(name)?.text ?? 0) + 1;
    draft.add(progressNote(name, event.partition, draft.nowMs, String(count)));
  }

  /** Tries until the work succeeds, or the sweep stops. Never rejects. */
  async #persist(sweep: Sweep, work: () => Promise<void>): Promise<void> {
    const { intake, seams } = this.#options;
    const { signal, decision } = sweep;
    for (let failures = 1; !signal.aborted; failures += 1) {
      try {
        return await work();
      } catch (error) {
        intake.dropReassigned();
        if (intake.haltIfBug(error) || signal.aborted) return;
        const why = messageOf(error);
        if (failures === 1) seams.log.warn(`the ${decision.command} of a selection waits, and is tried again: ${why}`);
        await pauseAfter(failures, seams, signal).catch(() => {}); // stopped
      }
    }
  }

  /** Tells the other processes that no selected job begins here any more. */
  async #confirm(sweep: Sweep): Promise<void> {
    const { intake, seams, nextChange } = this.#options;
    const { decision, partitions, signal } = sweep;
    const missing = await intake.store.query(() => partitions.filter((one) => !this.#hasNote(decision, 'bars', one)));
    if (missing.length === 0) return;
    while (!signal.aborted && !sweep.isInForce) await nextChange();
    intake.dropReassigned();
    signal.throwIfAborted();
    const noteOf = (partition: number, at: number) => {
      const running = JSON.stringify(at === 0 ? sweep.foundRunning : []);
      return progressNote(this.#noteName(decision, 'bars', partition), partition, seams.clock.now(), running);
    };
    await this.#commit(missing.map(noteOf));
    await this.follow();
  }

  #isInForce(sweep: Sweep): boolean {
    if (!sweep.isHousekeeping) return false;
    if (this.#hasAll(sweep)) return sweep.isInForce;
    const { store, topic } = this.#options.intake;
    const count = topic.propagator.partitionCount();
    const hasNote = (one: number): boolean =>
      this.#hasNote(sweep.decision, 'bars', one) || this.#hasNote(sweep.decision, 'done', one);
    return count !== null && store.mirror.attempt(() => numbersBelow(count).every(hasNote)) === true;
  }

  /** Whether it covers all partitions of the topic. */
  #hasAll({ partitions }: Sweep): boolean {
    const { intake } = this.#options;
    return intake.hasAllPartitions && partitions.length >= intake.partitions.length;
  }

  async #finish(sweep: Sweep): Promise<void> {
    const { decision, partitions, signal } = sweep;
    const { intake, seams } = this.#options;
    const { store, topic } = intake;
    const nowMs = seams.clock.now();
    intake.dropReassigned();
    signal.throwIfAborted();
    if (!this.#hasAll(sweep)) {
      const done = partitions.map((one) => progressNote(this.#noteName(decision, 'done', one), one, nowMs));
      if (done.length > 0) await this.#commit(done);
      const count = topic.propagator.partitionCount();
      if (count === null) throw new Error(`topic ${topic.name} cannot be reached`);
      if (!(await store.query(() => numbersBelow(count).every((one) => this.#hasNote(decision, 'done', one))))) return;
    }
    await this.#commit([
      progressNote(progressNoteName(decision.id, 'over'), 0, nowMs),
      { type: 'note', partition: 0, name: decisionNoteName(decision), text: null, expiresMs: 0 },
    ]);
    await this.follow();
  }

  #hasNote(decision: Decision, what: 'bars' | 'done', partition: number): boolean {
    return this.#options.intake.store.noteOf(this.#noteName(decision, what, partition)) !== null;
  }

  /** When a topic grows, keys move. All partitions are then swept again. */
  #noteName({ id }: Decision, what: 'bars' | 'done', partition: number): string {
    return progressNoteName(id, `${what}/${partition}/${this.#options.intake.topic.propagator.partitionCount()}`);
  }

  async #commit(notes: readonly StoreRecord[]): Promise<void> {
    const { intake, commits, seams, signal, onChange } = this.#options;
    const writer = writerFor(notes);
    // The other processes watch this znode.
    const notice = { type: 'put', path: redrivesPath(intake.pipeline), data: String(seams.clock.now()) } as const;
    const result = intake.store.isShared ? { znodes: [notice] } : {};
    const settled = new Promise<boolean>((onSettled) => {
      commits.add({ type: 'records', what: 'a selection', events: [], result, writer, isRetried: false, onSettled });
    });
    onChange();
    if (!(await raceAbort(settled, signal))) throw new Error('the commit of the selection was refused: see the log');
  }
}

function endsUpTo(mark: readonly number[], ends: Decision['ends']): Decision['ends'] {
  return Object.fromEntries(Object.entries(ends).map(([one, end]) => [one, Math.min(end, mark[Number(one)] ?? 0)]));
}

function numbersBelow(length: number): number[] {
  return Array.from({ length }, (_, number) => number);
}
