/**
 * Imports an rc file that is a module. A reload also imports its edited relative imports again, and the files that import those.
 *
 * An app and a lasting plugin run until the process ends, so their modules must not be evaluated again: new code would share its
 * state with a copy that never runs. If an edit reaches such a module, all imports keep their instances, and need a restart.
 */

import { realpathSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { createLog, type Log } from '../../kit/logger.ts';
import { hasMadeApp, reportingImport } from '../../kit/plugin-phases.ts';
import { programFiles } from '../../pipelines/base/plugins/handler-file.ts';
import {
  importCode,
  type PluginSource,
  readCode,
  type TrackedFile,
  trackCode,
} from '../../pipelines/base/plugins/plugin-code.ts';

export interface ConfigReadOptions {
  /** Read a module again that this process may have imported before. */
  readonly isAgain?: boolean;
  /** The plugins that run until the process ends. */
  readonly lasting?: readonly PluginSource[];
  /** Gets the path of each edited import that is not read again. */
  readonly onKept?: (path: string) => void;
  readonly log?: Log | undefined;
}

/** By URL: each file as an rc module has last imported it. A plugin that shares the file may have a newer instance. */
const inUse = new Map<string, TrackedFile>();

/** @returns the default export. Rejects as `import` does */
export async function importRcModule(path: string, reading: ConfigReadOptions): Promise<unknown> {
  const { isAgain = false, log = createLog('runtime') } = reading;
  const address = pathToFileURL(path);
  const files = trackCode(address.href);
  for (const file of files) if (!inUse.has(file.url)) inUse.set(file.url, { ...file, address: file.url });
  const fresh = isAgain ? renewImports(address.href, files.slice(1), reading) : [];
  if (isAgain) {
    const real = realpathSync(path);
    delete createRequire(address).cache[real];
    address.search = new URL(inUse.get(pathToFileURL(real).href)?.address ?? address).search;
    // Node.js imports each URL only once, so the time of the last change is added to it.
    address.searchParams.set('changed', String(statSync(path).mtimeMs));
  }
  return await reportingImport(path, importCode({ address: address.href, fresh }), (text) => log('warn', text));
}

/** @returns the URLs of the files that get a new address */
function renewImports(
  rc: string,
  imports: readonly TrackedFile[],
  { lasting = [], onKept }: ConfigReadOptions,
): readonly string[] {
  // New addresses need hooks in Node.js's loader, which an edit of the rc file alone can do without.
  if (imports.every(({ url, address, isOutdated }) => !isOutdated && address === url)) return [];
  const renewed = imports.filter(({ url, address, isOutdated }) => isOutdated || address !== inUse.get(url)?.address);
  if (renewed.some((file) => makesApp(file) || lasting.some((plugin) => defines(file, plugin)))) {
    for (const { url, digest } of renewed) if (digest !== inUse.get(url)?.digest) onKept?.(fileURLToPath(url));
    return [];
  }
  const { fresh } = readCode(rc);
  for (const file of trackCode(rc)) inUse.set(file.url, file);
  return fresh;
}

function makesApp({ url }: TrackedFile): boolean {
  const path = fileURLToPath(url);
  return hasMadeApp(path) || programFiles().includes(path);
}

/**
 * An object does not know its module, so we look for its name or its code in the text that was imported. If that misses, the loader
 * still keeps the running plugin, and asks for a restart.
 */
function defines({ url }: TrackedFile, { inline, code }: PluginSource): boolean {
  if (inline === undefined) return code?.files.keys().next().value === url;
  const text = Buffer.from(inUse.get(url)?.content ?? []).toString();
  const names = Array.from(text.matchAll(/\bname\s*[:=]\s*['"`]([^'"`\n]+)/g), ([, name]) => name);
  return text.includes(String(inline.apply)) || (names.includes(inline.name) && /\b(?:apply\b|define[A-Z])/.test(text));
}
