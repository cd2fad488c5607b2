/** Loads the rows of the events table: pages of a search in the event log, or new events as they arrive. */

import { useEffect, useRef, useState } from 'preact/hooks';
import type { ShownRecord } from '#core/events/envelope/shown-record.js';
import { ask, type Params, stream, wordsOf } from './api.js';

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

type SearchPage = Pick<Feed, 'problems' | 'examined' | 'next'> & { readonly events: readonly Row[] };

const PAGE = 50;
const ROWS_MAX = 500;
/** A search continues by itself until it has a page or has examined this many events. */
const EXAMINED_MAX = 200_000;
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
  const load = (run: (update: Update, signal: AbortSignal) => Promise<void>): void => {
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
      do {
        if (before !== null) await search({ query, before, from: NOTHING }, update, signal);
        if (isLive) await follow(query, update, signal);
      } while (isLive && !signal.aborted);
    });
    return () => own.abort();
  }, [key, isLive, refreshes]);
  return {
    ...feed,
    older: () => load((update, signal) => search({ query, before: feed.next, from: feed }, update, signal)),
  };
}

type Update = (change: (last: Feed) => Feed) => void;

/** Adds a page of older events to `from`. Beyond `ROWS_MAX`, the newest rows leave. */
async function search(
  { query, before, from }: { readonly query: Params; readonly before: unknown; readonly from: Feed },
  update: Update,
  signal: AbortSignal,
): Promise<void> {
  update((last) => ({ ...last, isBusy: true }));
  let feed = from;
  let found = 0;
  do {
    const params = { ...query, before: feed === from ? before : feed.next, limit: PAGE - found };
    const { events, problems, examined, next } = await ask<SearchPage>('events.search', params, signal);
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
}

/** Puts new events on top, a few times per second. Resolves a second after the connection has ended. */
async function follow(query: Params, update: Update, signal: AbortSignal): Promise<void> {
  let arrived: Row[] = [];
  const timer = setInterval(() => {
    const fresh = arrived.reverse();
    arrived = [];
    if (fresh.length > 0) update((last) => ({ ...last, rows: [...fresh, ...last.rows].slice(0, ROWS_MAX) }));
  }, 250);
  try {
    const params = { ...query, from: 'end', follow: true };
    for await (const piece of stream<Row | { type: 'problem'; problem: string }>('events.tail', params, signal)) {
      if (piece.type === 'problem') update((last) => ({ ...last, problems: [piece.problem] }));
      else if (arrived.push(piece) > 2 * ROWS_MAX) arrived = arrived.slice(-ROWS_MAX);
    }
  } catch (error) {
    // A proxy ends connections that stay quiet for long.
    if (!(error instanceof TypeError)) throw error;
  } finally {
    await new Promise((resolve) => setTimeout(resolve, 1000));
    clearInterval(timer);
  }
}
