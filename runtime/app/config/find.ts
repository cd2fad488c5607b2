/**
 * Finds and reads the rc file, with the files that it imports.
 *
 * cosmiconfig searches, reads, and follows `$import`. We give it a loader that parses each format, and merge the files ourselves, because
 * only some of our lists are concatenated. The search passes over a file that it cannot open, so a start also asks unread-files.ts.
 */

import { existsSync, readFileSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join, resolve } from 'node:path';
import type { CosmiconfigResult, Loader, PublicExplorer } from 'cosmiconfig';
import { isPlain } from '../../../core/events/plan/differences.ts';
import { ConfigError, messageOf } from '../../../core/kit/errors.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { contentOf, fileError } from './file-content.ts';
import { type ConfigPart, importsIn, mergeParts, withCodeRebased } from './imports.ts';
import type { ConfigReadOptions } from './rc-module.ts';

export const NAME = 'threadkeeper';
const MODULES = ['.js', '.mjs', '.ts', '.cjs'];
const RC = ['', '.json', '.yaml', '.yml', ...MODULES];
/** Bytes of the largest file that a running process reads. */
const CONFIG_BYTES_MAX = 4 << 20;

/** Relative to the working directory. They are cosmiconfig's places, and four of our own. */
export const SEARCH_PLACES: readonly string[] = Object.freeze([
  'package.json',
  ...RC.map((extension) => `.${NAME}rc${extension}`),
  ...RC.map((extension) => `.config/${NAME}rc${extension}`),
  ...MODULES.map((extension) => `${NAME}.config${extension}`),
  'cosmiconfig.json',
  ...['.json', '.yaml', '.yml'].map((extension) => `${NAME}.config${extension}`),
]);

export interface ConfigFile extends ConfigPart {
  /** The files that it includes by `$import`, directly or not. */
  readonly imports: readonly string[];
}

/** The first configuration file in this directory; null: none. @throws ConfigError if it cannot be read */
export async function findConfigFile(directory: string, reading: ConfigReadOptions = {}): Promise<ConfigFile | null> {
  // An app without any such file need not load cosmiconfig.
  if (!SEARCH_PLACES.some((place) => existsSync(join(directory, place)))) return null;
  return await fileFrom(explorerFor(reading).search(directory), directory, reading);
}

/**
 * @returns null for a package.json without our property
 * @throws ConfigError if the file, or one that it imports, is missing, of an unknown kind, or unreadable
 */
export async function readConfigFile(file: string, reading: ConfigReadOptions = {}): Promise<ConfigFile | null> {
  const path = resolve(file);
  checkFile(path, reading);
  return await fileFrom(explorerFor(reading).load(path), path, reading);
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

/**
 * The public `cosmiconfig()` first runs a project's `.config/config.ts`, which may belong to another tool. The class behind it does not.
 * It is private, so package.json pins the version.
 */
function explorerFor(reading: ConfigReadOptions): PublicExplorer {
  const { Explorer } = createRequire(import.meta.url)('cosmiconfig/dist/Explorer.js');
  return new Explorer({
    moduleName: NAME,
    metaConfigFilePath: null,
    searchPlaces: SEARCH_PLACES,
    searchStrategy: 'none',
    ignoreEmptySearchPlaces: false,
    loaders: { default: partsLoader(reading) },
    // The loader has taken our property from a package.json.
    packageProp: [],
    mergeImportArrays: true,
    transform: (result: CosmiconfigResult) => result,
  });
}

/** Returns each file as a list of one part. cosmiconfig concatenates those lists, with the imports before the file that names them. */
function partsLoader(reading: ConfigReadOptions): Loader {
  const imported = new Set<string>();
  return async (path, text) => {
    const whole = await contentOf(path, text, reading);
    const content = basename(path) === 'package.json' ? propertiesOf(whole)[NAME] : whole;
    if (imported.has(path) && !isPlain(content))
      throw fileError(path, { expected: 'a configuration to import', found: 'none' });
    if (content === undefined) return null;
    const $import: string[] = [];
    for (const origin of importsIn({ path, content })) {
      imported.add(origin);
      if (await hasContent(origin)) $import.push(origin);
    }
    return { $import, parts: [{ path, content }] };
  };
}

/** cosmiconfig cannot import a blank file, and its search would take a missing import for a missing rc file. */
async function hasContent(path: string): Promise<boolean> {
  checkFile(path, { isAgain: true });
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    throw unreadable(path, error);
  }
  if (text.trim() !== '') return true;
  await contentOf(path, text, {});
  return false;
}

async function fileFrom(
  loading: Promise<CosmiconfigResult>,
  place: string,
  reading: ConfigReadOptions,
): Promise<ConfigFile | null> {
  const result = await loading.catch((error: unknown) => {
    throw error instanceof ConfigError ? error : unreadable(place, error);
  });
  if (result === null) return null;
  const path = result.filepath;
  // No loader has seen a blank file. It is valid only as YAML.
  if (result.isEmpty) return { path, content: await contentOf(path, '', reading), imports: [] };
  const main = reading.directory ?? directoryOf(path);
  const parts: readonly ConfigPart[] = result.config.parts;
  const rebased = parts.map(({ path: origin, content }) => ({
    path: origin,
    content: origin === path ? content : withCodeRebased(content, { origin, own: directoryOf(origin), main }),
  }));
  return { path, content: mergeParts(rebased), imports: parts.slice(0, -1).map((part) => part.path) };
}

function unreadable(path: string, error: unknown): ConfigError {
  return fileError(path, { expected: 'a file that can be read', found: `an error: ${messageOf(error)}` });
}

function checkFile(path: string, { isAgain = false }: ConfigReadOptions): void {
  if (!existsSync(path)) throw fileError(path, { expected: 'a configuration file', found: 'no such file' });
  if (isAgain) checkSize(path);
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
