/** Signals that any number of waits listen to at once, as that of something's end. */

import { setMaxListeners } from 'node:events';

type Follower = Pick<AbortController, 'abort'>;

/**
 * The controllers of the `withAnySignal` calls in progress. They share one listener, which avoids Node.js's leak
 * warning.
 */
const followers = new WeakMap<AbortSignal, Set<Follower>>();
/** Keeps the sources of a signal alive as long as the signal itself. */
const sources = new WeakMap<AbortSignal, readonly AbortSignal[]>();

/**
 * Aborted as soon as one of them is. `AbortSignal.any` of Node.js 20 holds its sources weakly: a timeout among them may be collected as
 * garbage, and then never aborts.
 *
 * Each source keeps an entry for each call for as long as it lives. So use `withAnySignal` for what is done again and again.
 */
export function anySignal(signals: readonly AbortSignal[]): AbortSignal {
  const signal = AbortSignal.any([...signals]);
  sources.set(signal, signals);
  return signal;
}

/**
 * Calls `act` with a signal that is aborted as soon as one of them is, while it runs. Leaves nothing behind.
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

/** Like `anySignal`, but for any number of waits. */
export function sharedSignal(...signals: readonly AbortSignal[]): AbortSignal {
  const signal = anySignal(signals);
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
