/** Recognizes a project from `threadkeeper init` before its app has ever started. */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The name of the app's module that `init` has written there, if it still defines the app. */
export function starterAppIn(root: string): string | undefined {
  const definesApp = (path: string): boolean => existsSync(path) && readFileSync(path, 'utf8').includes('defineApp(');
  return ['jobs.mjs', 'jobs.mts'].find((name) => definesApp(join(root, name)));
}
