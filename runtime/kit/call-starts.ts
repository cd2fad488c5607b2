/**
 * Announces each call of a user's code before it begins. A call that ends the process reports nothing, so this is the last chance to
 * record it. All runtimes of a thread share it, as they share a crash. It has listeners only after one.
 */

/** Each gets the name of a pipeline, or `consumer GROUP`. */
export const callListeners = new Set<(caller: string) => void>();

export function announceCall(caller: string): void {
  if (callListeners.size > 0) for (const listener of callListeners) listener(caller);
}
