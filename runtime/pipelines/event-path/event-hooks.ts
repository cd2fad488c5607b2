/** Calls the hooks `handling` and `handled`. The first sees each attempt once, however often its event is put back. */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';

/** Calls a hook of plugins; null while the hook has no taps. */
type Observer = () => ((events: readonly CloudEvent[]) => void) | null;

export interface Observers {
  readonly starting: Observer;
  readonly handled: Observer;
  areUsed(): boolean;
}

export class EventHooks {
  readonly #observers: Observers | null;
  /** Events whose current attempt the hook `handling` has seen. */
  readonly #announced = new WeakSet<PendingEvent>();
  /** Events that the hook has yet to see; null if it has no taps. */
  #starting: CloudEvent[] | null = null;

  constructor(observers: Observers | null) {
    this.#observers = observers;
  }

  get isOn(): boolean {
    return this.#observers?.areUsed() === true;
  }

  /** Call it before events start, and `announce` afterwards. */
  begin(): void {
    this.#starting = this.#observers?.starting() ? [] : null;
  }

  onStarted(events: readonly PendingEvent[]): void {
    if (this.#starting === null) return;
    for (const event of events) {
      if (!this.#announced.has(event) && event.kind.callsHandler) this.#starting.push(event.delivery.event);
      this.#announced.add(event);
    }
  }

  announce(): void {
    if (this.#starting?.length) this.#observers?.starting()?.(this.#starting.splice(0));
  }

  /** Its next start is a new attempt. */
  onFailed(event: PendingEvent): void {
    this.#announced.delete(event);
  }

  /** Its next start is no attempt. */
  onGivenUp(event: PendingEvent): void {
    this.#announced.add(event);
  }

  onHandled(deliveries: readonly Delivery[]): void {
    if (deliveries.length > 0) this.#observers?.handled()?.(deliveries.map(({ event }) => event));
  }
}
