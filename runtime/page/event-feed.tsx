/** Loads the rows of the events table: pages of a search in the event log, or new events as they arrive. */

import { useEffect, useRef, useState } from 'preact/hooks';
import type { ShownRecord } from '#core/events/envelope/shown-record.js';
import { ask, type Params, stream, wordsOf } from './api.js';
import { whileShown } from './requests.js';

/** An event of a topic that is not in the event log has only `event`. */
export interface Row {
  readonly type: 'event';
  readonly partition?: number;
  readonly offset?: number;
  readonly timeMs?: number;
  readonly event: Readonly<Record<string, unknown>>;
  readonly record?: ShownRecord;
}

export interface Feed {
  /** Newest first. */
  readonly rows: readonly Row[];
  readonly problems: readonly string[];
  readonly examined: number;
  /** Where older events continue; null at the oldest event. */
  readonly next: readonly number[] | null;
  readonly isBusy: boolean;
}

type SearchPage = Pick<Feed, 'problems' | 'examined' | 'next'> & {
  readonly events: readonly Row[];
  readonly ends: readonly number[];
};

const PAGE = 50;
const ROWS_MAX = 500;
/** A search continues by itself until it has a page or has examined this many events. */
const EXAMINED_MAX = 200_000;
const NOT_LIVE = 'Not live';
const NOTHING: Feed = { rows: [], problems: [], examined: 0, next: null, isBusy: false };

interface FeedOptions {
  /** The parameters that `events.search` and `events.tail` share. */
  readonly query: Params;
  /** Null: the topic has no past. */
  readonly before: unknown;
  readonly isLive: boolean;
  /** Another number loads the feed again. */
  readonly refreshes: number;
}

export function useFeed({ query, before, isLive, refreshes }: FeedOptions): Feed & { readonly older: () => void } {
  const [feed, setFeed] = useState<Feed>({ ...NOTHING, isBusy: before !== null });
  const loading = useRef(new AbortController());
  const load = (run: (update: Update, signal: AbortSignal) => Promise<unknown>): void => {
    const { signal } = loading.current;
    const update: Update = (change) => {
      if (!signal.aborted) setFeed(change);
    };
    run(update, signal).catch((error: unknown) =>
      update((last) => ({ ...last, problems: [wordsOf(error)], isBusy: false })),
    );
  };
  const key = JSON.stringify([query, before]);
  useEffect(() => setFeed((last) => (before === null ? NOTHING : last)), [key]);
  useEffect(() => {
    const own = new AbortController();
    loading.current = own;
    load(async (update, signal) => {
      const read = async (shown: AbortSignal): Promise<void> => {
        const from = before === null ? 'end' : await search({ query, before, from: NOTHING }, update, shown);
        if (isLive) await follow({ ...query, from }, update, shown);
      };
      const onProblem = (text: string): void =>
        update((last) => ({ ...last, problems: [`${NOT_LIVE}: ${text}. The page keeps trying.`], isBusy: false }));
      await (isLive ? whileShown(signal, read, onProblem) : read(signal));
    });
    return () => own.abort();
  }, [key, isLive, refreshes]);
  return {
    ...feed,
    older: () => load((update, signal) => search({ query, before: feed.next, from: feed }, update, signal)),
  };
}

type Update = (change: (last: Feed) => Feed) => void;

/** Adds a page of older events to `from`. Beyond `ROWS_MAX`, the newest rows leave. @returns the offsets at which newer events begin */
async function search(
  { query, before, from }: { readonly query: Params; readonly before: unknown; readonly from: Feed },
  update: Update,
  signal: AbortSignal,
): Promise<readonly number[]> {
  update((last) => ({ ...last, isBusy: true }));
  let newest: readonly number[] | undefined;
  let feed = from;
  let found = 0;
  do {
    const params = { ...query, before: feed === from ? before : feed.next, limit: PAGE - found };
    const { events, problems, examined, next, ends } = await ask<SearchPage>('events.search', params, signal);
    newest ??= ends;
    found += events.length;
    feed = {
      rows: [...feed.rows, ...events].slice(-ROWS_MAX),
      problems: [...new Set([...feed.problems, ...problems])],
      examined: feed.examined + examined,
      next,
      isBusy: next !== null && found < PAGE && feed.examined + examined - from.examined < EXAMINED_MAX,
    };
    update(() => feed);
  } while (feed.isBusy);
  return newest;
}

/** Puts new events on top, a few times per second. Resolves when the connection ends. */
async function follow(query: Params, update: Update, signal: AbortSignal): Promise<void> {
  let arrived: Row[] = [];
  const show = (): void => {
    const fresh = arrived.reverse();
    arrived = [];
    if (fresh.length > 0) update((last) => ({ ...last, rows: [...fresh, ...last.rows].slice(0, ROWS_MAX) }));
  };
  const timer = setInterval(show, 250);
  let isOpen = false;
  const onOpen = (): void => {
    isOpen = true;
    update((last) => ({ ...last, problems: last.problems.filter((text) => !text.startsWith(NOT_LIVE)) }));
  };
  try {
    const params = { ...query, follow: true };
    for await (const piece of stream<Row | { type: 'problem'; problem: string }>(
      'events.tail',
      params,
      signal,
      onOpen,
    )) {
      if (piece.type === 'problem') update((last) => ({ ...last, problems: [piece.problem] }));
      else if (arrived.push(piece) > 2 * ROWS_MAX) arrived = arrived.slice(-ROWS_MAX);
    }
  } catch (error) {
    // A proxy ends connections that stay quiet for long.
    if (!(isOpen && error instanceof TypeError)) throw error;
  } finally {
    clearInterval(timer);
    show();
  }
}
