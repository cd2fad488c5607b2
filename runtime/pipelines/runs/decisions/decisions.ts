/**
 * The open decisions of a pipeline: the cancels and retries of selections (E470).
 *
 *     the call ──▶ its note is stored ──▶ each process sweeps its partitions ──▶ the last one removes the note
 *
 * Until a sweep has reached a key, a cancel bars the key's tasks, and reads preview the command. Both follow from the note, so they
 * hold after a crash too. The runs handle their commands as usual, which tells their callers, parents and children.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { DecisionRequest } from '../../../../core/events/entries/run-kind.ts';
import {
  barsTasksOf,
  DECISION_NOTES,
  type Decision,
  decisionIdIn,
  decisionNoteName,
  isAfter,
  progressNote,
  progressNoteName,
} from '../../../../core/events/scheduling/decision.ts';
import { NEVER, type StoreRecord } from '../../../../core/events/state/record-format.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { pauseAfter } from '../../../kit/retry.ts';
import { type Commit, type CommitPart, type Commits, writerFor } from '../../event-path/commit/commit.ts';
import type { Draft } from '../../event-path/commit/draft.ts';
import { redrivesPath } from '../../event-path/dead-letters/resend.ts';
import type { TopicEnds } from '../../keys/cancels.ts';
import { Sweep, type SweepOptions } from './sweep.ts';

const OPEN_MAX = 10_000;

export interface DecisionsOptions extends SweepOptions {
  readonly commits: Pick<Commits, 'add'>;
  readonly ends: () => Promise<TopicEnds>;
  /** Aborted when the sink closes. */
  readonly signal: AbortSignal;
}

export class Decisions implements CommitPart {
  readonly #options: DecisionsOptions;
  /** By id, the oldest first. */
  readonly #sweeps = new Map<string, Sweep>();
  /** They are being stored, and bar tasks already. */
  readonly #unstored = new Set<DecisionRequest>();
  /** By id: `intake.loads` when this process began to commit the decision. */
  readonly #madeAt = new Map<string, number>();
  /** The partitions for which the sweeps were started. */
  #assignment = '';

  constructor(options: DecisionsOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => {
      for (const sweep of this.#sweeps.values()) sweep.stop();
      if (this.isOpen) options.intake.scheduler.onOffering = null;
    });
  }

  get isOpen(): boolean {
    return this.#sweeps.size + this.#unstored.size > 0;
  }

