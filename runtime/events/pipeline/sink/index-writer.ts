/**
 * Moves events into the index of waiting events: one transaction writes their records and commits their offsets (E80).
 *
 * Whatever cannot move stays where it is, with its credit, and `problem` says why. The commit queue gives this its turns, so an
 * event is never stored and finished at the same time.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { FencedError } from '../../../../core/events/results/failure.ts';
import { AS_DELAYED } from '../../../../core/events/scheduling/attempt.ts';
import type { ToStore } from '../../../../core/events/scheduling/store-plan.ts';
import { momentOf } from '../../shared/seams.ts';
import type { Encoded } from '../state/pipeline-store.ts';
import type { SinkParts } from './sink-parts.ts';

const EVENTS_MAX = 2000;
const BYTES_MAX = 4 << 20;
/** After a refusal, or when the index is full. */
const AGAIN_MS = 1000;
const MIB = 1024 * 1024;

export class IndexWriter {
  /** Why events cannot move to the index; null: they can. */
  problem: string | null;
  /** Elapsed time at which events last moved. */
  movedMs = 0;
  readonly #parts: SinkParts;
  readonly #logged = new Set<string>();
  #isOpening = false;
  #againAtMs = 0;

  constructor(parts: SinkParts) {
    this.#parts = parts;
    const { kind } = parts.store;
    const ofKeys = kind === 'durable' ? 'all' : 'set-aside';
    parts.order.plan.policy = kind === 'none' ? 'nothing' : parts.runner.order === 'key' ? ofKeys : 'delayed';
    this.problem =
      kind === 'none' ? 'its propagator cannot store them, because it lacks prepare, scan or progress' : null;
  }

  /** Milliseconds until it has something to write; null if it has nothing. Opens the topic when it is first needed. */
  waitMs(): number | null {
    const { order, store, seams } = this.#parts;
    if (!order.plan.hasWork && store.cleared.length === 0) return null;
    if (store.kind === 'memory' || store.topic.current !== null)
      return Math.max(0, this.#againAtMs - seams.clock.elapsedMs());
    if (!this.#isOpening) void this.#open();
    return null;
  }

  /** Never rejects. */
  async write(): Promise<void> {
    const { order, store, seams, signal } = this.#parts;
    const { clock } = seams;
    // An event that was stored as delayed has two records.
    const max = Math.min(EVENTS_MAX, Math.ceil((store.topic.current?.batchMax ?? Infinity) / 2));
    const cleared = store.cleared.slice(-max);
    const moves = this.#encode(cleared.length > 0 ? [] : order.plan.take(max, momentOf(clock)));
    if (moves.size + cleared.length === 0) return;
    try {
      const events = [
        ...cleared.map((record) => store.eventOf(record)),
        ...[...moves.values()].flatMap((one) => one.events),
      ];
      await this.#commit([...moves.keys()], events, cleared);
      if (cleared.length > 0 && store.cleared.at(-1) === cleared.at(-1)) store.cleared.length -= cleared.length;
      for (const [one, { stored }] of moves) order.markStored(one, stored);
      this.movedMs = clock.elapsedMs();
      if (store.kind === 'memory') this.#warnOfLoss([...moves.keys()]);
    } catch (error) {
      for (const one of moves.keys()) order.markNotStored(one, 'later');
      this.#againAtMs = clock.elapsedMs() + AGAIN_MS;
      if (!(error instanceof FencedError) && !signal.aborted)
        this.#report('refused', `topic ${store.topic.name} refuses them: ${String(error)}`);
    }
  }

  async #commit(
    moved: readonly ToStore[],
    events: readonly CloudEvent[],
    cleared: readonly { readonly partition: number }[],
  ): Promise<void> {
    const { store, subscription, writer, dropReassigned } = this.#parts;
    const attempts = moved.map(({ attempt }) => attempt);
    const settles = attempts.filter(({ hasCredit }) => hasCredit).map(({ delivery }) => delivery);
    const topic = store.topic.current;
    if (store.kind === 'memory' || topic === null) return await subscription.settle(settles);
    const guards = [...new Set([...attempts, ...cleared].map(({ partition }) => partition))];
    const assigned = guards.map((partition) => store.assignments.get(partition));
    const isCurrent = (): boolean => {
      dropReassigned();
      return guards.every((partition, at) => store.assignments.get(partition) === assigned[at]);
    };
    await writer.apply([], { publishes: [{ topic, events }], settles, guards, isCurrent });
  }

  #encode(wanted: readonly ToStore[]): ReadonlyMap<ToStore, Encoded> {
    const { order, store, subscription, handler, seams } = this.#parts;
    const moves = new Map<ToStore, Encoded>();
    const room = handler.stateMiB * MIB - order.storedBytes - store.keys.bytes;
    /** Lines that end before an event that cannot be stored. */
    const cut = new Set<object | null>();
    let [bytes, isFull] = [0, false];
    if (wanted.length > 0) this.problem = null;
    for (const one of wanted) {
      const { line, partition } = one.attempt;
      if (isFull || bytes > BYTES_MAX || cut.has(line)) {
        order.markNotStored(one, cut.has(line) ? 'never' : 'later');
        continue;
      }
      const encoded = store.encode(one, subscription.seekOf?.(partition) ?? 0);
      if (typeof encoded === 'string') {
        if (line !== null) cut.add(line);
        order.markNotStored(one, 'never');
        this.#report('unfit', `event ${partition}/${one.attempt.delivery.offset} cannot be stored: ${encoded}`);
        continue;
      }
      bytes += encoded.stored.bytes;
      isFull = bytes > room;
      if (isFull) order.markNotStored(one, 'later');
      else moves.set(one, encoded);
    }
    if (!isFull) return moves;
    this.#againAtMs = seams.clock.elapsedMs() + AGAIN_MS;
    this.#report('full', `waiting events and state have reached stateMiB (${handler.stateMiB})`);
    return moves;
  }

  async #open(): Promise<void> {
    const { store, order, signal, onChange } = this.#parts;
    this.#isOpening = true;
    try {
      await store.topic.create();
    } catch (error) {
      order.plan.policy = 'nothing';
      if (!signal.aborted) this.#report('no topic', `topic ${store.topic.name} cannot be created: ${String(error)}`);
    }
    onChange();
  }

  #warnOfLoss(moved: readonly ToStore[]): void {
    if (this.#logged.has('memory') || !moved.some(({ as }) => as === AS_DELAYED)) return;
    this.#logged.add('memory');
    const { seams, topic } = this.#parts;
    seams.log.warn(`topic ${topic} is in memory, so a restart loses its delayed events: use the propagator log`);
  }

  /** Logs the first problem of each kind. */
  #report(kind: string, problem: string): void {
    const { seams, handler } = this.#parts;
    this.problem = problem;
    if (this.#logged.has(kind)) return;
    this.#logged.add(kind);
    seams.log.warn(
      `${problem}. Events that wait keep their offsets, and more than ${handler.setAsideMax} hold up the others`,
    );
  }
}
