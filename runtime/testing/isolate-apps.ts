/** Keeps a test's apps away from the data, the ports and the services of the application's configuration. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type AppHost, apps } from '../app/start/define-app/definition.ts';

/**
 * From now on, each app of `defineApp` in this thread gets an empty temporary data directory, also one that is already defined. It
 * ignores its `ensemble` settings, and keeps `kafka` topics in that directory. Call it once for each test file:
 * `afterAll(isolateApps())`.
 * @returns a function that stops those apps, and deletes their data
 *
 * @example
 * import { defineApp } from 'threadkeeper';
 * import { defineHandler } from 'threadkeeper/plugin';
 * const app = defineApp({ handlers: [defineHandler({ name: 'ping', create: () => ({ handle: () => ({ reply: 'pong' }) }) })] });
 * const cleanUp = isolateApps();
 * await app.request('ping', { type: 'ping' }); // → 'pong'
 * await cleanUp();
 */
export function isolateApps(): () => Promise<void> {
  const all = apps();
  const outer = { byDataDir: all.byDataDir, testFolder: all.testFolder };
  const own = { byDataDir: new Map<string, AppHost>(), testFolder: mkdtempSync(join(tmpdir(), 'threadkeeper-test-')) };
  // A module may have started its app while it was imported.
  const real = outer.testFolder === undefined ? [...outer.byDataDir.values()] : [];
  const left = Promise.allSettled(real.filter(({ isRunning }) => isRunning).map((host) => host.stop()));
  Object.assign(all, own);
  return async () => {
    await Promise.all([left, ...Array.from(own.byDataDir.values(), (host) => host.stop())]);
    if (all.testFolder === own.testFolder) Object.assign(all, outer);
    rmSync(own.testFolder, { recursive: true, force: true });
  };
}
