/**
 * The steps of a branch once more, with tables of their own. They run like the definition's (`LocalSite`), but a batch counts as
 * committed at once, and of its outputs only the kept values stay. Their clocks are pinned, and move only in `advance`.
 */

import { NewValues } from '../../../../core/events/backfill/new-values.ts';
import type { Delivery } from '../../../../core/events/contracts.ts';
import { type CloudEvent, keyOf } from '../../../../core/events/envelope/envelope.ts';
import type { NoticeSource } from '../../../../core/events/notices/remarks.ts';
import type { PartitionState } from '../../../../core/events/operators/partition-state.ts';
import type { StateTable } from '../../../../core/events/operators/state-table.ts';
import { setLimits } from '../../../../core/events/operators/time-limits.ts';
import { STEPS_OPERATOR } from '../../../../core/events/plan/outline.ts';
import { type Failure, failureOf } from '../../../../core/events/results/failure.ts';
import { deliveryFor } from '../../../../core/events/results/redrive.ts';
import type { Operator } from '../../../../core/hooks/operator.ts';
import { OperatorChain } from '../../../../core/hooks/operator-chain.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { contextOf } from '../../lifecycle/services.ts';
import type { MergedEvent } from '../../streams/feeders/merge-run.ts';
import { hasThrown } from '../../streams/operators/applier.ts';
import { ResultRules } from '../../streams/operators/bad-results.ts';
import { type BatchOutput, emptyOutput, encodeKept } from '../../streams/operators/batch-output.ts';
import type { BatchInput } from '../../streams/operators/batch-run.ts';
import { ReplayClock } from '../../streams/operators/replay-clock.ts';
import type { StepParts } from '../../streams/operators/step-parts.ts';
import { LocalSite } from '../../streams/operators/step-site.ts';
import { WaitingResults } from '../../streams/operators/waiting-results.ts';
import { PartitionCopy } from '../../streams/tables/partition-copy.ts';
import { tableMemory } from '../../streams/tables/table-memory.ts';
import type { LiveDefinition } from './live.ts';
import type { Plan } from './plan.ts';
import { ShadowCalls } from './shadow-calls.ts';

/** No transaction has to hold a batch, but its end is one piece of work, which the host and live events wait for. */
const CHANGES_MAX = 250;
/** The definition has said at its start what there is to say of these steps. */
const SILENT = { info() {}, warn() {} };

interface ShadowOptions {
  readonly skipFailed: boolean;
  readonly signal: AbortSignal;
}

export class Shadow {
  /** How many events and results it has skipped. */
  failed = 0;
  /** By partition. */
  readonly states = new Map<number, PartitionState>();
  readonly #live: LiveDefinition;
  readonly #options: ShadowOptions;
  readonly #parts: StepParts;
  readonly #site: LocalSite;
  readonly #notices: NoticeSource[] = [];
  readonly #copies: { readonly copy: PartitionCopy; readonly remove: (() => Promise<void>) | undefined }[] = [];
  readonly #watermarks = new Map<number, number>();
  #values: NewValues | null = null;
  #calls: ShadowCalls | null = null;
  #firstFailure: string | null = null;

  constructor(live: LiveDefinition, { branch, cutoff }: Plan, options: ShadowOptions) {
    const { config, services } = live;
    const round = services.rounds.of(config.storedName);
    const operator = live.recipe.operatorOf(branch, cutoff, {
      ...contextOf(config.storedName, config.topic, services),
      ...(round && { round }),
      log: SILENT,
      followNotices: (source) => {
        this.#notices.push(source);
        return () => {};
      },
    });
    this.#live = live;
    this.#options = options;
    this.#parts = partsOf(live, operator, round);
    this.#site = new LocalSite(this.#parts);
  }

  /** Call `close` also if it fails. */
  async open(): Promise<void> {
    const { partitions } = this.#live;
    const { calls } = this.#parts.links[0]?.operator ?? {};
    this.#values = new NewValues((await this.#openState(0, 'values')).tables[0] as StateTable);
    for (const partition of partitions) {
      const state = await this.#openState(partition, 'steps');
      setLimits(state, { isPinned: true });
      this.states.set(partition, state);
    }
    if (calls !== undefined) this.#calls = await ShadowCalls.open(this.#live, calls);
  }

