/**
 * Finds the module whose top level has led to a server, if that listens only in a later callback, as Fastify's does.
 *
 * The stack no longer shows the module by then. So each promise, timer and socket that a top level creates is marked with its module,
 * and passes that on. This slows down all promises of the thread, so we look only while marked work is unfinished, and not for long.
 * Code that shows no `listen` rarely has a server, so its watch also ends with a budget. taken-ports.ts covers a server that it misses.
 */

import { createHook, executionAsyncId, executionAsyncResource } from 'node:async_hooks';
import { propertiesOf } from '../../../../core/kit/properties.ts';

const LOOK_MS = 30_000;
const CHECK_EVERY_MS = 50;
const LISTEN_CALL = /\blisten\s*\(/;
/** Reading the stack costs as much as following this many resources. */
const LOOK_COST = 60;
/** Types of resources that have run before the next check, or call back only through a request. */
const NEVER_AWAITED = /^(?:TickObject|Microtask|FILEHANDLE|DIRHANDLE)$/;
/** Types of resources that call back once. */
const REQUEST = /REQ/;

/** In resources, for all watches of the process. It is worth about a tenth of a second. */
let budget = 60_000;

interface Origin {
  hasOpenedSocket?: boolean;
}

interface Work {
  readonly origin: Origin;
  readonly type: string;
  readonly resource: object;
}

/**
 * Settles like `load`.
 * @param evaluating  returns the notes of the module whose top level is running, if it matters
 * @param texts  the code that `load` imports
 */
export async function watchingLateServers<Result>(
  load: () => Promise<Result>,
  evaluating: () => Origin | undefined,
  texts: readonly string[],
): Promise<Result> {
  const isOnBudget = !texts.some((text) => LISTEN_CALL.test(text));
  const watch = new ServerWatch(evaluating, isOnBudget);
  try {
    return await watch.begin(load);
  } finally {
    watch.endWhenIdle();
  }
}

class ServerWatch {
  readonly #evaluating: () => Origin | undefined;
  readonly #isOnBudget: boolean;
  /** Null: it belongs to the import, but to no module that matters. */
  readonly #origins = new WeakMap<object, Origin | null>();
  /** By async id. */
  readonly #unfinished = new Map<number, Work>();
  readonly #hook = createHook({
    init: (id, type, _trigger, resource) => this.#onResource(id, type, resource),
    after: (id) => this.#onCallback(id),
    promiseResolve: (id) => void this.#unfinished.delete(id),
  });
  #phase: 'beginning' | 'loading' | 'loaded' = 'beginning';
  #isLooking = false;
  #hasMarked = false;
  #isSpent = false;

  constructor(evaluating: () => Origin | undefined, isOnBudget: boolean) {
    this.#evaluating = evaluating;
    this.#isOnBudget = isOnBudget;
  }

  begin<Result>(load: () => Promise<Result>): Promise<Result> {
    this.#hook.enable();
    const loading = load();
    this.#phase = 'loading';
    return loading;
  }

  endWhenIdle(): void {
    this.#phase = 'loaded';
    if (!this.#hasMarked) {
      this.#hook.disable();
      return;
    }
    const end = (): void => {
      this.#hook.disable();
      clearInterval(checks);
      clearTimeout(limit);
    };
    const checks = setInterval(() => this.#isIdle() && end(), CHECK_EVERY_MS).unref();
    const limit = setTimeout(end, LOOK_MS).unref();
  }

  #onResource(id: number, type: string, resource: object): void {
    if (this.#isLooking || this.#isSpent) return;
    const inherited = this.#phase === 'beginning' ? null : this.#origins.get(executionAsyncResource());
    // Reading the stack is too slow for the events that flow meanwhile. After a top-level `await`, V8 may evaluate without a context.
    const isOfImport = this.#phase !== 'loaded' && (inherited !== undefined || executionAsyncId() === 0);
    if (!this.#spend(isOfImport ? LOOK_COST : 1)) return;
    const origin = (isOfImport ? this.#look() : undefined) ?? inherited;
    if (origin === undefined) return;
    this.#origins.set(resource, origin);
    if (origin === null || origin.hasOpenedSocket === true) return;
    this.#hasMarked = true;
    if (type.endsWith('SERVERWRAP')) origin.hasOpenedSocket = true;
    else if (!NEVER_AWAITED.test(type)) this.#unfinished.set(id, { origin, type, resource });
  }

  /** @returns false if the watch has ended instead */
  #spend(cost: number): boolean {
    if (!this.#isOnBudget) return true;
    budget -= cost;
    if (budget > 0) return true;
    this.#isSpent = true;
    this.#unfinished.clear();
    // Node.js would go on tracking promises for ever after a `disable` inside a hook.
    queueMicrotask(() => this.#hook.disable());
    return false;
  }

  #onCallback(id: number): void {
    const work = this.#unfinished.get(id);
    if (work !== undefined && REQUEST.test(work.type)) this.#unfinished.delete(id);
  }

  /** The look may itself create a timer, and an error in a hook would end the process. */
  #look(): Origin | undefined {
    this.#isLooking = true;
    try {
      return this.#evaluating();
    } catch {
      return undefined;
    } finally {
      this.#isLooking = false;
    }
  }

  /** A `destroy` hook would report the end of timers too, but it makes the collector track every promise. */
  #isIdle(): boolean {
    for (const [id, { origin, resource }] of this.#unfinished)
      if (origin.hasOpenedSocket === true || propertiesOf(resource)._destroyed === true) this.#unfinished.delete(id);
    return this.#unfinished.size === 0;
  }
}
