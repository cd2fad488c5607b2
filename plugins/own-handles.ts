/**
 * Marks what a built-in plugin keeps open as the app's, so that it does not keep the app running after Ctrl-C.
 * runtime/kit/own-handles.ts reads the mark. It is not part of the plugin API.
 */

const OWN = Symbol.for('threadkeeper.ownHandle');

/**
 * For a port, a socket, or a server with its connections.
 * @param timersMs  the delays, from `ownDelay`, of the timers that a library runs for this handle
 */
export function markAsOwn<Handle extends object>(handle: Handle, timersMs: readonly number[] = []): Handle {
  return Object.assign(handle, { [OWN]: timersMs });
}

/** A library hides its timers, so we know them by a fraction of a millisecond. Node.js ignores it when it schedules them. */
export function ownDelay(ms: number): number {
  return Math.trunc(ms) + 37 / 1024;
}
