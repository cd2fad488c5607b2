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
import { ConfigError, type ConfigProblem } from '../../../core/kit/errors.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';

/** One file of a configuration. */
export interface ConfigPart {
  readonly path: string;
  readonly content: unknown;
}

/** `*` stands for each item of a list, or each value of an object. */
type Place = readonly string[];

const STEPS = ['generator', 'propagator', 'handler', 'operators.*'].map((step) => `pipelines.*.${step}`);
const CODE_PLACES: readonly Place[] = [
  ...['propagator', 'topics.*.propagator', ...STEPS].flatMap((step) => [step, `${step}.use`]),
  'pipelines.*',
  'plugins.*',
  'plugins.*.0',
].map((place) => place.split('.'));

/** Any other list replaces the imported one. Otherwise production would have the brokers and super users of development. */
const CONCATENATED = ['pipelines', 'plugins'];
/** A list in the form of an object. */
const REPLACED = 'ensemble.saslUsers';
/** The settings of `ensemble` that say who may log in, and those that give full access. */
const USERS = ['saslUsers', 'jaasFile'];
const SUPER_USERS = ['saslSuperUsers', 'superDigest', 'x509SuperUser'];
const RELATIVE_PATH = /^\.\.?[/\\]/;

/** The paths of the files that this one imports itself. @throws ConfigError */
export function importsIn({ path, content }: ConfigPart): readonly string[] {
  return [propertiesOf(content).$import ?? []].flat().map((name) => {
    if (typeof name === 'string') return importPath(name, path);
    const expected = 'a file or a package, or a list of them';
    throw new ConfigError([{ origin: path, key: '$import', expected, found: JSON.stringify(name) }]);
  });
}

/** The path of an import: a file beside the importing one, or else a package. If it is neither, the file that is missing. */
function importPath(name: string, importer: string): string {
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

/**
 * @param parts  each file after those that it imports. None is changed
 * @throws ConfigError if a file with users of its own would keep users from another
 */
export function mergeParts(parts: readonly ConfigPart[]): unknown {
  const problems = importedUsers(parts);
  if (problems.length > 0) throw new ConfigError(problems);
  return parts.map(({ content }) => withoutImports(content)).reduce((all, part) => merged(all, part, ''));
}

function withoutImports(content: unknown): unknown {
  if (!isPlain(content)) return content;
  const { $import: _, ...own } = content;
  return own;
}

function merged(imported: unknown, own: unknown, key: string): unknown {
  if (Array.isArray(imported) && Array.isArray(own) && CONCATENATED.includes(key)) return [...imported, ...own];
  if (!isPlain(imported) || !isPlain(own) || key === REPLACED) return own;
  const overrides = Object.entries(own).map(([name, value]) => [
    name,
    Object.hasOwn(imported, name) ? merged(imported[name], value, key === '' ? name : `${key}.${name}`) : value,
  ]);
  return { ...imported, ...Object.fromEntries(overrides) };
}

/** The last file that sets users controls access. A setting from an earlier file would admit users that this file does not list. */
function importedUsers(parts: readonly ConfigPart[]): readonly ConfigProblem[] {
  const files = parts.map(({ path, content }) => ({ path, ensemble: propertiesOf(propertiesOf(content).ensemble) }));
  const owner = files.findLast(({ ensemble }) => USERS.some((name) => ensemble[name] != null));
  if (owner === undefined) return [];
  return [...USERS, ...SUPER_USERS].flatMap((name) => {
    const setter = files.findLast(({ ensemble }) => Object.hasOwn(ensemble, name));
    if (setter === undefined || files.indexOf(setter) >= files.indexOf(owner)) return [];
    if (Object.keys(setter.ensemble[name] ?? {}).length === 0) return [];
    const none = name === 'saslSuperUsers' ? '[]' : 'null';
    const expected = `a value in this file, because it sets its own users. Write ${none} for none`;
    return { origin: owner.path, key: `ensemble.${name}`, expected, found: `the one from ${setter.path}` };
  });
}
