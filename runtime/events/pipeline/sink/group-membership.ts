/**
 * A pipeline's membership in its consumer group. It outlives the sinks that read from it: one sink at a time holds it.
 *
 *     subscription ─pull─▶ buffer ─hold─▶ the present sink
 *                            ▲                  │ release: its open pull resolves with null
 *                            └─returnDeliveries─┘ unsettled deliveries go first to the next sink
 *
 * So replacing a sink neither moves partitions, nor loses events that a bounded queue would drop when its member leaves.
 * Deliveries that arrive while no sink holds it wait here: one pull at most, which is bounded by the credits of its sink.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { Subscription } from '../../../../core/hooks/steps.ts';
import type { PipelineStore } from '../state/pipeline-store.ts';
import type { Topic } from '../topic.ts';

type Deliveries = readonly Delivery[] | null;

interface PendingPull {
  readonly max: number;
  readonly resolve: (deliveries: Deliveries) => void;
  readonly reject: (error: unknown) => void;
}

export class GroupMembership {
  /** The state and the waiting events of its partitions. The first sink creates it. */
  store: PipelineStore | null = null;
  readonly #subscription: Subscription;
  readonly #topic: Pick<Topic, 'read' | 'schema'> | null;
  #kept: Delivery[] = [];
  #waiting: PendingPull | null = null;
  /** The current holder; null: no sink holds it. */
  #holder: symbol | null = null;
  #isFetching = false;
  #isEnded = false;
  #failure: { readonly error: unknown } | null = null;

  /** @param topic  decodes and checks what is pulled. Default: nothing does */
  constructor(subscription: Subscription, topic: Pick<Topic, 'read' | 'schema'> | null = null) {
    this.#topic = topic;
    this.#subscription = subscription;
  }

  /** How many deliveries wait for a holder. */
  get size(): number {
    return this.#kept.length + (this.store?.handedOver.length ?? 0);
  }

  /** The subscription for its next holder. Its `close` leaves the topic, unless it has been released. */
  hold(): Subscription {
    const from = this.#subscription;
    const { progress, assignments, onAssigned, seekOf, isFull, problem, lag, lags } = from;
    const holder = Symbol('holder');
    this.#holder = holder;
    return {
      pull: (max) => this.#pull(max),
      settle: (deliveries) => from.settle(deliveries),
      ...(progress === undefined ? {} : { progress: progress.bind(from) }),
      ...(assignments === undefined ? {} : { assignments: assignments.bind(from) }),
      ...(onAssigned === undefined ? {} : { onAssigned: onAssigned.bind(from) }),
      ...(seekOf === undefined ? {} : { seekOf: seekOf.bind(from) }),
      ...(isFull === undefined ? {} : { isFull: isFull.bind(from) }),
      problem: () => problem?.call(from) ?? this.#topic?.schema?.registry.problem ?? null,
      ...(lag === undefined ? {} : { lag: lag.bind(from) }),
      ...(lags === undefined ? {} : { lags: lags.bind(from) }),
      close: () => (this.#holder === holder ? this.close() : Promise.resolve()),
    };
  }

  /** Ends the hold: the open pull resolves with null, and its deliveries stay here. */
  release(): void {
    this.#holder = null;
    this.#waiting?.resolve(null);
    this.#waiting = null;
  }

  /** Returns deliveries that the last holder did not settle. The next one gets them first. */
  returnDeliveries(deliveries: readonly Delivery[]): void {
    this.#kept = [...deliveries, ...this.#kept];
  }

  /** Leaves the topic. Idempotent. */
  async close(): Promise<void> {
    this.release();
    await this.#subscription.close();
  }

  #pull(max: number): Promise<Deliveries> {
    return new Promise((resolve, reject) => {
      this.#waiting = { max, resolve, reject };
      this.#serve();
      if (this.#waiting !== null) this.#fetch(max);
    });
  }

  #fetch(max: number): void {
    if (this.#isFetching) return;
    this.#isFetching = true;
    this.#subscription
      .pull(max)
      .then((pulled) => (pulled === null || this.#topic === null ? pulled : this.#topic.read(pulled)))
      .then(
        (deliveries) => {
          if (deliveries === null) this.#isEnded = true;
          else this.#kept = this.#kept.concat(deliveries);
        },
        (error: unknown) => {
          this.#failure = { error };
        },
      )
      .finally(() => {
        this.#isFetching = false;
        this.#serve();
      });
  }

  #serve(): void {
    const waiting = this.#waiting;
    if (waiting === null || (this.#kept.length === 0 && !this.#isEnded && this.#failure === null)) return;
    this.#waiting = null;
    if (this.#kept.length > 0) return waiting.resolve(this.#kept.splice(0, waiting.max));
    const failure = this.#failure;
    this.#failure = null;
    if (failure !== null) waiting.reject(failure.error);
    else waiting.resolve(null);
  }
}
