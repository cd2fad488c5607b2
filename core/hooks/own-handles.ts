/** Lets a plugin mark what it keeps open as the app's. runtime/kit/own-handles.ts reads the mark. */

/** A registered symbol, because a plugin may import another copy of this package. */
const OWN = Symbol.for('threadkeeper.ownHandle');

/**
 * Marks a socket, a message port, or a server with its connections, as the app's and not the host program's. If the program handles
 * Ctrl-C itself, the app stops once only such handles are left. Your plugin still has to close the handle when it stops.
 * @param timersMs  the exact delays of timers that a library runs for this handle, and that you cannot `unref`. Every timer with such a
 * delay counts as the app's, so choose an unusual one, such as 2000.25.
 * @returns the handle
 */
export function markAsOwn<Handle extends object>(handle: Handle, timersMs: readonly number[] = []): Handle {
  return Object.assign(handle, { [OWN]: timersMs });
}
