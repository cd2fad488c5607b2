/** Hooks that load data for a view. */

import { useCallback, useEffect, useState } from 'preact/hooks';
import { ask, type Params, stream, wordsOf } from './api.js';

export interface Asked<Answer> {
  readonly answer: Answer | null;
  readonly problem: string | null;
  /** The request with these parameters has had no response yet, so `answer` is that of an earlier one. */
  readonly isLoading: boolean;
  /** Repeats the request. */
  readonly again: () => void;
}

/** A request that is repeated counts as failed after this time. */
const POLL_TIMEOUT_MS = 20_000;

/**
 * Sends a request when the view appears, and whenever its name or parameters change. The last response stays until the next arrives.
 * With `everyMs`, it repeats that long after each response while the page is visible, and a failure keeps the last response.
 */
export function useAnswer<Answer>(name: string, params: Params = {}, { everyMs = 0 } = {}): Asked<Answer> {
  return useLoaded(`${name} ${JSON.stringify(params)}`, (signal) => ask<Answer>(name, params, signal), everyMs);
}

/** As `useAnswer`, for a streamed response: all its pieces at once. */
export function usePieces<Piece>(name: string, params: Params, { everyMs = 0 } = {}): Asked<readonly Piece[]> {
  const load = async (signal: AbortSignal): Promise<readonly Piece[]> => {
    const pieces: Piece[] = [];
    for await (const piece of stream<Piece>(name, params, signal)) pieces.push(piece);
    return pieces;
  };
  return useLoaded(`${name} ${JSON.stringify(params)}`, load, everyMs);
}

/** As `useAnswer`, for any function. Another `key` loads again. */
export function useLoaded<Answer>(
  key: string,
  load: (signal: AbortSignal) => Promise<Answer>,
  everyMs: number,
): Asked<Answer> {
  const [state, setState] = useState({ key: '', answer: null as Answer | null, problem: null as string | null });
  const [refreshes, setRefreshes] = useState(0);
  const again = useCallback(() => setRefreshes((last) => last + 1), []);
  useEffect(() => {
    const ending = new AbortController();
    const { signal } = ending;
    let timer = 0;
    const repeat = (): void => {
      if (document.hidden) document.addEventListener('visibilitychange', again, { once: true, signal });
      else again();
    };
    const settle = (answer: Answer | null, problem: string | null): void => {
      if (signal.aborted) return;
      setState((before) => ({ key, answer: problem !== null && everyMs > 0 ? before.answer : answer, problem }));
      if (everyMs > 0) timer = setTimeout(repeat, everyMs);
    };
    load(everyMs === 0 ? signal : AbortSignal.any([signal, AbortSignal.timeout(POLL_TIMEOUT_MS)])).then(
      (answer) => settle(answer, null),
      (error: unknown) => settle(null, wordsOf(error)),
    );
    return () => {
      ending.abort();
      clearTimeout(timer);
    };
  }, [key, refreshes]);
  return { answer: state.answer, problem: state.problem, isLoading: state.key !== key, again };
}

const RECONNECT_MS = 1000;

/**
 * Keeps a stream open until `ending`: it reads again after each end or failure. A browser has six connections to a server for all its
 * tabs, so a hidden tab gives up its own.
 */
export async function whileShown(
  ending: AbortSignal,
  read: (signal: AbortSignal) => Promise<void>,
  onProblem: (text: string) => void,
): Promise<void> {
  while (!ending.aborted) {
    const attempt = new AbortController();
    const signal = AbortSignal.any([ending, attempt.signal]);
    document.addEventListener('visibilitychange', () => attempt.abort(), { signal });
    if (!document.hidden) await read(signal).catch((error: unknown) => signal.aborted || onProblem(wordsOf(error)));
    attempt.abort();
    await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS));
  }
}

/** The text once the user has stopped typing. */
export function useSettled(text: string): string {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), 250);
    return () => clearTimeout(timer);
  }, [text]);
  return settled;
}
