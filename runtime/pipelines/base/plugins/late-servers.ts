/**
 * Finds the module whose top level has led to a server, if that listens only in a later callback, as Fastify's does.
 *
 * The stack no longer shows the module by then. So each promise, timer and socket that a top level creates is marked with its module,
 * and passes that on. This slows down all promises of the thread, so we look only if the code calls a `listen`, and not for long.
 */

import { createHook, executionAsyncResource } from 'node:async_hooks';

const LOOK_MS = 30_000;
const LISTEN_CALL = /\blisten\s*\(/;

export function mayListen(code: string): boolean {
  return LISTEN_CALL.test(code);
}

/**
 * Settles like `load`.
 * @param evaluating  returns the module whose top level is running, if it matters
 */
export async function watchingLateServers<Result, Module>(
  load: () => Promise<Result>,
  evaluating: () => Module | undefined,
  onServer: (module: Module) => void,
): Promise<Result> {
  const origins = new WeakMap<object, Module>();
  let [isLoading, isLooking, hasOrigins] = [true, false, false];
  // The look may itself create a timer, and an error in a hook would end the process.
  const look = (): Module | undefined => {
    isLooking = true;
    try {
      return evaluating();
    } catch {
      return undefined;
    } finally {
      isLooking = false;
    }
  };
  const hook = createHook({
    init(_id, type, _trigger, resource) {
      if (isLooking) return;
      const module = (isLoading ? look() : undefined) ?? origins.get(executionAsyncResource());
      if (module === undefined) return;
      hasOrigins = true;
      origins.set(resource, module);
      if (type.endsWith('SERVERWRAP')) onServer(module);
    },
  }).enable();
  try {
    return await load();
  } finally {
    isLoading = false;
    if (hasOrigins) setTimeout(() => hook.disable(), LOOK_MS).unref();
    else hook.disable();
  }
}
