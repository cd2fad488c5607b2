/**
 * Brings batches, ticks, erases and looks to the thread that has their partition. There, a `LocalSite` runs them.
 *
 * A reply has all that its commit needs. So what a thread has finished still counts when it ends, and what it has not runs again.
 */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { KeySelection } from '../../../core/events/envelope/key-selection.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import type { NamePage, TableEdit, TableEntries } from '../../../core/events/operators/table-edit.ts';
import { suspectOf } from '../../../core/events/operators/thread-suspects.ts';
import { countIn, firstIn, partOf } from '../../../core/events/records/event-range.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';
import type { Prepared } from '../../../core/hooks/step-calls.ts';
import { InvariantViolation } from '../../../core/kit/assert.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { type BatchOutput, emptyOutput, sizeOf } from '../operators/batch-output.ts';
import type { Batch, BatchInput, BatchResult } from '../operators/batch-run.ts';
import type { SiteParts } from '../operators/runner-parts.ts';
import { LocalSite, type StepSite, type TablePlace, type Tick, type TickResult } from '../operators/step-site.ts';
import type { AppFacts, BatchDone, Report, Work, WorkDone } from './protocol.ts';
import type { RemotePrepared } from './remote-calls.ts';
import { RemoteState } from './remote-tables.ts';
import { errorOf, sendInput } from './sent-events.ts';
import { addOutput } from './sent-output.ts';
import type { Session } from './session.ts';
import type { Sessions } from './sessions.ts';

/** A look does not wait for a step that blocks its thread. */
const LOOK_MS = 2500;

interface SiteOptions {
  readonly sessions: Sessions;
  readonly facts: () => AppFacts;
  /** A thread has sent remarks. */
  readonly onRemarks: () => void;
}

export class ThreadSite implements StepSite {
  readonly isParallel = true;
  readonly #parts: SiteParts;
  readonly #options: SiteOptions;
  readonly #sessions: Sessions;
  /** For the tables that a growth has brought to this thread. */
  readonly #local: LocalSite;
  readonly #erasing = new WeakMap<Session, WeakRef<KeySelection>>();

  constructor(parts: SiteParts, options: SiteOptions) {
    this.#parts = parts;
    this.#options = options;
    this.#sessions = options.sessions;
    this.#local = new LocalSite(parts);
  }

  get outage(): string | null {
    return this.#sessions.live.find(({ news }) => news?.outage != null)?.news?.outage ?? null;
  }

  get load(): NonNullable<StepSite['load']> {
    const { live, restarts, problem } = this.#sessions;
    return {
      slots: Math.max(1, live.length),
      running: live.filter(({ batches }) => batches > 0).length,
      restarts,
      threadProblem: problem,
    };
  }

  get threads(): Sessions['status'] {
    return this.#sessions.status;
  }

  ready(): Promise<void> {
    return this.#sessions.ready();
  }

  close(): Promise<void> {
    return this.#sessions.close();
  }

  /** Only the thread knows, and `tick` asks it. */
  holdsTick(): boolean {
    return false;
  }

