/**
 * Runs code outside every `AsyncLocalStorage`. Frameworks keep a request's cookies and user there, and whatever a request starts
 * inherits them.
 *
 * Node.js can only capture the current context, and a request may be what loads this module. So the stores are removed from the
 * captured one. Where they cannot be found, as in Bun, the context of the import remains.
 */

import { AsyncResource } from 'node:async_hooks';

/** Up to Node.js 22, a resource has one property for each storage. Later, it has one for all. */
const STORES = ['kResourceStore', 'context_frame'];

const EMPTY = new AsyncResource('threadkeeper');
for (const symbol of Object.getOwnPropertySymbols(EMPTY))
  if (STORES.includes(symbol.description ?? '')) Reflect.set(EMPTY, symbol, undefined);

export function inEmptyContext<Result>(act: () => Result): Result {
  // A new resource each time, because `enterWith` writes to the current one.
  return EMPTY.runInAsyncScope(() => new AsyncResource('threadkeeper').runInAsyncScope(act));
}
