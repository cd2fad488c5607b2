/** Tells a hot reload from a second bundle of the same code: only a reload follows an edit in the project. */

import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';

const SOURCE = /(?<!\.d)\.[cm]?[jt]sx?$/;
const GENERATED = /^(\.|(node_modules|dist|build|out|coverage)$)/;
/** An edit beyond these is missed, so its code takes over only once no handler is running. */
const FOLDERS_MAX = 5000;

/** When a source file was last written, in whole milliseconds since 1970. Never rejects. */
export async function lastEditMs(directory: string, dataDir?: string): Promise<number> {
  const timeOf = (path: string): Promise<number> =>
    stat(path).then(
      ({ mtimeMs }) => Math.floor(mtimeMs),
      () => 0,
    );
  let lastMs = 0;
  const folders = [directory];
  for (const folder of folders) {
    const entries = await readdir(folder, { withFileTypes: true }).catch(() => []);
    const sources = entries.filter(({ name }) => SOURCE.test(name)).map(({ name }) => join(folder, name));
    for (const ms of await Promise.all(sources.map(timeOf))) lastMs = Math.max(lastMs, ms);
    const inner = entries
      .filter((one) => one.isDirectory() && !GENERATED.test(one.name))
      .map(({ name }) => join(folder, name));
    folders.push(...inner.filter((path) => path !== dataDir).slice(0, FOLDERS_MAX - folders.length));
  }
  return lastMs;
}
