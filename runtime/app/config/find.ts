/**
 * Finds and reads the configuration file.
 *
 * cosmiconfig searches and resolves `$import`, with our loader for every file, because its own know neither comments in JSON, nor UTF-16,
 * nor reloads. Its import and first search take about a third of an ensemble's start, so plain JSON is read without it.
 */

import { accessSync, constants, existsSync, readdirSync, statSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { basename, dirname, extname, join, relative, resolve } from 'node:path';
import type { PublicExplorer } from 'cosmiconfig';
import { isPlain } from '../../../core/events/plan/differences.ts';
import { ConfigError, hasCode, messageOf } from '../../../core/kit/errors.ts';
import { parseJsonConfig } from '../../../core/kit/json-text.ts';
import { decodeText } from '../../../core/kit/saved-text.ts';
import { kindOfFile } from './kind-of-file.ts';
import type { ConfigReadOptions } from './rc-module.ts';

const NAME = 'threadkeeper';
const MODULES = ['.js', '.mjs', '.ts', '.cjs'];
const RC = ['', '.json', '.yaml', '.yml', ...MODULES];
/** cosmiconfig's own configuration, which may name more places, or hold ours under its name. It may also be in package.json. */
const META_PLACES = ['package.yaml', ...RC.slice(1).map((extension) => `.config/config${extension}`)];
/** Bytes of the largest file that a running process reads. */
const CONFIG_BYTES_MAX = 4 << 20;

/** Names that people give our configuration, also those that we don't search for. */
const LIKELY_NAME =
  /^\.?threadkeeper(rc|[.-]conf(ig)?)(\.[cm]?[jt]s)?$|^(\.?threadkeeper(rc|[.-]conf(ig)?)?|cosmiconfig)\.(json[5c]?|ya?ml|toml)$/i;

/**
 * Relative to the working directory. The first existing file is read. All of cosmiconfig's places come first. Add new ones at the end, so
 * that no folder changes its configuration.
 */
export const SEARCH_PLACES: readonly string[] = Object.freeze([
  'package.json',
  ...RC.map((extension) => `.${NAME}rc${extension}`),
  ...RC.map((extension) => `.config/${NAME}rc${extension}`),
  ...MODULES.map((extension) => `${NAME}.config${extension}`),
  'cosmiconfig.json',
  ...['.json', '.yaml', '.yml'].map((extension) => `${NAME}.config${extension}`),
]);

export interface ConfigFile {
  readonly path: string;
  readonly content: unknown;
}

/** The first configuration file in this directory; null: none. @throws ConfigError if it cannot be read */
export async function findConfigFile(directory: string, reading: ConfigReadOptions = {}): Promise<ConfigFile | null> {
  const [manifestPath, ...others] = SEARCH_PLACES.map((place) => join(directory, place));
  const manifest = manifestPath !== undefined && existsSync(manifestPath) ? await contentOf(manifestPath, {}) : {};
  const first = has(manifest, NAME) ? manifestPath : others.find((path) => existsSync(path));
  const hasMeta = has(manifest, 'cosmiconfig') || META_PLACES.some((place) => existsSync(join(directory, place)));
  const readFirst = async () => (first === undefined ? null : await readConfigFile(first, reading));
  if (!hasMeta && (first === undefined || kindOfFile(first) === 'json')) return await readFirst();
  // cosmiconfig would skip a file that may not be read, and it refuses to start beside a package.json that only we can read.
  const explorer = first === undefined || isReadable(first) ? await openExplorer(reading).catch(() => null) : null;
  if (explorer === null) return await readFirst();
  const found = await blaming(first ?? directory, () => explorer.search(directory));
  return found === null ? null : { path: found.filepath, content: found.config ?? {} };
}

/** The file that a search would read, other than package.json. It is not read here, because importing a module runs its code. */
export function rcFileIn(directory: string): string | undefined {
  return SEARCH_PLACES.slice(1).find((place) => existsSync(join(directory, place)));
}

/** A warning for each file that looks like our configuration, and that the search did not choose. @param used  what it has found */
export async function ignoredConfigFiles(directory: string, used: string | null): Promise<readonly string[]> {
  const likely = [directory, join(directory, '.config')].flatMap((folder) =>
    filesIn(folder).flatMap((name) =>
      LIKELY_NAME.test(name) && join(folder, name) !== used ? join(folder, name) : [],
    ),
  );
  const imported = used === null || likely.length === 0 ? [] : await importsOf(used);
  return likely
    .filter((path) => !imported.includes(path))
    .map((path) => {
      const why =
        used === null
          ? `only a file with a name such as ${NAME}.config.json is found. Rename it, or pass its path`
          : `the configuration is ${relative(directory, used)}. To use the other file, pass its path`;
      return `${relative(directory, path)} is ignored: ${why}`;
    });
}

function filesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => (entry.isDirectory() ? [] : entry.name));
  } catch {
    return []; // missing, or not ours to list
  }
}

/** The files that a configuration includes by `$import`, directly or not. The search has refused circular imports. */
async function importsOf(path: string): Promise<readonly string[]> {
  const whole = await contentOf(path, {});
  const own = has(whole, NAME) ? whole[NAME] : whole;
  const paths = (has(own, '$import') ? [own.$import].flat() : []).map((name) => resolve(dirname(path), String(name)));
  return [...paths, ...(await Promise.all(paths.map(importsOf))).flat()];
}

/**
 * @returns null for a package.json without our property
 * @throws ConfigError if the file, or one that it imports, is missing, of an unknown kind, or unreadable
 */
