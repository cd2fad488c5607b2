/**
 * One call of `run`, from the top. It collects what `run` asks for, and settles nothing by itself: the caller settles one request at a
 * time, and lets `run` come to rest in between. So `run` sees the same order in every replay.
 */

import { nextTick } from 'node:process';
import { type EventInit, NonRetryableError, type TopicRef } from '../../core/hooks/index.ts';
import type { StepCall, StepOptions, WaitOptions, WorkflowContext } from './context.ts';
import { labelOf, type StepRecord } from './run-state.ts';

type Details =
  | { readonly kind?: undefined; readonly action: (call: StepCall) => unknown; readonly options: StepOptions }
  | { readonly kind: 'sleep'; readonly ms: number }
  | { readonly kind: 'waitFor'; readonly options: WaitOptions }
  | { readonly kind: 'emit'; readonly topic: TopicRef; readonly event: EventInit };

/** A call of `step`, `sleep`, `waitFor` or `emit`. */
export type Request = Details & {
  readonly name: string;
  readonly nth: number | undefined;
  /** See `idOf`. */
  readonly id: string;
  readonly promise: WatchedPromise;
};
export type StepRequest = Request & { readonly kind?: undefined };

export type Outcome = { readonly value: unknown } | { readonly error: unknown };

/** The workflow's code is wrong, so a retry cannot help. */
export class Mistake extends NonRetryableError {}

/** Identifies a step within its run. */
export function idOf({ kind, name, nth }: Pick<StepRecord, 'kind' | 'name' | 'nth'>): string {
  return `${kind ?? 'step'}:${nth ?? 1}:${name}`;
}

/** Knows whether it was awaited. `await` calls `then` only on objects that are not native promises. */
class WatchedPromise implements Promise<never> {
  readonly [Symbol.toStringTag] = 'Promise';
  isAwaited = false;
  settle: (outcome: Outcome) => void = () => {};
  readonly #outcome = new Promise<Outcome>((resolve) => {
    this.settle = resolve;
  });

  // biome-ignore lint/suspicious/noThenProperty: it stands for a promise
  then<Value, Caught>(
    onValue?: ((value: never) => Value | PromiseLike<Value>) | null,
    onError?: ((error: unknown) => Caught | PromiseLike<Caught>) | null,
  ): Promise<Value | Caught> {
    this.isAwaited = true;
    // The signatures of `WorkflowContext` say what the value is.
    const next = this.#outcome.then(valueOrThrow).then(onValue as (value: unknown) => Value, onError);
    // `run` may be suspended before it awaits this.
    next.catch(() => {});
    return next;
  }

  catch<Caught>(onError?: ((error: unknown) => Caught | PromiseLike<Caught>) | null): Promise<Caught> {
    return this.then((value) => value, onError);
  }

  finally(onEnd?: (() => void) | null): Promise<never> {
    return this.then<never, never>().finally(onEnd);
  }
}

function valueOrThrow(outcome: Outcome): unknown {
  if ('error' in outcome) throw outcome.error;
  return outcome.value;
}

export const RETRY_OPTIONS = ['attempts', 'delayMs', 'maxDelayMs', 'unavailableMs', 'timeoutMs'];
const STEP_OPTIONS = [...RETRY_OPTIONS, 'undo'];
const WAIT_OPTIONS = ['timeoutMs', 'schema'];
const NUMBERS = [...RETRY_OPTIONS, 'ms', 'keepMs'];
/** A thousand years: a timer's time must have a year of four digits. */
const DURATION_MAX_MS = 1000 * 365 * 86_400_000;
const NAME_MAX = 200;

export class Replay {
  /** How `run` has ended; null while it waits. */
  outcome: Outcome | null = null;
  /** Names the steps that are running. `run` rests meanwhile, so a request can only come from inside them. */
  running: string | null = null;
  /** All requests, in order. */
  readonly requests: Request[] = [];
  /** The requests that `run` waits for, by the id of the first with their name. */
  readonly open = new Map<string, Request>();
  readonly #counts = new Map<string, number>();
  /** How many requests there were when `run` last continued. */
  #earlier = 0;
  /** Whether a wait has overlapped with another request. `run` may then hold a resolved promise, which wins a later race at once. */
  #hasOverlapped = false;
  #onLate: ((text: string) => void) | null = null;
  readonly #reserved: readonly unknown[];

  /** @param reserved  the event types that never reach a `waitFor` */
  constructor(reserved: readonly unknown[]) {
    this.#reserved = reserved;
  }

