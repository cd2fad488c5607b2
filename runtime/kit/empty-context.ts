/**
 * Runs code outside every `AsyncLocalStorage`. Frameworks keep a request's cookies and user there, and whatever a request starts
 * inherits them.
 *
 * Node.js can only capture the current context, and a request may be what loads this module. So the stores are removed from the
 * captured one.
 */

import { AsyncResource } from 'node:async_hooks';

/** Where a resource has the stores: by default, and with `--no-async-context-frame`. */
const STORES = ['context_frame', 'kAsyncLocalStorageContext'];

const EMPTY = new AsyncResource('threadkeeper');
for (const symbol of Object.getOwnPropertySymbols(EMPTY))
  if (STORES.includes(symbol.description ?? '')) Reflect.set(EMPTY, symbol, undefined);

export function inEmptyContext<Result>(act: () => Result): Result {
  // A new resource each time, because `enterWith` writes to the current one.
  return EMPTY.runInAsyncScope(() => new AsyncResource('threadkeeper').runInAsyncScope(act));
}
