/**
 * A member of a consumer group whose reader is in another process (remote/remote-member.ts). It sends deliveries ahead, up to
 * `unackedMax`, and tells the reader which of them it has lost, and which partitions wait for its release.
 *
 * A frozen reader keeps its connection open. So the member leaves the group once the reader is silent for a session timeout (E431).
 * Work that blocks the reader's event loop looks the same, and must not repeat forever. So a group's only member stays, and a reader
 * that has woken up before gets twice the time that it took.
 */

import { randomUUID } from 'node:crypto';
import type { Delivery } from '../../../../core/events/contracts.ts';
import { recordsJsonOf } from '../../../../core/events/envelope/record-json.ts';
import type { DeliverySource, HoldUp, OpenConsumer } from '../../../events/topics.ts';
import { PULL_MAX, STOP_TIMEOUT_MS } from '../../../events/topics.ts';
import { settlesWithin } from '../../../kit/race-abort.ts';
import type { DeliveriesPiece } from '../../calls/link/messages.ts';

/** We count silence in ticks of a timer, so that a freeze of this process does not count against the reader. */
const SESSION_TICKS = 10;

interface RelayOptions {
  readonly unackedMax: number;
  readonly sessionTimeoutMs: number;
  readonly warn: (text: string) => void;
}

export class RelayedMember implements OpenConsumer {
  /** Random, and only its reader knows it. */
  readonly id = randomUUID();
  readonly source: DeliverySource;
  isWork = false;
  readonly #unackedMax: number;
  readonly #sessionTimeoutMs: number;
  readonly #warn: (text: string) => void;
  /** Deliveries that are sent and not acknowledged, by their number. */
  readonly #out = new Map<number, Delivery>();
  #sent = 0;
  #unsent: readonly Delivery[] = [];
  #isPulling = false;
  #hasChanged = false;
  #end: { readonly error?: unknown } | null = null;
  #wake = (): void => {};
  #stopTimeoutMs = STOP_TIMEOUT_MS;
  /** During a stop, the partitions in which the reader may still be working. */
  #awaited: Set<number> | null = null;
  #commits = 0;
  #ticker: NodeJS.Timeout | undefined;
  #silentTicks = 0;
  #silentTicksMax = SESSION_TICKS;
  #onFinished = (): void => {};
  #finishing: Promise<boolean> | null = null;

