/**
 * The steps of a branch once more, with tables of their own. They run like the stream's (`LocalSite`), but a batch counts as
 * committed at once, and of its outputs only the kept values stay. Their clocks run as they do live, but never pass the stream's.
 */

import { NewValues } from '../../../core/events/backfill/new-values.ts';
import { editHashOf } from '../../../core/events/backfill/read-record.ts';
import type { Delivery } from '../../../core/events/contracts.ts';
import { type CloudEvent, keyOf } from '../../../core/events/envelope/envelope.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { stateEvent } from '../../../core/events/operators/state-log.ts';
import type { StateTable } from '../../../core/events/operators/state-table.ts';
import { bytesOf } from '../../../core/events/operators/state-values.ts';
import { setLimits } from '../../../core/events/operators/time-limits.ts';
import { STEPS_OPERATOR } from '../../../core/events/plan/outline.ts';
import { countOf, partOf } from '../../../core/events/records/event-range.ts';
import { type Failure, failureOf } from '../../../core/events/results/failure.ts';
import { deliveryFor } from '../../../core/events/results/redrive.ts';
import { BEFORE_ROWS } from '../../../core/events/results/set-aside.ts';
import { stateTopicOf } from '../../../core/events/topics/names.ts';
import type { ShadowSteps, WantedShadow } from '../../../core/hooks/backfill-access.ts';
import type { Operator } from '../../../core/hooks/operator.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import { contextOf } from '../../pipelines/lifecycle/services.ts';
import type { MergedEvent } from '../feeders/taken-batch.ts';
import { CurrentCorrections } from '../inputs/corrections.ts';
import { rangeOf } from '../inputs/ordered-range.ts';
import { hasThrown } from '../operators/applier.ts';
import { ResultRules } from '../operators/bad-results.ts';
import { type BatchOutput, emptyOutput, encodeKept } from '../operators/batch-output.ts';
import type { BatchInput } from '../operators/batch-run.ts';
import { hostOf } from '../operators/links.ts';
import { ReplayClock } from '../operators/replay-clock.ts';
import type { StepParts } from '../operators/step-parts.ts';
import { LocalSite } from '../operators/step-site.ts';
import { WaitingResults } from '../operators/waiting-results.ts';
import { PartitionCopy } from '../tables/partition-copy.ts';
import { tableMemory } from '../tables/table-memory.ts';
import { Uncounted } from './counted-letters.ts';
import type { Cut, LiveStream } from './live.ts';
import type { Plan } from './plan.ts';
import { BackfillStores } from './scratch.ts';
import { ShadowCalls } from './shadow-calls.ts';

/** No transaction has to hold a batch, but its end is one piece of work, which the host and live events wait for. */
const CHANGES_MAX = 250;
/** No topic refuses a smaller entry. */
const LARGE_BYTES = 64 << 10;
/** The stream has said at its start what there is to say of these steps. */
const SILENT = { info() {}, warn() {} };

interface ShadowOptions {
  readonly skipFailed: boolean;
  /** Gets the id of each event or result that it skips. */
  readonly onSkipped?: (id: string) => void;
  readonly leavesOut?: WantedShadow['leavesOut'];
  readonly signal: AbortSignal;
}

export class Shadow {
  /** How many events and results it has skipped. */
  failed = 0;
  /** The first of those, with its cause. */
  firstFailure: string | null = null;
  readonly uncounted = new Uncounted();
  /** Gets the name of each entry that a batch has changed. */
  onChanged: ((partition: number, name: string) => void) | null = null;
  /** By partition. */
  readonly states = new Map<number, PartitionState>();
  readonly #live: LiveStream;
  readonly #options: ShadowOptions;
  readonly #parts: StepParts;
  readonly #site: LocalSite;
  readonly #steps: ShadowSteps<Operator>;
  readonly #edits: Plan['edits'];
  readonly #scratch: BackfillStores;
  /** By partition: the names of the entries that have been large. */
  readonly #large = new Map<number, Set<string>>();
  readonly #copies: PartitionCopy[] = [];
  readonly #watermarks = new Map<number, number>();
  #values: NewValues | null = null;
  #calls: ShadowCalls | null = null;

