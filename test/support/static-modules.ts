/**
 * Which modules a compiled module brings with it: itself, and whatever it imports without waiting for a reason, all the way
 * down. Read from the built files, in which imports of types are gone.
 */

import { existsSync, readFileSync } from 'node:fs';
import { dirname, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const DIST = fileURLToPath(new URL('../../', import.meta.url));
const FROM = /^(?:import|export)\s[^'"]*?from\s*['"]([^'"]+)['"]|^import\s*['"]([^'"]+)['"]/gm;

export interface StaticModules {
  /** Paths below the built folder, in the order in which they were found. */
  readonly files: readonly string[];
  /** Names of packages, and of Node's own modules with `node:`. */
  readonly packages: readonly string[];
}

/** @param entries  paths below the built folder */
export function staticModulesOf(...entries: readonly string[]): StaticModules {
  const files = new Set<string>();
  const packages = new Set<string>();
  const visit = (file: string): void => {
    const name = relative(DIST, file);
    if (files.has(name)) return;
    if (!existsSync(file)) throw new Error(`there is no ${file}: build first`);
    files.add(name);
    for (const [, from, bare] of readFileSync(file, 'utf8').matchAll(FROM)) {
      const specifier = from ?? bare ?? '';
      if (specifier.startsWith('.')) visit(resolve(dirname(file), specifier));
      else packages.add(specifier);
    }
  };
  for (const entry of entries) visit(resolve(DIST, entry));
  return { files: [...files], packages: [...packages] };
}
