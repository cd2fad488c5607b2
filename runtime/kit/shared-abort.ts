/** Signals that any number of waits listen to at once, as that of something's end. */

import { setMaxListeners } from 'node:events';

type Follower = Pick<AbortController, 'abort'>;

/**
 * The controllers of the `withAnySignal` calls in progress. They share one listener, which avoids Node.js's leak
 * warning.
 */
const followers = new WeakMap<AbortSignal, Set<Follower>>();

/**
 * Calls `act` with a signal that is aborted as soon as one of them is, while it runs. Unlike `AbortSignal.any`, it leaves nothing behind in them.
 * @param act  its second parameter aborts that signal
 */
export async function withAnySignal<Result>(
  signals: readonly (AbortSignal | undefined)[],
  act: (signal: AbortSignal, abort: (reason: unknown) => void) => Promise<Result>,
): Promise<Result> {
  const controller = sharedAbort();
  const given = signals.filter((signal) => signal !== undefined);
  for (const signal of given) follow(signal, controller);
  try {
    return await act(controller.signal, (reason) => controller.abort(reason));
  } finally {
    for (const signal of given) unfollow(signal, controller);
  }
}

/** Like `withAnySignal`, for a caller that needs no signal of its own, which is costly to create. @returns a function that stops it */
export function onAnyAbort(signals: readonly (AbortSignal | undefined)[], abort: () => void): () => void {
  const follower = { abort };
  const given = signals.filter((signal) => signal !== undefined);
  for (const signal of given) follow(signal, follower);
  return () => {
    for (const signal of given) unfollow(signal, follower);
  };
}

function follow(signal: AbortSignal, controller: Follower): void {
  if (signal.aborted) return controller.abort(signal.reason);
  const others = followers.get(signal) ?? new Set();
  if (others.size === 0) signal.addEventListener('abort', abortFollowers);
  followers.set(signal, others.add(controller));
}

function unfollow(signal: AbortSignal, controller: Follower): void {
  const others = followers.get(signal);
  if (others?.delete(controller) === true && others.size === 0) signal.removeEventListener('abort', abortFollowers);
}

function abortFollowers(this: AbortSignal): void {
  for (const controller of followers.get(this) ?? []) controller.abort(this.reason);
}

/** Like `AbortSignal.any`, but for any number of waits. */
export function sharedSignal(...signals: readonly AbortSignal[]): AbortSignal {
  const signal = AbortSignal.any([...signals]);
  setMaxListeners(0, signal);
  return signal;
}

/** Node.js warns of a leak from the eleventh listener on; the waits on a shared signal are bounded elsewhere. */
export function sharedAbort(): AbortController {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal);
  return controller;
}

/** A signal that is never aborted. */
export const NEVER: AbortSignal = sharedAbort().signal;
