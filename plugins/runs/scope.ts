/**
 * Tells where in a workflow the current code runs: in `run`, in an item of `map`, or in a step.
 *
 * It also sorts unhandled rejections. `run` may await a helper's promise days after that was rejected, and each replay rejects it
 * again, so those are only logged. All others go where a handler's go, because a scope proves nothing: a connection that a step
 * has opened keeps the step's scope for ever. If nobody listens there, they are logged instead of ending the process.
 *
 * A listener would change what Node.js does with the host's own rejections, so this wraps `process.emit`, which Node.js calls in
 * the async context of the promise.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { setImmediate } from 'node:timers';
import type { EmittedEvent } from '../../core/hooks/index.ts';
import { messageOf } from './errors.ts';

/** @param kind  the log throttles warnings that have the same kind and error */
export type Warn = (kind: string, text: string, error?: unknown) => void;

export interface Branch {
  /** The same for all branches of one call. */
  readonly group: object;
  /** How many of its requests are not settled. */
  open: number;
  hasLost?: true;
  /** It has settled or lost. */
  isOver?: true;
  /** For an item of `map` that can give up its slot. */
  readonly onHeld?: (() => void) | undefined;
  /** Its waits that have taken events. */
  readonly taken: string[];
}

export interface Scope {
  readonly warn: Warn;
  /** The branches of `race` and the items of `map` that it is in, the outermost first. */
  readonly branches?: readonly Branch[];
  /** Names the step or the undo. */
  readonly inside?: string;
  /** The attempt of that step or undo, for lines that it writes with the `log` of `run`. */
  readonly attempt?: number;
  /** For an undo: collects what it emits. */
  readonly emits?: (() => Promise<EmittedEvent>)[] | undefined;
}

export const scopes = new AsyncLocalStorage<Scope>();

const reported = new WeakSet<object>();
let isWrapped = false;
/** The runs, by their `warn`, that have continued in this turn of the event loop. */
let awake: WeakSet<Warn> | null = null;

/** Call it whenever `run` continues. Node.js reports what it leaves rejected before the next immediate. */
export function noteAwake(warn: Warn): void {
  if (awake === null) {
    awake = new WeakSet();
    setImmediate(() => {
      awake = null;
    });
  }
  awake.add(warn);
}

/** Never undone, because other libraries may wrap it after us. */
export function catchRejections(): void {
  if (isWrapped) return;
  isWrapped = true;
  const { emit } = process;
  Object.assign(process, {
    emit(this: unknown, ...args: [string, object, object]): unknown {
      const [type, subject, promise] = args;
      const passOn = (): unknown => Reflect.apply(emit, this, args);
      if (type === 'unhandledRejection') return onRejection(subject, promise, passOn);
      return (type === 'rejectionHandled' && reported.has(subject)) || passOn();
    },
  });
}

function onRejection(error: unknown, promise: object, passOn: () => unknown): unknown {
  const scope = scopes.getStore();
  if (scope === undefined) return passOn();
  if (scope.inside === undefined && awake?.has(scope.warn)) reportRejection(error);
  else if (passOn()) return true;
  else if (process.listenerCount('uncaughtException') > 0) return false;
  else {
    const where = `in ${scope.inside ?? 'run'}, or on a connection or timer that it has opened`;
    scope.warn('stray', `a promise was rejected ${where}, and nothing awaited it: ${messageOf(error)}`, error);
  }
  reported.add(promise);
  return true;
}

export function reportRejection(error: unknown): void {
  const text = `a promise was rejected, and nothing has awaited it yet: ${messageOf(error)}`;
  scopes.getStore()?.warn('rejection', text, error);
}