  /** The batch has one partition. */
  async batch({ inputs: all, states, msMax, isVoid }: Batch): Promise<BatchResult | null> {
    const first = all[0] as BatchInput;
    const state = states.get(first.events.partition);
    if (!(state instanceof RemoteState) || !this.#hasPrepared(state, all)) return null;
    const { session } = state;
    const suspects = this.#sessions.suspectsIn(state.partition);
    const taken = suspects.runsAlone ? [{ ...first, events: partOf(first.events, 0, 1) }] : all;
    const output = emptyOutput(this.#parts.refused?.begin('batch'));
    session.batches += 1;
    const done = await this.#run(
      state,
      output,
      (work) => session.link.ask('batch', work, { inputs: taken.map(sentInputOf), msMax }),
      isVoid,
    );
    session.batches -= 1;
    if (session.endedIn === state.partition) suspects.onBatchLost(countIn(taken.map(({ events }) => events)));
    if (done === null) return null;
    const result = resultOf(taken, done, output);
    suspects.onBatchDone(result.failed.map(({ delivery }) => suspectOf(delivery)));
    return result;
  }

  async tick(state: PartitionState, tick: Tick, output: BatchOutput): Promise<TickResult> {
    const own = { ...tick, roomMax: tick.roomMax - sizeOf(output) };
    const done =
      state instanceof RemoteState
        ? await this.#run(state, output, (work) => state.session.link.ask('tick', work, own))
        : null;
    if (done === null) return { outcome: 'outage', hasMoreDue: false };
    const { outcome, hasMoreDue } = done;
    if (outcome === 'applied' && !hasMoreDue && tick.only === undefined)
      this.#sessions.suspectsIn(state.partition).onPassed();
    const hasThrown = typeof outcome === 'object' && 'failure' in outcome;
    return { outcome: hasThrown ? { error: errorOf(outcome.failure) } : outcome, hasMoreDue };
  }

  async erase(state: PartitionState, keys: KeySelection): Promise<boolean> {
    if (!(state instanceof RemoteState)) return await this.#local.erase(state, keys);
    const { session } = state;
    const hasFound = await this.#run(state, emptyOutput(), (work) => {
      const isKnown = this.#erasing.get(session)?.deref() === keys;
      this.#erasing.set(session, new WeakRef(keys));
      return session.link.ask(
        'erase',
        work,
        isKnown ? null : { keys: [...keys.listed], ...(keys.prefix !== null && { prefix: keys.prefix }) },
      );
    });
    if (hasFound !== true && state.failure !== null) throw state.failure;
    return hasFound === true;
  }

  async edit(state: PartitionState, edit: TableEdit): Promise<string | null> {
    if (!(state instanceof RemoteState)) return await this.#local.edit(state, edit);
    const done = await this.#run(state, emptyOutput(), (work) => state.session.link.ask('edit', work, edit));
    if (done === null) throw state.failure ?? new Error(`partition ${state.partition} is being loaded again`);
    return done.next;
  }

  async entries(state: PartitionState, page: NamePage): Promise<TableEntries> {
    if (!(state instanceof RemoteState)) return await this.#local.entries(state, page);
    return await state.session.link.ask('entries', state.id, page);
  }

  async inspect(place: TablePlace, key: string, max: number): Promise<readonly InspectedItem[]> {
    const { state } = place;
    if (!(state instanceof RemoteState)) return await this.#local.inspect(place, key, max);
    const late = AbortSignal.timeout(LOOK_MS);
    return await raceAbort(state.session.link.ask('inspect', state.id, place.at, key, max), late).catch(
      (error: unknown) => {
        throw late.aborted ? new Error(`thread ${state.session.number} is busy`) : error;
      },
    );
  }

  async countDue(place: TablePlace, toMs: number, max: number): Promise<number> {
    const { state } = place;
    if (!(state instanceof RemoteState)) return await this.#local.countDue(place, toMs, max);
    // As on this thread, a partition that is being loaded again is not counted.
    if (!this.#parts.states.has(state)) return 0;
    return (await state.session.unlessLost(state.session.link.ask('countDue', state.id, place.at, toMs, max))) ?? 0;
  }

  /** Whether the results of their calls are on the thread of the table. If not, the calls begin again. */
  #hasPrepared({ session, partition }: RemoteState, inputs: readonly BatchInput[]): boolean {
    const { calls } = this.#parts;
    const isHere = (one: Prepared): boolean => (one as RemotePrepared).session === session;
    if (calls === null || inputs.every(({ prepared }) => prepared?.every(isHere))) return true;
    calls.onLost([partition]);
    return false;
  }

  /** Adds to the output. Null if the work does not count. Nothing of it is left in the table then. */
  async #run<Result>(
    state: RemoteState,
    output: BatchOutput,
    send: (work: Work) => Promise<WorkDone<Result>>,
    isVoid = () => false,
  ): Promise<Result | null> {
    const { session, partition } = state;
    // Another partition's batch may drop this state meanwhile, and its successor would miss these changes.
    const isGone = (): boolean => !this.#parts.states.has(state);
    if (isGone()) return null;
    const work = this.#workOn(state, output);
    const done = await session.unlessLost((async () => await send(work))());
    if (done === null) return null;
    this.#onNews(state, done);
    if (isGone() || isVoid()) {
      session.link.tell('settle', state.id, 'undo');
      return null;
    }
    state.onWork(done, work.pageFrom);
    for (const report of done.reports) this.#onReport(state, report);
    if (done.output.hasState) output.states.set(partition, state);
    addOutput(output, done.output, partition);
    return done.result;
  }

  #workOn({ id, tables, partition, wantedPage }: RemoteState, { results }: BatchOutput): Work {
    const { states, clocks, replayClock, hasTimeline } = this.#parts;
    return {
      facts: this.#options.facts(),
      table: id,
      limits: tables.map(({ limits }) => ({ ...limits })),
      heldBecause: states.heldBecause,
      hasTimeline: hasTimeline(),
      isCareful: results?.isCareful === true,
      seen: clocks?.seen ?? [],
      mayGiveWay: clocks?.mayGiveWay(partition) === true,
      replay: replayClock?.facts ?? null,
      pageFrom: wantedPage,
      verdicts: this.#sessions.suspectsIn(partition).verdicts,
    };
  }

  #onNews(state: RemoteState, done: WorkDone<unknown>): void {
    const { remarks, largeState, outage, tookMs } = done;
    state.onNews(done);
    state.session.news = { remarks, largeState, outage };
    this.#sessions.addBusy(state.session, tookMs);
    if (remarks.length > 0) this.#options.onRemarks();
  }

  #onReport(state: RemoteState, report: Report): void {
    const { clocks, states, haltIfBug } = this.#parts;
    if (report.type === 'applied') clocks?.onApplied(state, report.by, report.hasMoreDue);
    else if (report.type === 'retry') clocks?.tickAfter(state, report.afterMs);
    else if (report.type === 'gave way') clocks?.giveWay(state);
    else if (report.type === 'held') states.hold(report.problem);
    else haltIfBug(Object.assign(new InvariantViolation(report.message, {}), { stack: report.stack }));
  }
}

function sentInputOf({ events, mayGiveUp, prepared }: BatchInput) {
  return { events: sendInput(events), mayGiveUp, prepared: prepared?.map((one) => (one as RemotePrepared).id) };
}

/** Only an event that has failed is decoded here, for its dead letter. */
function resultOf(
  inputs: readonly BatchInput[],
  { done, failed, discarded }: BatchDone,
  output: BatchOutput,
): BatchResult {
  const eventsOf = (input: number): Delivery => (inputs[input] as BatchInput).events;
  for (const [input, count] of done.entries()) if (count > 0) output.events.push(partOf(eventsOf(input), 0, count));
  const named = failed.map((one) => ({ ...one, delivery: firstIn(partOf(eventsOf(one.input), one.at, one.at + 1)) }));
  return { done, failed: named, discarded, output };
}
