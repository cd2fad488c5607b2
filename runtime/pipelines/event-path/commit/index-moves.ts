/**
 * Moves events to the index of waiting events: one transaction writes their records and commits their offsets (E80).
 *
 * Whatever cannot move stays where it is, with its credit, and `problem` says why.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { FencedError } from '../../../../core/events/results/failure.ts';
import type { ToStore } from '../../../../core/events/scheduling/index-plan.ts';
import { type KeyQueue, queueOf } from '../../../../core/events/scheduling/key-queue.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import { packed } from '../../../../core/events/state/packs.ts';
import { AS_DELAYED, type StoreRecord, type WaitingRecord } from '../../../../core/events/state/record-format.ts';
import { invariant } from '../../../../core/kit/assert.ts';
import type { TransactionWriter } from '../../base/effects/transaction-writer.ts';
import type { SinkContext } from '../../base/handler/sink-context.ts';
import { whyNoStore } from '../../base/plugins/propagator-features.ts';
import type { Encoded } from '../../base/state/pipeline-store.ts';
import type { Intake, PartitionView, StoreView } from '../intake/intake.ts';

const EVENTS_MAX = 2000;
const BYTES_MAX = 4 << 20;
/** After a refusal, or when the index is full. */
const AGAIN_MS = 1000;

export type IndexIntake = StoreView &
  PartitionView &
  Pick<Intake, 'scheduler' | 'feed' | 'settings' | 'storeBytes' | 'haltIfBug'>;

interface IndexMovesOptions extends SinkContext {
  readonly intake: IndexIntake;
  readonly writer: TransactionWriter;
}

interface Move {
  readonly event: PendingEvent;
  readonly encoded: Encoded;
}

export class IndexMoves {
  /** Why events cannot move to the index; null: they can. */
  problem: string | null;
  /** Elapsed time at which events last moved. */
  movedMs = 0;
  /** The topic is being created, and events wait to move there. */
  isOpening = false;
  readonly #options: IndexMovesOptions;
  readonly #logged = new Set<string>();
  #againAtMs = 0;

  constructor(options: IndexMovesOptions) {
    this.#options = options;
    const isMissing = options.intake.store.kind === 'none';
    this.problem = isMissing ? `its propagator cannot store them: ${whyNoStore(options.intake)}` : null;
  }

  /** Milliseconds until it has something to write; null if it has nothing. Opens the topic when it is first needed. */
  waitMs(): number | null {
    const { intake, seams } = this.#options;
    const { scheduler, store, feed } = intake;
    const waitMs = store.mirror.attempt(() => (scheduler.index.hasWork ? 0 : feed.cleanUpWaitMs())) ?? null;
    if (waitMs === null) return null;
    if (store.kind !== 'durable' || store.topic.own.current !== null)
      return Math.max(waitMs, this.#againAtMs - seams.clock.elapsedMs());
    if (!scheduler.index.hasWork) return null;
    if (!this.isOpening) void this.#open();
    return null;
  }

  /** Never rejects. */
  async write(): Promise<void> {
    const { intake, seams, signal } = this.#options;
    const { scheduler, store, feed } = intake;
    // An event that was stored as delayed has two records.
    const max = Math.min(EVENTS_MAX, Math.ceil((store.topic.own.current?.batchMax ?? Infinity) / 2));
    const cleared = store.mirror.attempt(() => feed.takeCleanUp(max)) ?? [];
    const moves = this.#encode(cleared.length > 0 ? [] : scheduler.index.take(max));
    if (moves.length + cleared.length === 0) return;
    try {
      await this.#commit(moves, cleared);
      feed.onCleanedUp(cleared, true);
      if (moves.length > 0) this.movedMs = seams.clock.elapsedMs();
      if (store.kind === 'memory') this.#warnOfLoss(moves);
    } catch (error) {
      if (intake.haltIfBug(error)) return;
      feed.onCleanedUp(cleared, false);
      for (const { event } of moves) scheduler.index.onNotStored(event, 'later');
      this.#againAtMs = seams.clock.elapsedMs() + AGAIN_MS;
      if (!(error instanceof FencedError) && !signal.aborted)
        this.#report('refused', `topic ${store.topic.name} refuses them: ${String(error)}`);
    }
  }

  async #commit(moves: readonly Move[], cleared: readonly StoreRecord[]): Promise<void> {
    const { intake, writer } = this.#options;
    const { store } = intake;
    const [settles, alone, toPack]: [Delivery[], StoreRecord[], WaitingRecord[]] = [[], [], []];
    const partitions = new Set(cleared.map(({ partition }) => intake.partitionOf(partition) ?? partition));
    for (const { event, encoded } of moves) {
      invariant(event.status !== 'done', 'E80: a finished event does not enter the index');
      const mayPack = event.stored === null && encoded.stored.rank !== undefined && store.takesPacks;
      for (const record of encoded.records) {
        if (mayPack && record.type === 'waiting') toPack.push(record);
        else alone.push(record);
      }
      if (event.hasCredit) settles.push(event.delivery);
      partitions.add(event.partition);
    }
    const guards = [...partitions];
    const isCurrent = intake.stillOwns(guards);
    await store.mirror.commit(
      [...cleared, ...alone, ...packed(toPack)],
      async (publishes) => {
        if (store.kind === 'durable') await writer.apply([], { publishes, settles, guards, isCurrent });
        else if (settles.length > 0) await intake.subscription.settle(settles);
      },
      // In one step with the store, so that no event is found twice, or not at all.
      () => this.#onStored(moves),
    );
  }

