/** Tells a hot reload from a second bundle of the same code: only a reload follows an edit in the project. */

import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { LoadedConfig } from '../config/load.ts';

const SOURCE = /(?<!\.d)\.[cm]?[jt]sx?$/;
const GENERATED = /^(\.|(node_modules|dist|build|out|coverage)$)/;
/** An edit beyond these is missed, so its code takes over only once no handler is running. */
const FOLDERS_MAX = 5000;

/** @param sinceMs  whole milliseconds since 1970 */
export async function hasEditsSince({ directory, config }: LoadedConfig, sinceMs: number): Promise<boolean> {
  const isEdited = (path: string): Promise<boolean> =>
    stat(path).then(
      ({ mtimeMs }) => Math.floor(mtimeMs) > sinceMs,
      () => false,
    );
  const folders = [directory];
  for (const folder of folders) {
    const entries = await readdir(folder, { withFileTypes: true }).catch(() => []);
    const sources = entries.filter(({ name }) => SOURCE.test(name)).map(({ name }) => join(folder, name));
    if ((await Promise.all(sources.map(isEdited))).includes(true)) return true;
    const inner = entries
      .filter((one) => one.isDirectory() && !GENERATED.test(one.name))
      .map(({ name }) => join(folder, name));
    folders.push(...inner.filter((path) => path !== config.ensemble.dataDir).slice(0, FOLDERS_MAX - folders.length));
  }
  return false;
}