export async function readConfigFile(file: string, reading: ConfigReadOptions = {}): Promise<ConfigFile | null> {
  const path = resolve(file);
  checkFile(path, reading);
  // cosmiconfig would read it a second time, which a pipe does not allow.
  const whole = await contentOf(path, reading);
  const isShared = basename(path) === 'package.json' || (has(whole, NAME) && META_PLACES.some(isAt(path)));
  const content = isShared ? (has(whole, NAME) ? whole[NAME] : undefined) : whole;
  if (content === undefined) return null;
  if (!has(content, '$import')) return { path, content };
  const found = await blaming(path, async () => await (await openExplorer(reading)).load(path));
  return { path, content: found?.config };
}

async function openExplorer(reading: ConfigReadOptions): Promise<PublicExplorer> {
  const { cosmiconfig, defaultLoaders } = await import('cosmiconfig');
  const load = async (path: string): Promise<unknown> => {
    const content = (await contentOf(path, reading)) ?? {};
    const own = basename(path) === 'package.json' && has(content, NAME) ? content[NAME] : content;
    // cosmiconfig takes a missing import for a missing configuration, and searches on.
    for (const imported of has(own, '$import') ? [own.$import].flat() : []) {
      if (typeof imported === 'string') checkImport(resolve(dirname(path), imported));
    }
    return mergeable(content);
  };
  const loaders = Object.fromEntries([...Object.keys(defaultLoaders), 'default'].map((kind) => [kind, load]));
  return cosmiconfig(NAME, { searchPlaces: [...SEARCH_PLACES], loaders, cache: false, ignoreEmptySearchPlaces: false });
}

/** A copy, because cosmiconfig merges into the objects and lists of imported files, and a module's may be frozen or read again. */
function mergeable(value: unknown): unknown {
  if (Array.isArray(value)) return [...value];
  if (!isPlain(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, mergeable(inner)]));
}

async function blaming<Result>(path: string, read: () => Promise<Result>): Promise<Result> {
  try {
    return await read();
  } catch (error) {
    if (error instanceof ConfigError) throw error;
    throw fileError(path, { expected: 'a file that can be read', found: `an error: ${messageOf(error)}` });
  }
}

function checkFile(path: string, { isAgain = false }: ConfigReadOptions): void {
  if (!existsSync(path)) throw fileError(path, { expected: 'a configuration file', found: 'no such file' });
  if (isAgain) checkSize(path);
}

function checkImport(path: string): void {
  checkFile(path, { isAgain: true });
  if (!isReadable(path)) throw fileError(path, { expected: 'a file that can be read', found: 'no permission' });
}

function isReadable(path: string): boolean {
  try {
    accessSync(path, constants.R_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

function isAt(path: string): (place: string) => boolean {
  return (place) => path.replaceAll('\\', '/').endsWith(`/${place}`);
}

function has<Key extends string>(value: unknown, key: Key): value is Readonly<Record<Key, unknown>> {
  return typeof value === 'object' && value !== null && Object.hasOwn(value, key);
}

async function contentOf(path: string, reading: ConfigReadOptions): Promise<unknown> {
  try {
    if (kindOfFile(path) === 'json') return parseJsonConfig(decodeText(await readFile(path)));
    if (kindOfFile(path) === 'yaml') return await yamlIn(decodeText(await readFile(path)), path);
    const { importRcModule } = await import('./rc-module.ts');
    const content = await importRcModule(path, reading);
    if (content !== undefined) return content ?? {};
    // All defaults would apply, among them another data directory.
    throw fileError(path, { expected: 'a default export, as in export default defineConfig({ … })', found: 'none' });
  } catch (error) {
    if (error instanceof ConfigError) throw error;
    // Node.js strips types itself from 22.18 on. Before that it takes the project's `tsx`.
    const isTooOld = hasCode(error, 'ERR_UNKNOWN_FILE_EXTENSION');
    if (isTooOld && extname(path) === '.ts') {
      throw fileError(path, {
        expected:
          'Node.js 22.18 or newer for a configuration in TypeScript, or the package tsx, or a .mjs, .json or .yaml file',
        found: `Node.js ${process.versions.node}`,
      });
    }
    const expected = `a file that can be ${kindOfFile(path) === 'module' ? 'imported' : 'read'}`;
    throw fileError(path, { expected, found: `an error: ${messageOf(error)}` });
  }
}

/** JSON is YAML too, except for comments: it is tried first, and its error is reported if the text begins with a brace. */
async function yamlIn(text: string, path: string): Promise<unknown> {
  try {
    return parseJsonConfig(text);
  } catch (fault) {
    const { defaultLoaders } = await import('cosmiconfig');
    try {
      return defaultLoaders['.yaml'](path, text) ?? {};
    } catch (error) {
      throw text.trimStart().startsWith('{') ? fault : error;
    }
  }
}

/** Protects a running process from endless or very large input, and from a file that is being written. */
function checkSize(path: string): void {
  const expected = `a file that can be read, of at most ${CONFIG_BYTES_MAX} bytes`;
  const stats = statSync(path);
  if (!stats.isFile()) throw fileError(path, { expected, found: 'a directory, a pipe or a device' });
  // Many programs empty a file before they write it. As YAML it would be a configuration without any pipelines.
  if (stats.size === 0)
    throw fileError(path, { expected: 'a configuration ({} for all defaults)', found: 'an empty file' });
  if (stats.size > CONFIG_BYTES_MAX) throw fileError(path, { expected, found: `${stats.size} bytes` });
}

export function fileError(
  path: string,
  { expected, found }: { readonly expected: string; readonly found: string },
): ConfigError {
  return new ConfigError([{ origin: path, key: '(whole file)', expected, found }]);
}
