/**
 * Keeps a subscriber's mistake from ending the process. A watch delivers what an operator has typed, and RxJS turns every error that
 * nobody handles into an uncaught exception. The same value would then end the next start too.
 *
 *     a callback throws or rejects          ──▶ it is logged, and the subscription continues
 *     an operator of `pipe` fails, and the  ──▶ it is logged, and the subscription starts again after a pause, until a value passes
 *       subscriber has no error callback
 *     the same behind `combineLatest` or    ──▶ it is logged, if it is thrown while the value is delivered
 *       another function that makes its own observable
 */

import type { Observer, Operator, Subscriber } from 'rxjs';
// Every pool thread loads this file, so it leaves out the rest of kit/rxjs.ts.
import { Observable } from 'rxjs/internal/Observable';
import { isSubscription, Subscription } from 'rxjs/internal/Subscription';
import { timeoutProvider } from 'rxjs/internal/scheduler/timeoutProvider';
import { failureOf } from '../../../core/events/results/failure.ts';
import type { Clock, PluginLog } from '../../../core/hooks/steps.ts';
import { hasCode } from '../../../core/kit/errors.ts';

const AGAIN_MS = 1000;

interface SafetyOptions {
  /** Names the subscription in the log. */
  readonly subject: string;
  readonly log: Pick<PluginLog, 'warn'>;
  readonly clock: Pick<Clock, 'wait'>;
  /** From then on, the source has completed. A failed subscription completes too, instead of starting again. */
  readonly ended?: AbortSignal;
  /** Gets the line for each error, also for a repeated one that is not logged. */
  readonly onFailed?: (text: string) => void;
}

export function withSafeSubscribers<Item>(source: Observable<Item>, options: SafetyOptions): Observable<Item> {
  // A handle's `get$` builds its observable with the constructor of ours, and passes only `subscribe`.
  class Safe extends SafeObservable<Item> {
    constructor(subscribe: (subscriber: Subscriber<Item>) => Subscription) {
      super(options, subscribe);
    }
  }
  return new Safe((subscriber) => {
    const report = reporterOf(options);
    return source.subscribe({
      next: (item) => catchUnhandled(() => subscriber.next(item), report),
      error: (error: unknown) => subscriber.error(error),
      complete: () => subscriber.complete(),
    });
  });
}

type Callback<Value> = ((value: Value) => void) | null;

class SafeObservable<Item> extends Observable<Item> {
  readonly #options: SafetyOptions;

  constructor(options: SafetyOptions, subscribe?: (subscriber: Subscriber<Item>) => Subscription) {
    super(subscribe);
    this.#options = options;
  }

  /** Operators call it, so the result of `pipe` is safe too. */
  override lift<Next>(operator?: Operator<Item, Next>): Observable<Next> {
    return Object.assign(new SafeObservable<Next>(this.#options), { source: this, operator });
  }

  override subscribe(
    first?: Partial<Observer<Item>> | Callback<Item>,
    error?: Callback<unknown>,
    complete?: (() => void) | null,
  ): Subscription {
    // An operator's subscriber passes errors on to the end of its chain.
    if (isSubscription(first)) return super.subscribe(first as Observer<Item>);
    const observer = typeof first === 'object' && first !== null ? first : { next: first, error, complete };
    const report = reporterOf(this.#options);
    const whole = new Subscription();
    const catchThrown = (callback: () => unknown): void => {
      // The executor runs at once, and turns a throw into a rejection.
      new Promise((resolve) => resolve(callback())).catch(report);
    };
    const next = (item: Item): void => catchThrown(() => observer.next?.(item));
    const end = (tell: () => void): void => {
      whole.unsubscribe();
      tell();
    };
    const { clock, ended } = this.#options;
    const onComplete = (): void => end(() => catchThrown(() => observer.complete?.()));
    const stopListening = (): void => ended?.removeEventListener('abort', onComplete);
    const onError = (cause: unknown): void => {
      if (observer.error) return end(() => observer.error?.(cause));
      report(cause);
      // A stopped app has no later values.
      if (hasCode(cause, 'CLOSED') || ended?.aborted) return whole.unsubscribe();
      pauseIn(whole, clock, start);
      if (!whole.closed) ended?.addEventListener('abort', onComplete);
    };
    const start = (): void => {
      stopListening();
      whole.add(super.subscribe({ next, error: onError, complete: onComplete }));
    };
    whole.add(stopListening);
    start();
    return whole;
  }
}

/** Calls `act` after a pause, unless the subscription ends first. */
export function pauseIn(subscription: Subscription, clock: SafetyOptions['clock'], act: () => void): void {
  const pause = new AbortController();
  const stop = (): void => pause.abort(null);
  subscription.add(stop);
  clock.wait(AGAIN_MS, pause.signal).then(
    () => {
      subscription.remove(stop);
      act();
    },
    () => {}, // unsubscribed
  );
}

/** Logs an error unless it repeats the last one. */
function reporterOf({ subject, log, onFailed }: SafetyOptions): (error: unknown) => void {
  let logged: string | null = null;
  return (error) => {
    const { message, stack } = failureOf(error);
    const text = `${subject} has failed: ${message}`;
    if (message !== logged) log.warn(text, stack);
    onFailed?.(text);
    logged = message;
  };
}

/** RxJS throws an unhandled error from a timer, which it starts through this provider and for nothing else. */
function catchUnhandled(deliver: () => void, report: (error: unknown) => void): void {
  const { delegate } = timeoutProvider;
  const throwers: (() => void)[] = [];
  const setTimeout = (thrower: () => void): number => throwers.push(thrower);
  timeoutProvider.delegate = { setTimeout, clearTimeout() {} };
  try {
    deliver();
  } finally {
    timeoutProvider.delegate = delegate;
  }
  for (const thrower of throwers) new Promise(thrower).catch(report);
}
