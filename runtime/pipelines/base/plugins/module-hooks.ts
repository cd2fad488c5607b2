/**
 * Finds and reads the modules of edited plugins: hooks of Node.js, installed when the first one is needed.
 *
 * On the main thread, an import from an edited module leads to the current address of its target. A handler thread gets the
 * code that its pipeline started with, whatever is on the disk by then.
 */

import { existsSync } from 'node:fs';
import { type ResolveHookContext, registerHooks } from 'node:module';
import { fileURLToPath } from 'node:url';

/** Marks the address of a module that was imported again. */
export const EDIT_QUERY = '?edit=';

/** By a file's URL, the address of its current module. */
const current = new Map<string, string>();

/** From now on, edited modules that import this file get the module at this address. */
export function leadImports(url: string, address: string): void {
  if (current.size === 0) {
    registerHooks({
      resolve(specifier, context, next) {
        const found = next(specifier, context);
        return isFromEdited(context) ? { ...found, url: current.get(found.url) ?? found.url } : found;
      },
    });
  }
  current.set(url, address);
}

/** Call it at most once on a thread. @param sources  by URL, the code to use even if the file has changed or is gone */
export function holdSources(sources: ReadonlyMap<string, Uint8Array>): void {
  registerHooks({
    resolve(specifier, context, next) {
      const url = /^(?:file:|\.{1,2}\/)/.test(specifier) ? new URL(specifier, context.parentURL).href : '';
      const isRemoved = sources.has(url) && !isThere(url);
      return isRemoved ? { url, format: formatOf(url), shortCircuit: true } : next(specifier, context);
    },
    load(url, context, next) {
      const shared = sources.get(url);
      if (shared === undefined) return next(url, context);
      // A copy, so that no other hook can change what the threads share.
      const source = new Uint8Array(shared);
      return isThere(url) ? { ...next(url, context), source } : { format: formatOf(url), source, shortCircuit: true };
    },
  });
}

/** A CommonJS module has its plain URL after an edit too. Its `require` is led by require-cache.ts. */
function isFromEdited({ parentURL = '', conditions }: ResolveHookContext): boolean {
  if (parentURL.includes(EDIT_QUERY)) return true;
  return parentURL.endsWith('.cjs') && current.has(parentURL) && [...conditions].includes('import');
}

function isThere(url: string): boolean {
  return existsSync(fileURLToPath(url));
}

/** Judged by the file name. */
function formatOf(url: string): 'commonjs' | 'json' | 'module' {
  if (url.endsWith('.json')) return 'json';
  return url.endsWith('.cjs') ? 'commonjs' : 'module';
}
