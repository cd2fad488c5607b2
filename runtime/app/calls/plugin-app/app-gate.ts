/** Holds back one plugin's calls and subscriptions until their phase (plugin-apps.ts), and completes the subscriptions at its end. */

import { withSafeSubscribers } from '../../../events/shared/safe-subscribers.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { settlesWithin } from '../../../events/topics/consume/open-consumers.ts';
import { endAt } from '../../../kit/end-at.ts';
import { isAwaitedByHook } from '../../../kit/plugin-phases.ts';
import { Observable } from '../../../kit/rxjs.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import type { AppPhase } from '../../../pipelines/base/plugins/plugin-apps.ts';
import { RuntimeConnectionError } from '../link/http-link.ts';

/** How long a stop lets subscribers read the rest of their topics. */
const DELIVER_WITHIN_MS = 5000;
const FIX = "Only get and set work in those hooks. Don't await other calls there";

export class AppGate {
  readonly #plugin: string;
  readonly #seams: Seams;
  readonly #ending = sharedAbort();
  readonly #waitingSubscriptions: (() => void)[] = [];
  readonly #waitingCalls: (() => void)[] = [];
  /** Each resolves when its subscription ends. */
  readonly #readers = new Set<Promise<void>>();
  #phase: AppPhase = 'loaded';
  /** The end has come instead of the start. */
  #hasFailed = false;

  constructor(plugin: string, seams: Seams) {
    this.#plugin = plugin;
    this.#seams = seams;
  }

  get holdsCalls(): boolean {
    return this.#phase === 'loaded' || this.#phase === 'connected';
  }

  enter(phase: AppPhase): void {
    if (phase === 'ended' && this.holdsCalls) this.#dropCalls();
    this.#phase = phase;
    if (phase === 'ended') this.#ending.abort();
    if (phase !== 'loaded') for (const begin of this.#waitingSubscriptions.splice(0)) begin();
    if (!this.holdsCalls) for (const call of this.#waitingCalls.splice(0)) call();
  }

  /** Makes the call after the start. Calls keep their order. */
  async call<Result>(act: () => Promise<Result>): Promise<Result> {
    if (this.#hasFailed)
      throw new RuntimeConnectionError('CLOSED', `plugin ${this.#plugin} has not started, so it cannot call its app`);
    if (!this.holdsCalls) return await act();
    const result = new Promise<Result>((resolve) => this.#waitingCalls.push(() => resolve(this.call(act))));
    // We don't refuse it, because the hook may be racing it against a timer.
    if (await isAwaitedByHook())
      this.#seams.log.warn(
        `plugin ${this.#plugin} awaits a call of its app, whose start waits for the hooks init and start. ${FIX}`,
      );
    return await result;
  }

  /** Subscribes before events flow, and completes at the end. @param last  see `endAt` */
  whileRunning<Item>(create: () => Observable<Item>, last?: Item): Observable<Item> {
    const created = new Observable<Item>((subscriber) => create().subscribe(subscriber));
    const connected = new Observable<Item>((subscriber) => {
      const begin = (): void => {
        if (!subscriber.closed) created.subscribe(subscriber);
      };
      if (this.#phase === 'loaded') this.#waitingSubscriptions.push(begin);
      else begin();
    });
    return endAt(this.#ending.signal, connected, last);
  }

  /** An error that the plugin does not handle is logged. RxJS would end the process, with all its pipelines. */
  guarded<Item>(what: string, source: Observable<Item>): Observable<Item> {
    const subject = `a subscription of plugin ${this.#plugin} to ${what}`;
    return withSafeSubscribers(source, { ...this.#seams, subject, ended: this.#ending.signal });
  }

  /** For a source that completes by itself, after the last event of its closed topic. */
  readToEnd<Item>(source: Observable<Item>): Observable<Item> {
    return new Observable((subscriber) => {
      const reading = new Promise<void>((resolve) => subscriber.add(resolve));
      this.#readers.add(reading);
      subscriber.add(() => this.#readers.delete(reading));
      return source.subscribe(subscriber);
    });
  }

  async untilDelivered(): Promise<void> {
    if (this.#readers.size === 0 || (await settlesWithin(Promise.all(this.#readers), DELIVER_WITHIN_MS))) return;
    const cause = `they were not read within ${DELIVER_WITHIN_MS} ms of the stop`;
    this.#seams.log.warn(`a subscriber of plugin ${this.#plugin} may miss the last events: ${cause}`);
  }

  /** They never settle. Nobody awaits a call in `apply`, so its rejection would end the process, and hide why the start has failed. */
  #dropCalls(): void {
    const { length } = this.#waitingCalls.splice(0);
    this.#hasFailed = true;
    if (length > 0)
      this.#seams.log.warn(`plugin ${this.#plugin} has not started, so its waiting calls are dropped: ${length}`);
  }
}
