/** A user's folder with modules that import this build, for tests of definitions on threads. */

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { THIS_CHECKOUT } from './releases.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from './temporary-directory.ts';

export interface Project extends TemporaryDirectory {
  write(files: Readonly<Record<string, string>>): void;
}

export function makeProject(): Project {
  const folder = makeTemporaryDirectory('threads');
  mkdirSync(join(folder.path, 'node_modules'));
  symlinkSync(THIS_CHECKOUT, join(folder.path, 'node_modules/threadkeeper'), 'junction');
  const write: Project['write'] = (files) => {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder.path, name), text);
  };
  return { ...folder, write };
}

/** A module whose default export has these steps. */
export function definitionText(name: string, steps: string, options = '{}'): string {
  return `import { existsSync } from 'node:fs';
import { isMainThread, threadId } from 'node:worker_threads';
import { UnavailableError } from 'threadkeeper/plugin';
import { definePipeline } from 'threadkeeper/streams';
const seen = new Set();
export default definePipeline('${name}', (from) => ${steps}, ${options});
`;
}