  constructor(source: DeliverySource, { unackedMax, sessionTimeoutMs, warn }: RelayOptions) {
    this.source = source;
    this.#unackedMax = unackedMax;
    this.#sessionTimeoutMs = sessionTimeoutMs;
    this.#warn = warn;
    source.onChange(() => this.#onChange());
    void source.ended.then(() => this.#endWith({}));
  }

  /** The first piece comes at once. Ends when the source does. */
  async *pieces(): AsyncGenerator<DeliveriesPiece> {
    while (this.#end === null) {
      yield this.#nextPiece();
      while (this.#end === null && !this.#hasChanged && this.#unsent.length === 0) {
        this.#pull();
        await new Promise<void>((resolve) => (this.#wake = resolve));
      }
    }
    if ('error' in this.#end) throw this.#end.error;
  }

  /** Resolves after the commit, with the numbers that were not outstanding. */
  async acknowledge(numbers: readonly number[]): Promise<readonly number[]> {
    this.#silentTicks = 0;
    const deliveries: Delivery[] = [];
    const lost: number[] = [];
    for (const number of numbers) {
      const delivery = this.#out.get(number);
      if (delivery !== undefined && this.source.isOut(delivery)) deliveries.push(delivery);
      else lost.push(number);
      this.#out.delete(number);
    }
    this.#wake();
    this.#commits += 1;
    try {
      await this.source.settle(deliveries);
      return lost;
    } finally {
      this.#commits -= 1;
      this.#checkFinished();
    }
  }

  /** The first one starts the timer. */
  onHeartbeat(longestGapMs: number): void {
    const tickMs = this.#sessionTimeoutMs / SESSION_TICKS;
    this.#silentTicksMax = Math.max(SESSION_TICKS, Math.ceil((2 * longestGapMs) / tickMs));
    this.#silentTicks = 0;
    if (this.#end !== null) return;
    this.#ticker ??= setInterval(() => this.#onTick(tickMs), tickMs).unref();
  }

  reportHoldUp(number: number, holdUp: HoldUp): void {
    const delivery = this.#out.get(number);
    if (delivery !== undefined) this.source.reportHoldUp(delivery, holdUp);
  }

  /** The reader is a `consume`. */
  handOverWithin(ms: number): void {
    this.isWork = true;
    this.#stopTimeoutMs = ms;
    this.source.handOverWithin(ms);
    this.#onChange();
  }

  release(partitions: readonly number[]): void {
    this.source.release(partitions);
    for (const partition of partitions) this.#awaited?.delete(partition);
    this.#checkFinished();
  }

  /** Always resolves with true: if the reader in the other process is late, that is no failure of this process's stop. */
  finish(): Promise<boolean> {
    this.#finishing ??= this.#finish();
    return this.#finishing;
  }

  async #finish(): Promise<true> {
    const finished = new Promise<void>((resolve) => (this.#onFinished = resolve));
    this.#awaited = new Set(this.source.partitions());
    this.#onChange();
    const ms = this.#stopTimeoutMs;
    if (!(await settlesWithin(finished, ms)))
      this.#warn(`has not acknowledged its events within ${ms} ms of the stop, so the group gets them again`);
    return true;
  }

  /** A reader that has acknowledged everything is finished, even before it releases its partitions. */
  #checkFinished(): void {
    const awaited = this.#awaited;
    if (awaited === null) return;
    const isOpen = (delivery: Delivery): boolean => awaited.has(delivery.partition) && this.source.isOut(delivery);
    if (this.#end !== null || (this.#commits === 0 && !this.#out.values().some(isOpen))) this.#onFinished();
  }

  #onTick(tickMs: number): void {
    this.#silentTicks += 1;
    if (this.#silentTicks <= this.#silentTicksMax) return;
    const forMs = Math.round((this.#silentTicks - 1) * tickMs);
    const cause = `its process was frozen or unreachable for ${forMs} ms`;
    const [oldest] = this.#out.keys();
    if (oldest !== undefined) this.reportHoldUp(oldest, { events: 1, forMs, error: cause });
    if (!this.source.isAlone?.()) this.#expire(cause);
    else if (this.#silentTicks === this.#silentTicksMax + 1)
      this.#warn(`keeps its partitions only until another member joins: ${cause}`);
  }

  #expire(cause: string): void {
    this.#warn(`loses its partitions, and the group gets its open events again: ${cause}`);
    this.#endWith({ error: new Error(`it has lost its partitions, because ${cause}`) });
    // The stream may be full, and would then end only when the reader wakes up.
    this.source.close().catch(() => {}); // the event log has closed
  }

  #nextPiece(): DeliveriesPiece {
    const { source } = this;
    const isStopping = this.#awaited !== null;
    const lost = this.#hasChanged ? [...this.#out].flatMap(([number, one]) => (source.isOut(one) ? [] : number)) : [];
    for (const number of lost) this.#out.delete(number);
    const deliveries = isStopping ? [] : this.#unsent.filter((delivery) => source.isOut(delivery));
    for (const delivery of deliveries) this.#out.set(this.#sent++, delivery);
    [this.#unsent, this.#hasChanged] = [[], false];
    return {
      member: this.id,
      partitions: source.partitions(),
      leaving: isStopping ? source.partitions() : source.leaving(),
      lag: source.lag(),
      lost,
      handsOver: this.isWork,
      sessionTimeoutMs: this.#sessionTimeoutMs,
      deliveries,
      records: recordsJsonOf(deliveries.map(({ event }) => event)),
    };
  }

  #pull(): void {
    const room = this.#unackedMax - this.#out.size;
    if (this.#isPulling || room <= 0 || this.#awaited !== null) return;
    this.#isPulling = true;
    this.source.pull(Math.min(room, PULL_MAX)).then(
      (pulled) => {
        if (pulled === null) return this.#endWith({});
        [this.#unsent, this.#isPulling] = [pulled, false];
        this.#wake();
      },
      (error: unknown) => this.#endWith({ error }),
    );
  }

  #onChange(): void {
    this.#hasChanged = true;
    this.#wake();
    this.#checkFinished();
  }

  #endWith(end: { readonly error?: unknown }): void {
    this.#end ??= end;
    clearInterval(this.#ticker);
    this.#onChange();
  }
}
