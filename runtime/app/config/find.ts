/**
 * Finds and reads the configuration file.
 *
 * The search places and `$import` are cosmiconfig's, and it parses YAML. We don't use its explorer: that first runs a project's
 * `.config/config.ts`, which may belong to another tool.
 */

import { existsSync, readdirSync, statSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { basename, dirname, extname, join, relative, resolve } from 'node:path';
import { isPlain } from '../../../core/events/plan/differences.ts';
import { ConfigError, hasCode, messageOf } from '../../../core/kit/errors.ts';
import { parseJsonConfig } from '../../../core/kit/json-text.ts';
import { decodeText } from '../../../core/kit/saved-text.ts';
import { importPath, merged, withCodeRebased } from './imports.ts';
import { kindOfFile } from './kind-of-file.ts';
import type { ConfigReadOptions } from './rc-module.ts';

const NAME = 'threadkeeper';
const MODULES = ['.js', '.mjs', '.ts', '.cjs'];
const RC = ['', '.json', '.yaml', '.yml', ...MODULES];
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
  return first === undefined ? null : await readConfigFile(first, reading);
}

/** Where the relative paths of a file start. Those of a file in `.config/` start in its parent directory. */
export function directoryOf(path: string): string {
  const directory = dirname(path);
  return directory.endsWith('.config') ? dirname(directory) : directory;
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
  const paths = importsIn(await ownContentOf(path, {}), path);
  return [...paths, ...(await Promise.all(paths.map(importsOf))).flat()];
}

/**
 * @returns null for a package.json without our property
 * @throws ConfigError if the file, or one that it imports, is missing, of an unknown kind, or unreadable
 */
export async function readConfigFile(file: string, reading: ConfigReadOptions = {}): Promise<ConfigFile | null> {
  const path = resolve(file);
  checkFile(path, reading);
  const content = await ownContentOf(path, reading);
  if (content === undefined) return null;
  const main = reading.directory ?? directoryOf(path);
  return { path, content: await withImports({ path, content }, { reading, main, importers: [] }) };
}

/** Undefined for a package.json without our property. */
async function ownContentOf(path: string, reading: ConfigReadOptions): Promise<unknown> {
  const whole = await contentOf(path, reading);
  if (basename(path) !== 'package.json') return whole;
  return has(whole, NAME) ? whole[NAME] : undefined;
}

interface Importing {
  readonly reading: ConfigReadOptions;
  /** Where the relative paths of the whole configuration start. */
  readonly main: string;
  /** The files through which this one is imported. */
  readonly importers: readonly string[];
}

async function withImports({ path, content }: ConfigFile, { reading, main, importers }: Importing): Promise<unknown> {
  if (!has(content, '$import')) return content;
  const chain = [...importers, path];
  const parts: unknown[] = [];
  for (const origin of importsIn(content, path)) {
    if (chain.includes(origin))
      throw fileError(path, { expected: 'no circular import', found: [...chain, origin].join(' → ') });
    checkFile(origin, { isAgain: true });
    const written = await ownContentOf(origin, reading);
    if (!isPlain(written)) throw fileError(origin, { expected: 'a configuration to import', found: 'none' });
    const imported = { path: origin, content: withCodeRebased(written, { origin, own: directoryOf(origin), main }) };
    parts.push(await withImports(imported, { reading, main, importers: chain }));
  }
  const { $import: _, ...own } = content;
  return [...parts, own].reduce((all, part) => merged(all, part));
}

function importsIn(content: unknown, path: string): readonly string[] {
  return (has(content, '$import') ? [content.$import].flat() : []).map((name) => {
    if (typeof name === 'string') return importPath(name, path);
    const expected = 'a file or a package, or a list of them';
    throw new ConfigError([{ origin: path, key: '$import', expected, found: JSON.stringify(name) }]);
  });
}

function checkFile(path: string, { isAgain = false }: ConfigReadOptions): void {
  if (!existsSync(path)) throw fileError(path, { expected: 'a configuration file', found: 'no such file' });
  if (isAgain) checkSize(path);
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
