/**
 * Which of the timers, ports, sockets and threads that keep the process alive are ours.
 *
 * After Ctrl-C, an app has to learn whether its host is done. Only Node.js knows that, and it tells by `beforeExit` once our handles no
 * longer count. So register here whatever an idle runtime keeps open. Anything else counts as the host's, and keeps the app running.
 */

import type { Worker } from 'node:worker_threads';
import { TransientSet } from '../../core/kit/transient-map.ts';

/** Plugins set it too, with `markAsOwn`. */
const OWN: unique symbol = Symbol.for('threadkeeper.ownHandle');

interface Handle {
  ref(): unknown;
  unref(): unknown;
  /** The server that has accepted a connection. */
  readonly server?: Handle | null;
  /** Marks it as ours, with all timers that have one of these delays. */
  readonly [OWN]?: readonly number[];
}

/** Timers and threads, which `activeHandles` does not list. */
const unlisted = new TransientSet<Handle>();

/** The ports, sockets and servers that keep the process alive. The public ways to find them would cost something for each request. */
export function activeHandles(): readonly Handle[] {
  return Reflect.get(process, '_getActiveHandles')?.call(process) ?? [];
}

/** For a port, a socket, or a server with its connections. */
export function ownHandle<Own extends Handle>(handle: Own): Own {
  return Object.assign(handle, { [OWN]: [] });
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
  const marked = activeHandles().filter((handle) => (handle.server ?? handle)[OWN] !== undefined);
  const delays = new Set(marked.flatMap((handle) => handle[OWN] ?? []));
  const handles = [...unlisted, ...marked, ...[...delays].flatMap(activeTimers)];
  for (const handle of handles) handle.unref();
  return () => {
    for (const handle of handles) handle.ref();
  };
}

/** Node.js has no public list of timers, but links those of the same delay. If that ever changes, this finds none. */
function activeTimers(delayMs: number): readonly Handle[] {
  const newest = setTimeout(() => {}, delayMs);
  const found: Handle[] = [];
  for (let timer = Reflect.get(newest, '_idleNext'); timer?.hasRef && timer !== newest; timer = timer._idleNext) {
    if (timer._idleTimeout === delayMs && timer.hasRef()) found.push(timer);
  }
  clearTimeout(newest);
  return found;
}
