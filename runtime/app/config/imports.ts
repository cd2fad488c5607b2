/**
 * The rules of `$import`: where an import is, which of its paths are code, and how it is merged with the file that imports it.
 *
 * A shared file must find its own plugins from any project, so its paths of code start in its own folder. Paths of data belong to the
 * project, and stay as they are.
 */

import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, isAbsolute, relative, resolve } from 'node:path';
import { isPlain } from '../../../core/events/plan/differences.ts';
import { ConfigError } from '../../../core/kit/errors.ts';

/** `*` stands for each item of a list, or each value of an object. */
type Place = readonly string[];

const STEPS = ['generator', 'propagator', 'handler', 'operators.*'].map((step) => `pipelines.*.${step}`);
const CODE_PLACES: readonly Place[] = [
  ...['propagator', 'topics.*.propagator', ...STEPS].flatMap((step) => [step, `${step}.use`]),
  'pipelines.*',
  'plugins.*',
  'plugins.*.0',
].map((place) => place.split('.'));

/** Lists of addresses. Concatenated, they would mix two clusters. Each propagator has its own name for that option. */
const REPLACED_LISTS = /^(ensemble\.servers|(topics\..+\.)?propagator\.options\..+)$/;
const RELATIVE_PATH = /^\.\.?[/\\]/;

/** The path of an import: a file beside the importing one, or else a package. If it is neither, the file that is missing. */
export function importPath(name: string, importer: string): string {
  const file = resolve(dirname(importer), name);
  if (existsSync(file)) return file;
  try {
    return RELATIVE_PATH.test(name) || isAbsolute(name) ? file : createRequire(importer).resolve(name);
  } catch {
    return file;
  }
}

interface Folders {
  /** The imported file. */
  readonly origin: string;
  /** Where its paths of code start. */
  readonly own: string;
  /** Where those of the whole configuration start. */
  readonly main: string;
}

/**
 * Rewrites the paths of code in an imported file, so that they start in the main folder. They stay relative, because other machines
 * follow the stored configuration.
 * @throws ConfigError for a path that was written for the main folder
 */
export function withCodeRebased(content: unknown, { origin, own, main }: Folders): unknown {
  const rebase = (path: string, key: string): string => {
    const file = resolve(own, path);
    if (!existsSync(file) && existsSync(resolve(main, path))) {
      const expected = `a path that starts in this file's folder: write ${pathFrom(own, resolve(main, path))}`;
      throw new ConfigError([{ origin, key, expected, found: path }]);
    }
    return pathFrom(main, file);
  };
  const visit = (value: unknown, places: readonly Place[], key: readonly string[]): unknown => {
    if (typeof value === 'string')
      return RELATIVE_PATH.test(value) && places.some(({ length }) => length === 0)
        ? rebase(value, key.join('.'))
        : value;
    const below = (inner: unknown, name: string): unknown => {
      const rest = places.flatMap(([first, ...others]) => (first === '*' || first === name ? [others] : []));
      return rest.length === 0 ? inner : visit(inner, rest, [...key, name]);
    };
    if (Array.isArray(value)) return value.map((item, index) => below(item, String(index)));
    if (!isPlain(value)) return value;
    const entries = Object.entries(value).map(([name, inner]) => [name, below(inner, name)] as const);
    // A plugin is a plain object too, and is known by its identity.
    return entries.every(([name, inner]) => inner === value[name]) ? value : Object.fromEntries(entries);
  };
  return own === main ? content : visit(content, CODE_PLACES, []);
}

function pathFrom(folder: string, file: string): string {
  const path = relative(folder, file).replaceAll('\\', '/');
  return RELATIVE_PATH.test(path) || isAbsolute(path) ? path : `./${path}`;
}

/** Objects are merged, lists are concatenated unless they have addresses, and anything else is replaced. It changes neither argument. */
export function merged(imported: unknown, own: unknown, key: readonly string[] = []): unknown {
  if (Array.isArray(imported) && Array.isArray(own))
    return REPLACED_LISTS.test(key.join('.')) ? own : [...imported, ...own];
  if (!isPlain(imported) || !isPlain(own)) return own;
  const overrides = Object.entries(own).map(([name, value]) => [
    name,
    Object.hasOwn(imported, name) ? merged(imported[name], value, [...key, name]) : value,
  ]);
  return { ...imported, ...Object.fromEntries(overrides) };
}
