/** A long list, one page at a time. The page that is shown stays up to date. */

import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Params } from './api.js';
import { useAnswer } from './requests.js';
import { useAddress } from './route.js';

interface Page<Item> {
  readonly entries: readonly Item[];
  readonly next: string | null;
}

/**
 * Other parameters lead back to the first page. `items` is null until one has arrived.
 * @param address  the parameter of the address that keeps the page. Each list of a view needs its own
 */
export function usePages<Item>(name: string, params: Params, { everyMs = 2000, address = 'page' } = {}) {
  const list = JSON.stringify([name, params]);
  const [visited, setVisited] = useAddress(address);
  const [visitedList, setVisitedList] = useState(list);
  useEffect(() => {
    if (visitedList !== list) setVisited('');
    setVisitedList(list);
  }, [list]);
  const starts = visitedList === list ? startsIn(visited) : [];
  const { answer, problem, isLoading, again } = useAnswer<Page<Item>>(
    name,
    { ...params, after: starts.at(-1) },
    { everyMs },
  );
  const next = answer?.next ?? null;
  const button = (label: string, to: readonly string[] | null): JSX.Element => (
    <button
      type="button"
      class="small"
      disabled={to === null}
      onClick={() => setVisited(to?.length ? JSON.stringify(to) : '')}
    >
      {label}
    </button>
  );
  const pager = (starts.length > 0 || next !== null) && (
    <div class="actions pager">
      <small>
        Page {starts.length + 1}
        {isLoading && ' is loading…'}
      </small>
      {button('Previous', starts.length === 0 ? null : starts.slice(0, -1))}
      {/* A second click before the response adds nothing. */}
      {button('Next', next === null ? null : [...new Set([...starts, next])])}
    </div>
  );
  return {
    items: answer?.entries ?? null,
    isFirst: starts.length === 0,
    hasNext: next !== null,
    problem,
    isLoading,
    again,
    pager,
  };
}

/** Where each page after the first begins. An address that is cut or mistyped leads to the first page. */
function startsIn(text: string): readonly string[] {
  try {
    const starts: unknown = JSON.parse(text);
    return Array.isArray(starts) ? starts.map(String) : [];
  } catch {
    return [];
  }
}
