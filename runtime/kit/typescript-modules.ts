/**
 * Makes the TypeScript modules of users importable, and explains why one is not.
 *
 * Node.js strips types itself, but runs no enum and finds no import without its extension. `tsx` does both, but its hooks don't always
 * reach worker threads, and those of test runners never reach an installed package. So we register the project's own `tsx` on this
 * thread, where the rest of the program is compiled too.
 */

import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { isMainThread } from 'node:worker_threads';
import { isError } from '../../core/kit/errors.ts';

const TYPESCRIPT = /^file:[^?#]*\.[cm]?ts(?:[?#]|$)/;
const TSX = /(?:^|[\s=/\\])tsx(?:$|[\s/\\])/;
const OTHER_LOADER = /ts-node|swc-node|jiti/;

const OTHER_WAYS = 'compile it to JavaScript first, or import it yourself and pass the plugin as `use`';
const WITH_TSX = 'run `npm install --save-dev tsx` and start with `node --import tsx`';

/** By the code of Node.js's error. */
const WAYS_OUT: Readonly<Record<string, string>> = {
  ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX: `Node.js only strips types: ${WITH_TSX}, ${OTHER_WAYS}`,
  ERR_UNSUPPORTED_NODE_MODULES_TYPE_STRIPPING: 'a package has to be published as JavaScript: compile it first',
};
const EXACT_IMPORTS = `Node.js needs the real name of each imported file, such as './topics.ts': write that, or ${WITH_TSX}`;

let registering: Promise<void> | null = null;

export function isTypeScript(url: string): boolean {
  return TYPESCRIPT.test(url);
}

/** Call it before the first import of a TypeScript module: Node.js remembers a failed one. */
export async function prepareTypeScript(url: string): Promise<void> {
  const flags = [...process.execArgv, process.env.NODE_OPTIONS ?? ''].join(' ');
  const isUnderTsx = TSX.test(flags);
  if (OTHER_LOADER.test(flags) || (isUnderTsx && isMainThread)) return;
  const isUnderRunner = process.env.VITEST !== undefined || process.env.JEST_WORKER_ID !== undefined;
  if (!isUnderTsx && !isUnderRunner) return;
  // `npx tsx` runs one that the project does not have.
  const running = process.execArgv.filter((flag) => TSX.test(flag) && flag.startsWith('file:'));
  const folder = [url, ...running].map(tsxFolderFrom).find((found) => found !== null);
  if (folder !== undefined) registering ??= registerTsx(folder);
  await registering;
}

/** @returns an error that names the way out; null if TypeScript is not the cause */
export function withWayOut(error: unknown): Error | null {
  if (!isError(error) || !('code' in error)) return null;
  const isInexact = error.code === 'ERR_UNSUPPORTED_DIR_IMPORT' || isMissingFile(error);
  const wayOut = isInexact && registering === null ? EXACT_IMPORTS : WAYS_OUT[String(error.code)];
  if (wayOut === undefined) return null;
  return Object.assign(new Error(`${error.message}; ${wayOut}`, { cause: error }), { code: error.code });
}

/** One that a TypeScript module imports by another name than that of a TypeScript file. */
function isMissingFile({ message }: Error): boolean {
  const [, name = '.ts'] = /^Cannot find module '(.*)' imported from .*\.[cm]?ts$/m.exec(message) ?? [];
  return !/\.[cm]?ts$/.test(name);
}

function tsxFolderFrom(url: string): string | null {
  try {
    return dirname(createRequire(url).resolve('tsx/package.json'));
  } catch {
    return null;
  }
}

async function registerTsx(folder: string): Promise<void> {
  const load = createRequire(join(folder, 'package.json'));
  const { exports } = load('./package.json');
  // Its CommonJS build cannot register the hooks for ES modules.
  const esm = await import(pathToFileURL(join(folder, exports['./esm/api'].import.default)).href);
  load('tsx/cjs/api').register();
  esm.register();
}