  async #openState(partition: number, of: 'steps' | 'values'): Promise<PartitionState> {
    const { directory, pipeline } = this.#live.sink.intake.store.place;
    const { openScratchStore } = await import('../../base/state/store-folders.ts');
    const isOnDisk = directory !== null && this.#live.sink.intake.store.mirror.isOnDisk;
    const { store = null, remove } = isOnDisk
      ? await openScratchStore({ directory, pipeline }, this.#copies.length)
      : {};
    const names = [STEPS_OPERATOR];
    const seams = { ...this.#live.services.seams, log: SILENT };
    const copy = new PartitionCopy(partition, store, {
      operators: names,
      stateful: names,
      guardsValues: false,
      hasParts: of === 'steps',
      seams,
    });
    this.#copies.push({ copy, remove });
    return copy.state;
  }

  get values(): NewValues {
    return this.#values as NewValues;
  }

  get warnings(): readonly string[] {
    const isUnsorted = this.#notices.some((source) => [...source.list()].some(({ code }) => code === 'unsorted-past'));
    const unsorted =
      "a scan or a dedupe has got a key's values out of the order of their times. If that matters, sort them first with .process({ handle: (value) => ({ emit: [value] }) })";
    const skipped = this.#firstFailure === null ? [] : [`it has skipped what has failed, first ${this.#firstFailure}`];
    return [...skipped, ...(isUnsorted ? [unsorted] : [])];
  }

  async apply(events: readonly MergedEvent[]): Promise<void> {
    const { signal } = this.#options;
    const all = events.flatMap((one) => deliveryFor(this.#live.config.storedName, this.#deliveryOf(one)) ?? []);
    for (const { schemaFault, event } of all)
      if (schemaFault !== undefined) this.#onFailed(`event ${event.id}`, { message: schemaFault });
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
        this.#onFailed(`event ${delivery.event.id}`, isGivenUp ? failure : { ...failure, isUnavailable: true });
      this.#commit(result.output);
      if (result.output.hasMoreDue) for (const state of this.states.values()) await this.#finishDue(state);
      inputs = inputs.filter((_, at) => result.done[at] === 0);
    }
  }

  #deliveryOf({ topic, topicId, partition, stored }: MergedEvent): Delivery {
    const { offset, event, timeMs, storedMs, schemaFault } = stored;
    const origin = { topicId, partition, offset, storedMs };
    const delivery = {
      topic,
      partition: this.#live.recipe.isMerged ? 0 : partition,
      offset,
      key: keyOf(event),
      event,
      timeMs,
      origin,
    };
    return schemaFault === undefined ? delivery : { ...delivery, schemaFault };
  }

  /** Does all that is due up to these watermarks. */
  async advance(watermarks: ReadonlyMap<number, number>): Promise<void> {
    for (const [partition, advancedMs] of watermarks) {
      const state = this.states.get(partition) as PartitionState;
      if (advancedMs < (this.#watermarks.get(partition) ?? -Infinity))
        throw new Error("the definition's time has gone back. Repeat it");
      this.#watermarks.set(partition, advancedMs);
      setLimits(state, { advancedMs, storedMs: null, arrivedMs: null });
      await this.#finishDue(state);
    }
  }

  async #finishDue(state: PartitionState): Promise<void> {
    for (let hasMore = true; hasMore; ) {
      await this.#makeRoom();
      const [output, nowMs] = [emptyOutput(), this.#live.services.seams.clock.now()];
      const { outcome } = await this.#site.tick(state, { nowMs, runningMs: 0, roomMax: Infinity }, output);
      if (hasThrown(outcome)) throw outcome.error;
      if (typeof outcome === 'object') throw new Error(`a result has failed: ${outcome.waitsFor.message}`);
      hasMore = this.#parts.chain.hasMoreDue || outcome !== 'applied';
      this.#commit(output);
    }
  }

  /** Takes turns with the definition and the host, and spills to disk. */
  async #makeRoom(): Promise<void> {
    const { clock } = this.#live.services.seams;
    if (isTurnOver(clock)) await takeTurn(clock);
    await tableMemory.makeRoom();
    this.#options.signal.throwIfAborted();
    this.#live.checkDisk();
    for (const { copy } of this.#copies) {
      const problem = copy.failure?.message ?? copy.problem;
      if (problem !== null) throw new Error(problem);
    }
  }

  #commit(output: BatchOutput): void {
    const kept = encodeKept(output, () => {}, this.#parts);
    for (const { event, error } of output.badResults) this.#onFailed(`result ${event.id}`, failureOf(error.cause));
    if (kept !== undefined) this.values.add(kept);
    for (const state of output.states.values()) state.commit();
  }

  /** An outage is not the fault of its event, so skipping that would only give wrong values. */
  #onFailed(what: string, { message, isUnavailable }: Pick<Failure, 'message' | 'isUnavailable'>): void {
    if (isUnavailable) throw new Error(`${what} cannot be handled now: ${message}`);
    if (!this.#options.skipFailed)
      throw new Error(`${what} has failed: ${message}. Fix the cause, or set skipFailed (--skip-failed)`);
    this.failed += 1;
    this.#firstFailure ??= `${what}: ${message}`;
  }

  /** Deletes all that it has computed. Never rejects. */
  async close(): Promise<void> {
    const reason = new Error('the backfill has ended');
    this.#parts.closing.abort(reason);
    this.#calls?.close(reason);
    for (const { copy, remove } of this.#copies) {
      await copy.close();
      await remove?.().catch((error: unknown) =>
        this.#live.services.seams.log.warn(`the files of its backfill stay until the next start: ${messageOf(error)}`),
      );
    }
  }
}

function partsOf(
  { config, services: { seams } }: LiveDefinition,
  operator: Operator,
  round: string | undefined,
): StepParts {
  const links = [{ name: STEPS_OPERATOR, plugin: config.name, operator }];
  // A result has to fail alone, so that it can be counted.
  const handling = { ...config.handling, onPoison: 'skip' } as const;
  const replayClock = new ReplayClock({
    roundMs: Infinity,
    rewind: undefined,
    isFedFromOutside: () => false,
    isMerged: () => true,
  });
  return {
    storedName: config.storedName,
    round,
    topic: config.topic,
    links,
    // No output leaves, so none needs an id.
    chain: new OperatorChain(links, (event) => event as CloudEvent),
    badResults: new ResultRules({ config: { ...config, handling }, operators: [STEPS_OPERATOR] }),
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
