/**
 * Decides from times alone what a session has to do next. It is a pure function, so tests need not wait for deadlines. T
 * is the negotiated session timeout.
 */

import { unreachable } from '../../../core/kit/assert.ts';
import { nextDelayMs, RECONNECTION } from '../../../core/kit/retry.ts';

type TimerAction =
  | { readonly type: 'ping' }
  /** The server was silent for too long: give the connection up. */
  | { readonly type: 'dropSilent'; readonly silentMs: number }
  /** This attempt to connect takes too long. */
  | { readonly type: 'abandonAttempt' }
  | { readonly type: 'openNext' }
  /** No server confirmed the session for so long that it counts as expired. */
  | { readonly type: 'expire' }
  /** The close was not answered in time. */
  | { readonly type: 'endClosing' }
  | { readonly type: 'wait'; readonly untilMs: number };

export interface SessionTimes {
  readonly phase: 'established' | 'attempting' | 'pausing';
  /** T; before the first session, the timeout that the user asked for. */
  readonly timeoutMs: number;
  readonly hasSession: boolean;
  /** Last byte from a server that holds the session. */
  readonly lastHeardMs: number;
  readonly lastSentMs: number;
  readonly attemptEndsMs: number;
  readonly retryAtMs: number;
  /** Infinity unless the session is being closed. */
  readonly closeEndsMs: number;
}

const PING_IDLE_MS_MAX = 10_000;
const ATTEMPT_MS_MAX = 5000;
/** Connections that may end without an answer before there is a pause: a restart of a server or a change of leader is not a loop. */
const USELESS_MAX = 5;

export function dutyAt(nowMs: number, times: SessionTimes): TimerAction {
  if (nowMs >= times.closeEndsMs) return { type: 'endClosing' };
  const { timeoutMs, lastHeardMs } = times;
  if (times.phase === 'established') {
    const silentMs = nowMs - lastHeardMs;
    const silenceMax = readTimeoutMs(timeoutMs);
    if (silentMs >= silenceMax) return { type: 'dropSilent', silentMs };
    const pingAtMs = times.lastSentMs + pingIntervalMs(timeoutMs);
    if (nowMs >= pingAtMs) return { type: 'ping' };
    return wait(lastHeardMs + silenceMax, pingAtMs, times.closeEndsMs);
  }
  const expiresMs = times.hasSession ? lastHeardMs + localExpiryMs(timeoutMs) : Number.POSITIVE_INFINITY;
  if (nowMs >= expiresMs) return { type: 'expire' };
  switch (times.phase) {
    case 'attempting':
      if (nowMs >= times.attemptEndsMs) return { type: 'abandonAttempt' };
      return wait(times.attemptEndsMs, expiresMs, times.closeEndsMs);
    case 'pausing':
      if (nowMs >= times.retryAtMs) return { type: 'openNext' };
      return wait(times.retryAtMs, expiresMs, times.closeEndsMs);
    default:
      return unreachable(times.phase);
  }
}

function readTimeoutMs(timeoutMs: number): number {
  return (timeoutMs * 2) / 3;
}

function pingIntervalMs(timeoutMs: number): number {
  return Math.min(timeoutMs / 3, PING_IDLE_MS_MAX);
}

function localExpiryMs(timeoutMs: number): number {
  return (timeoutMs * 4) / 3;
}

/** How long one attempt may take, so that every server is tried within a session's life. */
export function attemptShareMs(timeoutMs: number, serverCount: number): number {
  return Math.max(1, Math.min(timeoutMs / serverCount, ATTEMPT_MS_MAX));
}

/**
 * The pause if a server repeatedly accepts the session but closes the connection before it answers anything. Without a
 * pause, a request that it cannot handle would cause a fast endless loop.
 */
export function uselessPauseMs(uselessCount: number): number {
  if (uselessCount <= USELESS_MAX) return 0;
  return nextDelayMs(RECONNECTION, uselessCount - USELESS_MAX, 0) ?? 0;
}

function wait(...timesMs: readonly number[]): TimerAction {
  return { type: 'wait', untilMs: Math.min(...timesMs) };
}
