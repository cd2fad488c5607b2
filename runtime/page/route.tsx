/** Reads the view from the address: `#/tree?path=/config`. Links are ordinary links, so back, bookmarks and new tabs work. */

import { useEffect, useState } from 'preact/hooks';
import type { Dashboard } from '#runtime/app/api/page-server/dashboard.js';

export interface Route {
  readonly view: string;
  readonly params: Readonly<Record<string, string>>;
}

export interface ViewProps {
  /** Null until it has arrived for the first time. */
  readonly dashboard: Dashboard | null;
  /** Loads the dashboard now, after a change. */
  readonly refresh: () => void;
  readonly params: Route['params'];
}

export function linkTo(
  view: string,
  params: Readonly<Record<string, string | number | null | undefined>> = {},
): string {
  const given = Object.entries(params).flatMap(([name, value]) =>
    value === null || value === undefined || value === '' ? [] : [[name, String(value)]],
  );
  const query = new URLSearchParams(given).toString();
  return `#/${view}${query === '' ? '' : `?${query}`}`;
}

/** The present address with these parameters. It also has those that `useAddress` has set. */
export function linkHere(params: Parameters<typeof linkTo>[1]): string {
  const { view, params: present } = readRoute();
  return linkTo(view, { ...present, ...params });
}

export function go(view: string, params: Parameters<typeof linkTo>[1] = {}): void {
  location.hash = linkTo(view, params);
}

export function useRoute(): Route {
  const [route, setRoute] = useState(readRoute);
  useEffect(() => {
    const read = (): void => setRoute(readRoute());
    addEventListener('hashchange', read);
    return () => removeEventListener('hashchange', read);
  }, []);
  return route;
}

/** A search, a sort or a page that the address keeps, so that it is still there when you come back. It adds no entry to the history. */
export function useAddress(name: string): readonly [value: string, set: (value: string) => void] {
  const route = useRoute();
  const [typed, setTyped] = useState({ route, value: null as string | null });
  const set = (value: string): void => {
    history.replaceState(null, '', linkHere({ [name]: value }));
    setTyped({ route, value });
  };
  return [(typed.route === route ? typed.value : null) ?? route.params[name] ?? '', set];
}

function readRoute(): Route {
  const [view = '', query = ''] = location.hash.replace(/^#\/?/, '').split('?', 2);
  // `overview` is in bookmarks.
  return {
    view: view === '' || view === 'overview' ? 'pipelines' : view,
    params: Object.fromEntries(new URLSearchParams(query)),
  };
}