  constructor(live: LiveStream, { branch, cutoff, edits, corrections }: Plan, options: ShadowOptions) {
    const { config, services } = live;
    const round = services.rounds.of(config.storedName);
    const { erasedKeys } = new CurrentCorrections(corrections, config.storedName);
    const wanted = { branch, cutoff, leavesOut: options.leavesOut };
    this.#steps = live.recipe.shadowOf(wanted, {
      ...contextOf(config.storedName, config.topic, services),
      ...(round && { round }),
      erasedKeys,
      log: SILENT,
      followNotices: () => () => {},
    });
    this.#edits = edits;
    this.#scratch = new BackfillStores(live);
    this.#live = live;
    this.#options = options;
    this.#parts = partsOf(live, this.#steps, round);
    this.#site = new LocalSite(this.#parts);
  }

  /** Call `close` also if it fails. */
  async open(): Promise<void> {
    const { partitions } = this.#live;
    const { calls } = this.#parts.links[0]?.operator ?? {};
    this.#values = new NewValues((await this.#openState(0, 'values')).tables[0] as StateTable);
    for (const partition of partitions) {
      const state = await this.#openState(partition, 'steps');
      this.#steps.prepare(state.tables[0] as StateTable);
      state.commit();
      this.states.set(partition, state);
    }
    if (calls !== undefined) this.#calls = await ShadowCalls.open(this.#live, calls);
  }

  async #openState(partition: number, of: 'steps' | 'values'): Promise<PartitionState> {
    const store = await this.#scratch.open(this.#copies.length);
    const names = [STEPS_OPERATOR];
    const seams = { ...this.#live.services.seams, log: SILENT };
    const copy = new PartitionCopy(partition, store, {
      operators: names,
      stateful: names,
      guardsValues: false,
      hasParts: of === 'steps',
      seams,
    });
    this.#copies.push(copy);
    return copy.state;
  }

  get values(): NewValues {
    return this.#values as NewValues;
  }

  get warnings(): readonly string[] {
    return this.firstFailure === null ? [] : [`it has skipped what has failed, first ${this.firstFailure}`];
  }

  async apply(events: readonly MergedEvent[]): Promise<void> {
    const { signal } = this.#options;
    const isEdited = ({ stored }: MergedEvent) => this.#edits.size > 0 && this.#edits.has(editHashOf(stored.event.id));
    const all = this.#deliveriesOf(events.filter((one) => !isEdited(one)));
    for (const one of all)
      if (one.schemaFault !== undefined) this.#onFailed('event', one.event.id, { message: one.schemaFault });
    const deliveries = all.filter(({ schemaFault }) => schemaFault === undefined);
    const prepared = await this.#calls?.prepare(deliveries, signal);
    let inputs = deliveries.map(
      (one, at): BatchInput => ({ events: one, mayGiveUp: true, prepared: prepared?.slice(at, at + 1) }),
    );
    while (inputs.length > 0) {
      await this.#makeRoom();
      const result = await this.#site.batch({
        inputs,
        states: this.states,
        msMax: Infinity,
        isVoid: () => signal.aborted,
      });
      if (result === null) throw signal.reason;
      for (const { delivery, failure, isGivenUp } of result.failed)
        this.#onFailed('event', delivery.event.id, isGivenUp ? failure : { ...failure, isUnavailable: true });
      this.#commit(result.output);
      if (result.output.hasMoreDue) for (const state of this.states.values()) await this.#finishDue(state);
      inputs = inputs.flatMap((input, at) => {
        const [done, count] = [result.done[at] as number, countOf(input.events)];
        return done === count ? [] : { ...input, events: partOf(input.events, done, count) };
      });
    }
  }

  /** Records that follow each other in one partition of the steps stay bytes. */
  #deliveriesOf(events: readonly MergedEvent[]): readonly Delivery[] {
    const { recipe, config } = this.#live;
    const deliveries: Delivery[] = [];
    for (const run of recipe.isMerged ? [events] : runsByPartition(events))
      for (let at = 0; at < run.length;) {
        const first = run[at] as MergedEvent;
        const place = { partition: recipe.isMerged ? 0 : first.partition, topicId: undefined, assignment: undefined };
        const range = this.#calls === null ? rangeOf(run, at, first.stored.offset, place) : null;
        const delivery = range ?? deliveryFor(config.storedName, this.#deliveryOf(first));
        if (delivery !== null) deliveries.push(delivery);
        at += range?.count ?? 1;
      }
    return deliveries;
  }

  #deliveryOf({ topic, topicId, partition, stored }: MergedEvent): Delivery {
    const { offset, event, timeMs, storedMs, schemaFault } = stored;
    const origin = { topicId, partition, offset, storedMs };
    const delivery = {
      topic,
      partition: this.#live.partitionFor(event, partition),
      offset,
      key: keyOf(event),
      event,
      timeMs,
      origin,
    };
    return schemaFault === undefined ? delivery : { ...delivery, schemaFault };
  }

  /** Call it before the events up to this cut. They move the clocks as far as the stream's have come. */
  follow({ watermarks }: Pick<Cut, 'watermarks'>): void {
    const { outOfOrderMs } = this.#live.recipe;
    for (const [partition, state] of this.states)
      setLimits(state, { clearedMs: (watermarks.get(partition) ?? Infinity) + outOfOrderMs });
  }

  /** Does all that is due up to these watermarks. */
  async advance(watermarks: ReadonlyMap<number, number>): Promise<void> {
    for (const [partition, advancedMs] of watermarks) {
      const state = this.states.get(partition) as PartitionState;
      if (advancedMs < (this.#watermarks.get(partition) ?? -Infinity))
        throw new Error("the stream's time has gone back. Repeat it");
      this.#watermarks.set(partition, advancedMs);
      setLimits(state, { advancedMs, storedMs: null, arrivedMs: null });
      await this.#finishDue(state);
    }
  }

  async #finishDue(state: PartitionState): Promise<void> {
    for (let hasMore = true; hasMore;) {
      await this.#makeRoom();
      const [output, nowMs] = [emptyOutput(), this.#live.services.seams.clock.now()];
      const { outcome } = await this.#site.tick(state, { nowMs, runningMs: 0, roomMax: Infinity }, output);
      if (hasThrown(outcome)) throw outcome.error;
      if (typeof outcome === 'object') throw new Error(`a result has failed: ${outcome.waitsFor.message}`);
      hasMore = this.#parts.chain.hasMoreDue || outcome !== 'applied';
      this.#commit(output);
    }
  }

  /** Takes turns with the stream and the host, and spills to disk. */
  async #makeRoom(): Promise<void> {
    const { clock } = this.#live.services.seams;
    if (isTurnOver(clock)) await takeTurn(clock);
    await tableMemory.makeRoom();
    this.#options.signal.throwIfAborted();
    this.#live.checkDisk();
    for (const copy of this.#copies) {
      const problem = copy.failure?.message ?? copy.problem;
      if (problem !== null) throw new Error(problem);
    }
  }

  #commit(output: BatchOutput): void {
    const kept = encodeKept(output, () => {}, this.#parts);
    for (const { event, error } of output.badResults) this.#onFailed('result', event.id, failureOf(error.cause));
    const undecided = output.setAside.find(({ cause }) => cause === BEFORE_ROWS);
    if (undecided !== undefined) throw this.#live.refusal(undecided.detail);
    for (const value of output.setAside) this.uncounted.onSetAside(value);
    if (kept !== undefined) this.values.add(kept);
    for (const state of output.states.values()) this.#commitState(state);
  }

  #commitState(state: PartitionState): void {
    this.#noteLarge(state);
    if (this.onChanged !== null) for (const { key } of state.changes()) this.onChanged(state.partition, key);
    state.commit();
  }

  /** Marks all its values as partial, and the later ones that reach back to this cut. Which keys a failed event had, only its steps could say. */
  markAll({ watermarks }: Pick<Cut, 'watermarks'>): void {
    const { recipe, services } = this.#live;
    this.values.arePartial = true;
    for (const [partition, state] of this.states) {
      const watermarkMs = watermarks.get(partition) ?? services.seams.clock.now();
      this.#steps.noteLack(state.tables[0] as StateTable, Math.ceil(watermarkMs + recipe.outOfOrderMs));
      this.#commitState(state);
    }
  }

  #noteLarge({ partition, tables }: PartitionState): void {
    const table = tables[0] as StateTable;
    if (table.changedBytes < LARGE_BYTES) return;
    const names = this.#large.get(partition) ?? new Set();
    for (const { key, value } of table.changes()) if (bytesOf(value) >= LARGE_BYTES) names.add(key);
    this.#large.set(partition, names);
  }

  /** It has no commit that would refuse an entry, so the switch asks first. @throws if the state topic would */
  checkSizes(): void {
    const { config, services } = this.#live;
    const topic = services.topics.named(stateTopicOf(config.storedName));
    for (const [partition, names] of this.#large)
      for (const key of names) {
        const value = this.states.get(partition)?.tables[0]?.peek(key);
        const event = services.topics.complete(stateEvent({ partition, operator: STEPS_OPERATOR, key, value }), '/');
        const fault = topic.faultOf(event)?.split(' is too large: ').at(-1);
        if (fault === undefined) continue;
        const owner = JSON.stringify(this.#parts.links[0]?.operator.keyOfEntry?.(key)?.slice(0, 200) ?? null);
        throw new Error(`the state of step ${key.split(':')[1]} for key ${owner} is too large: ${fault}`);
      }
  }

  /** An outage is not the fault of its event, so skipping that would only give wrong values. */
  #onFailed(kind: string, id: string, { message, isUnavailable }: Pick<Failure, 'message' | 'isUnavailable'>): void {
    const what = `${kind} ${id}`;
    if (isUnavailable) throw new Error(`${what} cannot be handled now: ${message}`);
    if (!this.#options.skipFailed)
      throw new Error(`${what} has failed: ${message}. Fix the cause, or set skipFailed (--skip-failed)`);
    this.failed += 1;
    this.uncounted.onFailed(id);
    this.#options.onSkipped?.(id);
    this.firstFailure ??= `${what}: ${message}`;
  }

  /** Deletes all that it has computed. Never rejects. */
  async close(): Promise<void> {
    const reason = new Error('the backfill has ended');
    this.#parts.closing.abort(reason);
    this.#calls?.close(reason);
    for (const copy of this.#copies) await copy.close();
    await this.#scratch.remove();
  }
}

function* runsByPartition(events: readonly MergedEvent[]): Iterable<readonly MergedEvent[]> {
  for (let first = 0, at = 1; first < events.length; at += 1) {
    if (events[at]?.partition === events[first]?.partition) continue;
    yield events.slice(first, at);
    first = at;
  }
}

function partsOf(
  { config, services: { seams } }: LiveStream,
  { operator, before = [] }: ShadowSteps<Operator>,
  round: string | undefined,
): StepParts {
  const links = [{ name: STEPS_OPERATOR, plugin: config.name, operator, position: before.length }, ...before];
  // A result has to fail alone, so that it can be counted.
  const handling = { ...config.handling, onPoison: 'skip' } as const;
  const replayClock = new ReplayClock({
    roundMs: Infinity,
    rewind: undefined,
    isFedFromOutside: () => false,
    isMerged: () => true,
    trustsRecords: true,
  });
  return {
    storedName: config.storedName,
    round,
    topic: config.topic,
    links,
    // No output leaves, so none needs an id.
    chain: hostOf(links, { complete: (event) => event as CloudEvent }),
    badResults: new ResultRules({ config: { ...config, handling }, links }),
    waitingResults: new WaitingResults(handling, { ...seams, log: SILENT }),
    refused: null,
    haltIfBug: () => false,
    // Its tables begin empty, so they are never unclear.
    states: { hold() {}, heldBecause: null },
    misses: { count: 0 },
    hasTimeline: () => false,
    clocks: null,
    replayClock,
    stage: null,
    to: null,
    changesMax: CHANGES_MAX,
    seams,
    closing: sharedAbort(),
  };
}
