/** Keeps data out of the folders that a build deletes. A built server often runs in one, so the default `./data` would land there. */

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { ConfigError } from '../../../core/kit/errors.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { decodeText } from '../../../core/kit/saved-text.ts';
import { variableOf } from './environment.ts';

const OF_FRAMEWORKS = [
  '.next',
  '.open-next',
  '.output',
  '.nuxt',
  '.nitro',
  '.svelte-kit',
  '.astro',
  '.vercel',
  '.netlify',
];
/** These are ordinary names too, so they count only in a package with a `build` script. */
const OF_PACKAGES = ['dist', 'build', 'out'];

/** The outermost build folder that contains an absolute path, or null. */
function buildOutputOf(path: string): string | null {
  const [parent, name] = [dirname(path), basename(path)];
  if (parent === path) return null;
  const isOutput = OF_FRAMEWORKS.includes(name) || (OF_PACKAGES.includes(name) && hasBuildScript(parent));
  return buildOutputOf(parent) ?? (isOutput ? path : null);
}

function hasBuildScript(folder: string): boolean {
  try {
    const { scripts } = propertiesOf(JSON.parse(decodeText(readFileSync(join(folder, 'package.json')))));
    return propertiesOf(scripts).build !== undefined;
  } catch {
    return false; // no package
  }
}

/** The folder itself, or the project whose build output it is in. */
export function projectOf(folder: string): string {
  const output = buildOutputOf(folder);
  return output === null ? folder : dirname(output);
}

export interface DataPath {
  readonly key: 'dataDir' | 'dataLogDir';
  readonly path: string;
  /** Whether it was written as a relative path, or is the default. */
  readonly isRelative: boolean;
  readonly origin: string;
}

/** @returns a warning if data is there already, or the path was spelled out @throws ConfigError otherwise */
export function checkDataPath({ key, path, isRelative, origin }: DataPath): readonly string[] {
  const output = buildOutputOf(path);
  if (output === null) return [];
  const fix = `set ensemble.${key} or ${variableOf(key)} to an absolute path, such as ${join(dirname(output), basename(path === output ? 'data' : path))}`;
  const hasData = existsSync(path) && readdirSync(path).some((name) => !name.startsWith('.'));
  if (hasData || !isRelative)
    return [
      `the next build deletes ${output}, with your data in ${path}: stop this process, move the data, and ${fix}`,
    ];
  const expected = `a directory outside ${output}, which the next build deletes (${fix})`;
  throw new ConfigError([{ origin, key: `ensemble.${key}`, expected, found: path }]);
}