  start<Options>(run: (context: WorkflowContext<Options>) => unknown, key: string, options: Options): void {
    const context: WorkflowContext<Options> = {
      key,
      options,
      step: (name: string, action: (call: StepCall) => unknown, options: StepOptions = {}) =>
        this.#request(name, { action, options }),
      sleep: (name, ms) => this.#request(name, { kind: 'sleep', ms }),
      waitFor: (type: string, options: WaitOptions = {}) => this.#request(type, { kind: 'waitFor', options }),
      emit: (name, topic, event) => void this.#request(name, { kind: 'emit', topic, event }),
    };
    new Promise((resolve) => resolve(run(context))).then(
      (value) => this.end(this.#notAwaited() ?? { value }),
      (error: unknown) => this.end({ error }),
    );
  }

  /** Resolves when `run` can go no further: a tick that a microtask requests comes after all other microtasks. */
  rest(): Promise<void> {
    return new Promise((resolve) => queueMicrotask(() => nextTick(resolve)));
  }

  settle(request: Request, outcome: Outcome): void {
    this.#hasOverlapped ||= this.open.size > 1 && [...this.open.values()].some(({ kind }) => kind !== undefined);
    this.open.delete(idOf({ kind: request.kind, name: request.name }));
    this.#earlier = this.requests.length;
    request.promise.settle(outcome);
  }

  /** The first outcome counts, so `run` cannot catch a mistake. */
  end(outcome: Outcome): void {
    this.outcome ??= outcome;
  }

  /** Leaves `run` waiting forever, to be garbage-collected. */
  close(onLate: (text: string) => void): void {
    this.#onLate = onLate;
  }

  #request(name: string, details: Details): WatchedPromise {
    const { kind } = details;
    const first = idOf({ kind, name });
    const promise = new WatchedPromise();
    if (this.running !== null) {
      throw new Mistake(
        `${labelOf({ kind, name })} is called inside ${this.running}: call it from run, or use a plain function inside the step`,
      );
    }
    this.#onLate?.(
      `${labelOf({ kind, name })} is ignored, because run has already ended or paused: await only step, sleep and waitFor in run`,
    );
    if (this.outcome !== null || this.#onLate !== null) return promise;
    const fault = this.open.has(first)
      ? 'is called while another with that name is unfinished: give each its own name, or await the first promise again'
      : faultIn(name, details, this.#reserved);
    if (fault !== null) {
      this.end({ error: new Mistake(`${labelOf({ kind, name })} ${fault}`) });
      return promise;
    }
    const count = (this.#counts.get(first) ?? 0) + 1;
    this.#counts.set(first, count);
    const nth = count === 1 ? undefined : count;
    const request = { name, nth, id: idOf({ kind, name, nth }), promise, ...details };
    this.requests.push(request);
    if (kind !== 'emit') this.open.set(first, request);
    return promise;
  }

  /** The loser of a race was awaited, and was requested before the winner resolved. */
  #notAwaited(): Outcome | null {
    const request = this.requests.find(
      ({ kind, promise }, at) =>
        (kind === undefined || kind === 'sleep') &&
        (!promise.isAwaited || (at >= this.#earlier && !this.#hasOverlapped)),
    );
    if (request === undefined) return null;
    const fix = 'put await before it, and use for...of or Promise.all instead of forEach';
    return { error: new Mistake(`${labelOf(request)} is not awaited: ${fix}`) };
  }
}

function faultIn(name: unknown, details: Details, reserved: readonly unknown[]): string | null {
  if (typeof name !== 'string' || name === '' || name.length > NAME_MAX)
    return `needs a name of 1 to ${NAME_MAX} characters as its first argument`;
  switch (details.kind) {
    case undefined:
      if (typeof details.action === 'function') return faultInOptions(details.options, STEP_OPTIONS);
      return 'needs a function as its second argument: write () => work(), not work()';
    case 'waitFor':
      if (!reserved.includes(name)) return faultInOptions(details.options, WAIT_OPTIONS);
      return 'would wait forever, because that type is startOn or cancelOn: use another type';
    case 'sleep':
      return details.ms === undefined ? 'needs a number of milliseconds' : faultInNumbers(details);
    case 'emit':
      if (details.topic && typeof details.event?.type === 'string') return null;
      return 'needs a topic and an event with a type: write emit(name, topic, { type, data })';
  }
}

/** A misspelled option would otherwise show only in production, as a missing undo or a wait without end. */
export function faultInOptions(options: unknown, known: readonly string[]): string | null {
  if (typeof options !== 'object' || options === null) return 'needs an object for its options, as in { timeoutMs }';
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown !== undefined) return `has no option ${JSON.stringify(unknown)}: use ${known.join(', ')}`;
  if ('undo' in options && options.undo !== undefined && typeof options.undo !== 'function')
    return 'needs a function for undo: write () => work(), not work()';
  return faultInNumbers(options);
}

/** A negative duration is over at once, so a deadline that has passed needs no special case. */
export function faultInNumbers(options: object): string | null {
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || !NUMBERS.includes(name)) continue;
    if (name === 'attempts' && !(value >= 1)) return `needs at least 1 for attempts, found ${value}`;
    if (typeof value !== 'number' || (name !== 'attempts' && !(Math.abs(value) <= DURATION_MAX_MS)))
      return `needs a finite number for ${name}, found ${typeof value === 'number' ? value : `a ${typeof value}`}`;
  }
  return null;
}
