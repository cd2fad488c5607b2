/**
 * The committer's turn for the index of waiting events: one transaction writes their records and commits their offsets (E80).
 *
 * Whatever cannot move stays where it is, with its credit, and `problem` says why.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { FencedError } from '../../../../core/events/results/failure.ts';
import type { ToStore } from '../../../../core/events/scheduling/index-plan.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import { AS_DELAYED } from '../../../../core/events/state/store-records.ts';
import type { Seams } from '../../shared/seams.ts';
import type { TransactionWriter } from '../effects/transaction-writer.ts';
import type { Encoded } from '../state/pipeline-store.ts';
import type { Intake } from './intake.ts';

const EVENTS_MAX = 2000;
const BYTES_MAX = 4 << 20;
/** After a refusal, or when the index is full. */
const AGAIN_MS = 1000;

interface IndexMovesOptions {
  readonly intake: Intake;
  readonly writer: TransactionWriter;
  readonly seams: Seams;
  readonly signal: AbortSignal;
  readonly onChange: () => void;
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
    this.problem = isMissing ? 'its propagator cannot store them, because it lacks prepare, scan or progress' : null;
  }

  /** Milliseconds until it has something to write; null if it has nothing. Opens the topic when it is first needed. */
  waitMs(): number | null {
    const { intake, seams } = this.#options;
    const { scheduler, store } = intake;
    if (!scheduler.index.hasWork && store.cleared.length === 0) return null;
    if (store.kind === 'memory' || store.topic.own.current !== null)
      return Math.max(0, this.#againAtMs - seams.clock.elapsedMs());
    if (!this.isOpening) void this.#open();
    return null;
  }

  /** Never rejects. */
  async write(): Promise<void> {
    const { intake, seams, signal } = this.#options;
    const { scheduler, store } = intake;
    // An event that was stored as delayed has two records.
    const max = Math.min(EVENTS_MAX, Math.ceil((store.topic.own.current?.batchMax ?? Infinity) / 2));
    const cleared = store.cleared.slice(-max);
    const moves = this.#encode(cleared.length > 0 ? [] : scheduler.index.take(max));
    if (moves.size + cleared.length === 0) return;
    try {
      const records = [
        ...cleared.map((record) => store.eventOf(record)),
        ...[...moves.values()].flatMap((one) => one.events),
      ];
      await this.#commit([...moves.keys()], records, cleared);
      if (cleared.length > 0 && store.cleared.at(-1) === cleared.at(-1)) store.cleared.length -= cleared.length;
      for (const [event, { stored }] of moves) scheduler.markStored(event, stored);
      this.movedMs = seams.clock.elapsedMs();
      if (store.kind === 'memory') this.#warnOfLoss([...moves.values()]);
    } catch (error) {
      for (const event of moves.keys()) scheduler.index.markNotStored(event, 'later');
      this.#againAtMs = seams.clock.elapsedMs() + AGAIN_MS;
      if (!(error instanceof FencedError) && !signal.aborted)
        this.#report('refused', `topic ${store.topic.name} refuses them: ${String(error)}`);
    }
  }

  async #commit(
    moved: readonly PendingEvent[],
    events: readonly CloudEvent[],
    cleared: readonly { readonly partition: number }[],
  ): Promise<void> {
    const { intake, writer } = this.#options;
    const settles = moved.filter(({ hasCredit }) => hasCredit).map(({ delivery }) => delivery);
    const topic = intake.store.topic.own.current;
    if (intake.store.kind === 'memory' || topic === null) return await intake.subscription.settle(settles);
    const guards = [...new Set([...moved, ...cleared].map(({ partition }) => partition))];
    await writer.apply([], { publishes: [{ topic, events }], settles, guards, isCurrent: intake.stillOwns(guards) });
  }

  #encode(wanted: readonly ToStore[]): ReadonlyMap<PendingEvent, Encoded> {
    const { intake, seams } = this.#options;
    const { scheduler, store, subscription, storeRoom } = intake;
    const moves = new Map<PendingEvent, Encoded>();
    /** Queues that end before an event that cannot be stored. */
    const cut = new Set<object | null>();
    let [bytes, isFull] = [0, false];
    if (wanted.length > 0) this.problem = null;
    for (const one of wanted) {
      const { event } = one;
      if (isFull || bytes > BYTES_MAX || cut.has(event.queue)) {
        scheduler.index.markNotStored(event, cut.has(event.queue) ? 'never' : 'later');
        continue;
      }
      const encoded = store.encode(one, subscription.seekOf?.(event.partition) ?? 0);
      if (typeof encoded === 'string') {
        if (event.queue !== null) cut.add(event.queue);
        scheduler.index.markNotStored(event, 'never');
        this.#report('unfit', `event ${event.partition}/${event.delivery.offset} cannot be stored: ${encoded}`);
        continue;
      }
      bytes += encoded.stored.bytes;
      isFull = bytes > storeRoom;
      if (isFull) scheduler.index.markNotStored(event, 'later');
      else moves.set(event, encoded);
    }
    if (!isFull) return moves;
    this.#againAtMs = seams.clock.elapsedMs() + AGAIN_MS;
    this.#report('full', `waiting events and state have reached stateMiB (${intake.settings.stateMiB})`);
    return moves;
  }

  async #open(): Promise<void> {
    const { intake, signal, onChange } = this.#options;
    const { topic } = intake.store;
    this.isOpening = true;
    try {
      await topic.own.create();
    } catch (error) {
      if (signal.aborted) return;
      intake.scheduler.index.policy = 'nothing';
      this.#report('no topic', `topic ${topic.name} cannot be created: ${String(error)}`);
    }
    this.isOpening = false;
    onChange();
  }

  #warnOfLoss(moved: readonly Encoded[]): void {
    if (this.#logged.has('memory') || !moved.some(({ stored }) => stored.as === AS_DELAYED)) return;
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