  #onStored(moves: readonly Move[]): void {
    const { store, scheduler, feed } = this.#options.intake;
    const queues = new Set<KeyQueue>();
    // The newest first, because they are at the ends of their lanes' heaps.
    for (const { event, encoded } of moves.toReversed()) scheduler.leaveToStore(event, encoded.stored);
    for (const { event, encoded } of moves) {
      scheduler.onStored(event, encoded.stored);
      feed.onStored(event, encoded.stored);
      if (event.queue !== null && store.kind === 'durable') queues.add(queueOf(event));
    }
    for (const queue of queues) scheduler.fair?.unload(queue);
  }

  #encode(wanted: readonly ToStore[]): readonly Move[] {
    const { intake, seams } = this.#options;
    const { scheduler, store, subscription, storeRoom } = intake;
    const moves: Move[] = [];
    /** Queues that end before an event that cannot be stored. */
    const cut = new Set<object | null>();
    const { backlogMiB } = intake.settings;
    let backlogRoom = backlogMiB * 2 ** 20 - intake.feed.backlog.bytes;
    let [bytes, kept, isFull] = [0, 0, false];
    if (wanted.length > 0) this.problem = null;
    for (const one of wanted) {
      const { event } = one;
      if (isFull || bytes > BYTES_MAX || cut.has(event.queue)) {
        scheduler.index.onNotStored(event, cut.has(event.queue) ? 'never' : 'later');
        continue;
      }
      const encoded = store.encode(one, subscription.seekOf(event.partition));
      if (typeof encoded === 'string') {
        if (event.queue !== null) cut.add(event.queue);
        scheduler.index.onNotStored(event, 'never');
        this.#report('unfit', `event ${event.partition}/${event.delivery.offset} cannot be stored: ${encoded}`);
        continue;
      }
      bytes += encoded.stored.bytes;
      const isRanked = encoded.stored.rank !== undefined;
      // A delayed or ranked event takes no memory once it is on disk.
      if ((one.as !== AS_DELAYED && !isRanked) || !store.mirror.isOnDisk) kept += encoded.stored.bytes;
      if (isRanked) backlogRoom -= encoded.stored.bytes;
      // In memory, reading ahead leaves half of the room to state.
      const room = one.rank === undefined || store.mirror.isOnDisk ? storeRoom : (storeRoom - intake.storeBytes) / 2;
      isFull = (kept > 0 && kept > room) || (isRanked && backlogRoom < 0);
      if (isFull) scheduler.index.onNotStored(event, 'later');
      else moves.push({ event, encoded });
    }
    if (!isFull) return moves;
    this.#againAtMs = seams.clock.elapsedMs() + AGAIN_MS;
    const share = scheduler.fair === null || store.mirror.isOnDisk ? '' : 'half of ';
    if (backlogRoom < 0)
      this.#report('backlog', `the events that it has read ahead have reached backlogMiB (${backlogMiB})`);
    else this.#report('full', `waiting events and state have reached ${share}${intake.storeLimit}`);
    return moves;
  }

  async #open(): Promise<void> {
    const { intake, signal, onChange } = this.#options;
    const { topic } = intake.store;
    this.isOpening = true;
    try {
      await topic.own.create();
      await intake.store.mirror.catchUp();
    } catch (error) {
      if (signal.aborted) return;
      intake.scheduler.index.policy = 'nothing';
      this.#report('no topic', `topic ${topic.name} cannot be created: ${String(error)}`);
    }
    this.isOpening = false;
    onChange();
  }

  #warnOfLoss(moves: readonly Move[]): void {
    if (this.#logged.has('memory') || !moves.some(({ encoded }) => encoded.stored.as === AS_DELAYED)) return;
    this.#logged.add('memory');
    const { seams, intake } = this.#options;
    seams.log.warn(
      `topic ${intake.topic.name} is in memory, so a restart loses its delayed events: use the propagator log`,
    );
  }

  /** Logs the first problem of each kind. */
  #report(kind: string, problem: string): void {
    const { seams, intake } = this.#options;
    this.problem = problem;
    if (this.#logged.has(kind)) return;
    this.#logged.add(kind);
    seams.log.warn(
      `${problem}. Events that wait keep their offsets, and more than ${intake.settings.setAsideMax} hold up the others`,
    );
  }
}
