/** Holds back one plugin's calls and subscriptions until their phase (plugin-apps.ts), and completes the subscriptions at its end. */

import { withSafeSubscribers } from '../../../events/shared/safe-subscribers.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { endAt } from '../../../kit/end-at.ts';
import { isAwaitedByHook } from '../../../kit/plugin-phases.ts';
import { settlesWithin } from '../../../kit/race-abort.ts';
import { Observable } from '../../../kit/rxjs.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import type { AppPhase } from '../../../pipelines/base/plugins/plugin-apps.ts';
import { RuntimeConnectionError } from '../link/http-link.ts';

/** How long a stop lets subscribers read the rest of their topics. */
const DELIVER_WITHIN_MS = 5000;
/** How long `status` shows a problem after it has last occurred. */
const PROBLEM_MS = 300_000;
const FIX = "Only get and set work in those hooks. Don't await other calls there";

export class AppGate {
  readonly #plugin: string;
  readonly #seams: Seams;
  readonly #ending = sharedAbort();
  readonly #waitingSubscriptions: (() => void)[] = [];
  readonly #waitingCalls: (() => void)[] = [];
  /** Each resolves when its subscription ends. The value is its topic, if the subscription can lag behind that. */
  readonly #readers = new Map<Promise<void>, string | null>();
  #problem: { readonly text: string; readonly untilMs: number } | null = null;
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
    return withSafeSubscribers(source, { ...this.#seams, subject, ended: this.#ending.signal, onFailed: this.#note });
  }

  /** For a source that completes by itself, after the last event of its closed topic. */
  readToEnd<Item>(source: Observable<Item>, laggingTopic: string | null): Observable<Item> {
    return new Observable((subscriber) => {
      const reading = new Promise<void>((resolve) => subscriber.add(resolve));
      this.#readers.set(reading, laggingTopic);
      subscriber.add(() => this.#readers.delete(reading));
      return source.subscribe(subscriber);
    });
  }

  async untilDelivered(): Promise<void> {
    if (this.#readers.size === 0 || (await settlesWithin(Promise.all(this.#readers.keys()), DELIVER_WITHIN_MS))) return;
    const cause = `they were not read within ${DELIVER_WITHIN_MS} ms of the stop`;
    this.#seams.log.warn(`a subscriber of plugin ${this.#plugin} may miss the last events: ${cause}`);
  }

  /** The new plugin's subscriptions begin at the topics' ends, so nobody gets what the old ones have not read. */
  onReplaced(): void {
    // The new plugin may have fixed the old one's errors.
    this.#problem = null;
    const topics = [...new Set(this.#readers.values())].filter((topic) => topic !== null);
    if (topics.length === 0) return;
    const loss = `its subscribers miss any events of topic ${topics.join(', ')} that they had not read yet`;
    const text = `a reload has replaced plugin ${this.#plugin}, so ${loss}. To miss none, use consume, or a plugin of the list plugins`;
    this.#seams.log.warn(text);
    this.#note(text);
  }

  get problem(): string | undefined {
    const problem = this.#problem;
    return problem !== null && this.#seams.clock.elapsedMs() < problem.untilMs ? problem.text : undefined;
  }

  readonly #note = (text: string): void => {
    if (this.#phase !== 'ended') this.#problem = { text, untilMs: this.#seams.clock.elapsedMs() + PROBLEM_MS };
  };

  /** They never settle. Nobody awaits a call in `apply`, so its rejection would end the process, and hide why the start has failed. */
  #dropCalls(): void {
    const { length } = this.#waitingCalls.splice(0);
    this.#hasFailed = true;
    if (length > 0)
      this.#seams.log.warn(`plugin ${this.#plugin} has not started, so its waiting calls are dropped: ${length}`);
  }
}
