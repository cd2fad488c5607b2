/**
 * Which of the timers, ports, sockets and threads that keep the process alive are ours.
 *
 * After Ctrl-C, an app has to learn whether its host is done. Only Node.js knows that, and it tells by `beforeExit` once our handles no
 * longer count. So register here whatever an idle runtime keeps open. Anything else counts as the host's, and keeps the app running.
 */

import type { Worker } from 'node:worker_threads';
import { TransientSet } from '../../core/kit/transient-map.ts';

interface Handle {
  ref(): unknown;
  unref(): unknown;
  /** The server that has accepted a connection. */
  readonly server?: Handle;
}

const marked = new WeakSet<Handle>();
/** Timers and threads, which `activeHandles` does not list. */
const unlisted = new TransientSet<Handle>();

/** The ports, sockets and servers that keep the process alive. The public ways to find them would cost something for each request. */
export function activeHandles(): readonly Handle[] {
  return Reflect.get(process, '_getActiveHandles')?.call(process) ?? [];
}

/** For a port, a socket, or a server with its connections. */
export function ownHandle<Own extends Handle>(handle: Own): Own {
  marked.add(handle);
  return handle;
}

/** @returns a function for a thread that is passed on before its end */
export function ownThread(thread: Worker): () => void {
  const disown = (): void => {
    unlisted.delete(thread);
    thread.off('exit', disown);
  };
  unlisted.add(thread);
  thread.on('exit', disown);
  return disown;
}

/** @returns a function that cancels the timer */
export function startOwnTimer(ms: number, onTime: () => void): () => void {
  const timer = setTimeout(() => {
    unlisted.delete(timer);
    onTime();
  }, ms);
  unlisted.add(timer);
  return () => {
    unlisted.delete(timer);
    clearTimeout(timer);
  };
}

/** Our handles keep working, but don't keep the process alive. @returns a function that ends this */
export function releaseOwnHandles(): () => void {
  const handles = [...unlisted, ...activeHandles().filter((handle) => marked.has(handle.server ?? handle))];
  for (const handle of handles) handle.unref();
  return () => {
    for (const handle of handles) handle.ref();
  };
}
