/** Apps with SQL tables in a temporary folder, for the tests of one suite. */

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type App, defineApp } from '../../runtime/app/index.ts';
import type { Observable } from '../../runtime/kit/rxjs.ts';
import { eventually } from './eventually.ts';
import type { Suite } from './suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from './temporary-directory.ts';

type Options = NonNullable<Parameters<typeof defineApp>[0]>;

/** Each test gets a new folder, and its apps are stopped after it. */
export function tableApps(t: Suite) {
  let directory: TemporaryDirectory;
  const apps: App[] = [];
  const lines: string[] = [];
  t.before.each(() => {
    directory = makeTemporaryDirectory('tables');
    lines.length = 0;
  });
  t.after.each(async () => {
    for (const app of apps.splice(0)) await app.stop();
    directory.remove();
  });
  return {
    /** What its apps have logged. */
    lines,
    path: (...names: string[]) => join(directory.path, ...names),
    file: () => join(directory.path, 'data', 'stores', '@tables', '0', 'tables.sqlite'),
    open({ config, ...options }: Options): App {
      const app = defineApp({
        cwd: directory.path,
        env: {},
        signals: false,
        log: (_, text) => void lines.push(text),
        config: { ...config, ensemble: { dataDir: join(directory.path, 'data'), ...config?.ensemble } },
        ...options,
      });
      apps.push(app);
      return app;
    },
  };
}

/** An event for each entry, with its name as the key. */
export function keyed(values: Readonly<Record<string, unknown>>) {
  return Object.entries(values).map(([partitionkey, data]) => ({ type: 'row', partitionkey, data }));
}

/** Subscribes, and keeps what comes. */
export function watch<Row>(rows$: Observable<Row[]>) {
  const seen = {
    results: [] as Row[][],
    end: null as unknown,
    until: (rows: readonly Row[]) => eventually(() => JSON.stringify(seen.results.at(-1)) === JSON.stringify(rows)),
  };
  rows$.subscribe({
    next: (rows) => seen.results.push(rows),
    error: (error: unknown) => (seen.end = error),
    complete: () => (seen.end = 'complete'),
  });
  return seen;
}

/** The files below the folder that have these bytes. */
export function filesWith(folder: string, text: string): readonly string[] {
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  // Closing one of these would release the locks that SQLite holds in this process. They have no rows.
  const paths = files.map((file) => join(file.parentPath, file.name)).filter((path) => !/(-shm|lock)$/.test(path));
  return paths.filter((path) => readFileSync(path).includes(text));
}
