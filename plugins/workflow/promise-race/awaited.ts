/**
 * The promises that `run` gets. They notice whether they are awaited, and whether they have lost a race.
 *
 * `await` and the functions of `Promise` read a promise's `constructor`. If that is `Promise`, those functions call its `then`
 * directly. A race passes the same `resolve` to all its members, and `Promise.all` only the same `reject`. So once a shared
 * callback is called, nothing listens to the other members any more.
 */

import { reportRejection } from '../../runs/scope.ts';
import { StepError } from '../context.ts';

type Callback<Value, Next> = ((value: Value) => Next | PromiseLike<Next>) | null | undefined;

/** By callback: the promises that share it. */
const groups = new WeakMap<object, PromiseUse[]>();

/** How `run` uses a promise, and those that it has derived from it with `then`. */
export class PromiseUse {
  isAwaited = false;
  /** The members of its latest `Promise.all` or race. */
  siblings: readonly PromiseUse[] = [];
  /** It has won a race, or has given its value to `Promise.all`. */
  isReceived = false;
  awaits = 0;
  joins = 0;
  losses = 0;
  /** How many of its `then` chains are not awaited. Their callbacks may still resolve another promise. */
  looseEnds = 0;
  onAwait: (() => void) | undefined;

  /** Whether the promise has lost a race. It becomes false when `run` awaits the promise again. */
  get hasLost(): boolean {
    return !this.isReceived && this.losses > 0 && this.losses >= Math.max(this.awaits, this.joins);
  }
}

export class AwaitedPromise<Value> extends Promise<Value> {
  readonly #plain: Promise<Value>;
  readonly #use: PromiseUse;
  /** It comes from `then` or `finally`, and nothing listens to it. A callback's error is logged nowhere else. */
  #endsChain: boolean;

  static {
    Object.defineProperty(AwaitedPromise.prototype, 'constructor', {
      get(this: object) {
        if (#use in this && this.#use !== undefined) {
          this.#use.isAwaited = true;
          this.#use.awaits += 1;
          this.#use.onAwait?.();
          this.#extend();
        }
        return Promise;
      },
    });
  }

  constructor(plain: Promise<Value>, use: PromiseUse, endsChain = false) {
    super((resolve, reject) => void plain.then(resolve, reject));
    // `run` may be suspended before it awaits this.
    super.then(undefined, (error) => this.#endsChain && !(error instanceof StepError) && reportRejection(error));
    this.#plain = plain;
    this.#use = use;
    this.#endsChain = endsChain;
    if (endsChain) use.looseEnds += 1;
  }

  #extend(): void {
    if (this.#endsChain) this.#use.looseEnds -= 1;
    this.#endsChain = false;
  }

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then<Next = Value, Caught = never>(
    onValue?: Callback<Value, Next>,
    onError?: Callback<unknown, Caught>,
  ): Promise<Next | Caught> {
    const use = this.#use;
    use.isAwaited = true;
    this.#extend();
    if (!isBuiltIn(onValue) || !isBuiltIn(onError))
      return new AwaitedPromise(this.#plain.then(onValue, onError), use, true);
    const [fulfilled, rejected] = [join(onValue, use), join(onError, use)];
    use.joins += 1;
    use.siblings = rejected;
    this.#plain.then(
      () => win(use, fulfilled, rejected),
      () => win(use, rejected, fulfilled),
    );
    return this.#plain.then(onValue, onError);
  }

  override finally(onEnd?: (() => void) | null): Promise<Value> {
    this.#use.isAwaited = true;
    this.#extend();
    return new AwaitedPromise(this.#plain.finally(onEnd), this.#use, true);
  }
}

function isBuiltIn(callback: unknown): callback is object {
  return typeof callback === 'function' && callback.name === '' && String(callback).endsWith('{ [native code] }');
}

function join(callback: object, use: PromiseUse): PromiseUse[] {
  const members = groups.getOrInsert(callback, []);
  members.push(use);
  return members;
}

/** @param other  the group of the winner's other callback, which can no longer decide anything */
function win(winner: PromiseUse, members: PromiseUse[], other: PromiseUse[]): void {
  if (members.length > 0) winner.isReceived = true;
  if (members.length < 2) return;
  for (const member of members.splice(0)) if (member !== winner) member.losses += 1;
  other.length = 0;
}