  /** Why tasks wait, for `status`. */
  get holdUp(): string | null {
    const sweep = [...this.#sweeps.values()].find((one) => one.barsTasks);
    if (sweep === undefined) return null;
    return `the cancel of a selection ${sweep.isCaughtUp ? 'has not reached them yet' : 'waits for earlier events'}`;
  }

  /** Resolves once the decision is stored. It stores an id only once. */
  async decide(request: DecisionRequest): Promise<void> {
    const { tasks } = this.#options;
    if (this.#sweeps.size + this.#unstored.size >= OPEN_MAX)
      throw new RangeError(`${OPEN_MAX} cancels and retries of selections are unfinished: wait for them first`);
    this.#unstored.add(request);
    this.#connect();
    // Tasks that have a slot may not have begun yet.
    tasks.eager.storeAll();
    tasks.attempts.recall((key) => barsTasksOf(request, key));
    try {
      await this.#store(request);
      await this.follow();
    } finally {
      this.#unstored.delete(request);
      this.#madeAt.delete(request.id);
      this.#connect();
      if (!this.#sweeps.has(request.id)) tasks.startOver();
    }
  }

  async #store(request: DecisionRequest): Promise<void> {
    const { intake, tasks, seams } = this.#options;
    const { store, topic } = intake;
    const { propagator } = topic;
    const name = decisionNoteName(request);
    const { topicId, ends: readable } = await this.#options.ends();
    // An open transaction hides the starts that were stored after it.
    const ends = propagator.hasWrittenEnds ? Object.fromEntries(await propagator.writtenEnds()) : readable;
    const earlier = await store.query(() => store.noteOf(name) ?? store.noteOf(progressNoteName(request.id, 'over')));
    if (earlier !== null) return;
    const running = tasks.attempts.running.filter(({ key }) => barsTasksOf(request, key)).map(({ id }) => id);
    const decision: Decision = {
      ...request,
      atMs: Math.floor(seams.clock.now()),
      topic: topic.name,
      topicId,
      ends,
      running,
    };
    this.#madeAt.set(request.id, intake.loads);
    if (store.kind === 'durable') await store.topic.own.create();
    await this.#commit([{ type: 'note', partition: 0, name, text: JSON.stringify(decision), expiresMs: NEVER }]);
  }

  /** Resolves once all processes have finished a stored decision. @throws Error if the sink closes first */
  async untilOver(id: string): Promise<void> {
    const { intake, signal, nextChange } = this.#options;
    await intake.loaded();
    await this.follow();
    while (!signal.aborted && this.#sweeps.has(id)) await nextChange();
    signal.throwIfAborted();
  }

  /** How many committed runs an open decision selects. */
  async countSelected(id: string): Promise<number | undefined> {
    return await this.#sweeps.get(id)?.count();
  }

  /** Call it when decisions or partitions may have come or gone. */
  follow(): Promise<void> {
    return this.#options.intake.store.mirror.whenReady(() => this.#renewSweeps());
  }

  #renewSweeps(): void {
    const { intake, tasks, signal } = this.#options;
    if (signal.aborted) return;
    const notes = new Map(intake.store.notes(DECISION_NOTES).map(({ name, text }) => [name, text]));
    const assignment = `${intake.loads}/${intake.partitions}`;
    for (const [id, sweep] of this.#sweeps) {
      if (assignment === this.#assignment && notes.delete(decisionNoteName(sweep.decision))) continue;
      sweep.stop();
      this.#sweeps.delete(id);
      queueMicrotask(() => tasks.startOver());
    }
    this.#assignment = assignment;
    const added = Array.from(notes.values(), (text): Decision => JSON.parse(text));
    for (const decision of added.sort((a, b) => a.atMs - b.atMs)) {
      const partitions = intake.partitions.filter((one) => !this.#isDone(decision, one));
      const sweep = new Sweep(decision, partitions, this.#options);
      if (this.#madeAt.get(decision.id) === intake.loads) sweep.markFirst();
      this.#sweeps.set(decision.id, sweep);
      queueMicrotask(() => void this.#run(sweep));
    }
    this.#connect();
  }

  /** Without an open decision, events and tasks don't pass this class. */
  #connect(): void {
    const { intake, bars, signal } = this.#options;
    if (signal.aborted) return;
    bars.awaitsDecision = this.isOpen ? (key) => this.#bars(key) : null;
    intake.scheduler.onOffering = this.#sweeps.size === 0 ? null : (delivery) => this.#onOffering(delivery);
  }

  #bars(key: string): boolean {
    for (const request of this.#unstored) if (barsTasksOf(request, key)) return true;
    for (const sweep of this.#sweeps.values()) if (sweep.barsTasks && sweep.awaits(key)) return true;
    return false;
  }

  #onOffering(delivery: Delivery): void {
    for (const sweep of this.#sweeps.values()) if (isAfter(sweep.decision, delivery)) this.#visit(sweep, delivery);
  }

  /** A timer or a task's outcome is about to change its run, so select the run as it was. */
  onAdded({ type, events }: Commit): void {
    const event = events[0];
    if (this.#sweeps.size === 0 || type !== 'handled' || !(event?.kind.timerOf || event?.kind.taskOf)) return;
    for (const sweep of this.#sweeps.values()) if (sweep.isCaughtUp) this.#visit(sweep, event.delivery);
  }

  #visit(sweep: Sweep, { key }: Delivery): void {
    if (key !== null) sweep.onChanging(key);
  }

  onFinished({ key, replyId }: Delivery): void {
    if (key !== null) this.#sweeps.get(decisionIdIn(replyId) ?? '')?.onFinished(key);
  }

  /** The key's unhandled events, with the commands that it has yet to get. Call it inside a step of the store. */
  withCommands(key: string, unhandled: readonly Delivery[]): readonly Delivery[] {
    let events = unhandled;
    for (const sweep of this.#sweeps.values()) {
      const { decision } = sweep;
      const isAwaited = sweep.partitionOf(key) === null ? key.startsWith(decision.prefix) : sweep.awaits(key);
      if (!isAwaited || this.#isDone(decision, sweep.homeOf(key))) continue;
      const earlier = events.filter((one) => !isAfter(decision, one));
      const command = sweep.commandFor(key, earlier);
      if (command !== null) events = [...earlier, command, ...events.filter((one) => isAfter(decision, one))];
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

  /** Never rejects. */
  async #run(sweep: Sweep): Promise<void> {
    const { intake, seams } = this.#options;
    const { signal, decision } = sweep;
    for (let failures = 1; !signal.aborted; failures += 1) {
      try {
        await sweep.run();
        return await this.#finish(sweep);
      } catch (error) {
        intake.dropReassigned();
        if (intake.haltIfBug(error) || signal.aborted) return;
        const why = messageOf(error);
        if (failures === 1) seams.log.warn(`the ${decision.command} of a selection waits, and is tried again: ${why}`);
        await pauseAfter(failures, seams, signal).catch(() => {}); // stopped
      }
    }
  }

  async #finish({ decision, partitions, signal }: Sweep): Promise<void> {
    const { intake, seams } = this.#options;
    const { store, topic } = intake;
    const nowMs = seams.clock.now();
    intake.dropReassigned();
    signal.throwIfAborted();
    if (!intake.hasAllPartitions || partitions.length < intake.partitions.length) {
      const done = partitions.map((one) => progressNote(this.#doneName(decision, one), one, nowMs));
      if (done.length > 0) await this.#commit(done);
      const count = topic.propagator.partitionCount();
      if (count === null) throw new Error(`topic ${topic.name} cannot be reached`);
      const all = Array.from({ length: count }, (_, partition) => partition);
      if (!(await store.query(() => all.every((one) => this.#isDone(decision, one))))) return;
    }
    await this.#commit([
      progressNote(progressNoteName(decision.id, 'over'), 0, nowMs),
      { type: 'note', partition: 0, name: decisionNoteName(decision), text: null, expiresMs: 0 },
    ]);
    await this.follow();
  }

  #isDone(decision: Decision, partition: number): boolean {
    return this.#options.intake.store.noteOf(this.#doneName(decision, partition)) !== null;
  }

  /** When a topic grows, keys move. All partitions are then swept again. */
  #doneName({ id }: Decision, partition: number): string {
    return progressNoteName(id, `done/${partition}/${this.#options.intake.topic.propagator.partitionCount()}`);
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
