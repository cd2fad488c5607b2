/**
 * Tells where in a workflow the current code runs: in `run`, in an item of `map`, or in a step.
 *
 * It also keeps a workflow's unhandled rejections from ending the process. `run` may await a helper's promise days after that was
 * rejected, and each replay rejects it again. A listener would change what Node.js does with the host's own rejections, so this
 * wraps `process.emit`, which Node.js calls in the async context of the promise.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import type { EmittedEvent } from '../../core/hooks/index.ts';
import { messageOf } from './errors.ts';

/** @param kind  repeated warnings of one kind are logged only now and then */
export type Warn = (kind: string, text: string, error?: unknown) => void;

export interface Scope {
  readonly warn: Warn;
  /** By call of `map`: the index of the item. */
  readonly items?: ReadonlyMap<object, number>;
  /** Names the step or the undo. */
  readonly inside?: string;
  /** For an undo: collects what it emits. */
  readonly emits?: (() => Promise<EmittedEvent>)[] | undefined;
}

export const scopes = new AsyncLocalStorage<Scope>();

const reported = new WeakSet<object>();
let isWrapped = false;

/** Never undone, because other libraries may wrap it after us. */
export function catchRejections(): void {
  if (isWrapped) return;
  isWrapped = true;
  const { emit } = process;
  Object.assign(process, {
    emit(this: unknown, ...args: [string, object, object]): unknown {
      return isOurs(...args) || Reflect.apply(emit, this, args);
    },
  });
}

function isOurs(type: string, subject: object, promise: object): boolean {
  if (type === 'rejectionHandled') return reported.has(subject);
  if (type !== 'unhandledRejection' || scopes.getStore() === undefined) return false;
  reported.add(promise);
  reportRejection(subject);
  return true;
}

export function reportRejection(error: unknown): void {
  const text = `a promise was rejected, and nothing has awaited it yet: ${messageOf(error)}`;
  scopes.getStore()?.warn('rejection', text, error);
}
