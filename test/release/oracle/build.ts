/** The public entry points of a built package. */

import { pathToFileURL } from 'node:url';
import { entryFile } from '../../support/releases.ts';

export interface Build {
  readonly main: typeof import('threadkeeper');
  readonly plugin: typeof import('threadkeeper/plugin');
  readonly streams: typeof import('threadkeeper/streams');
}

export async function loadBuild(root: string): Promise<Build> {
  const load = (entry: string) => import(pathToFileURL(entryFile(root, entry)).href);
  const [main, plugin, streams] = await Promise.all(['.', './plugin', './streams'].map(load));
  return { main, plugin, streams };
}
