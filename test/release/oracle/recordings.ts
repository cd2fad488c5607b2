/** What a release has shown for each seed, and the data that its first half has left. A second run plays only the change. */

import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/** The modules that only judge what was seen. */
const JUDGES = /^(check|comparison|tolerances|reach\.test)\.js$/;

/**
 * The folder for the recordings of a built commit, beside that build. They hold for one version of this folder's code. They also hold for
 * only one day, because the data has times of the system clock. It deletes those of other days.
 */
export function recordingsOf(release: string): string {
  const [all, today] = [join(dirname(release), `${basename(release)}-oracle`), new Date().toISOString().slice(0, 10)];
  const modules = readdirSync(import.meta.dirname).filter((name) => name.endsWith('.js') && !JUDGES.test(name));
  const hash = createHash('sha256').update(process.version);
  for (const name of modules) hash.update(readFileSync(join(import.meta.dirname, name)));
  const folder = join(all, today, hash.digest('hex').slice(0, 12));
  mkdirSync(folder, { recursive: true });
  for (const day of readdirSync(all)) if (day < today) rmSync(join(all, day), { recursive: true, force: true });
  return folder;
}
