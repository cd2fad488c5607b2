/**
 * Finds a configuration in the working directory that the search has not read. A start is refused for it: on the defaults, or on another
 * file, it would use another data directory and no passwords.
 *
 * We don't read such a file instead, because earlier starts have not. Nothing here runs a module.
 */

import { existsSync, lstatSync, readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import type { ConfigProblem } from '../../../core/kit/errors.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { decodeLossy } from '../../../core/kit/saved-text.ts';
import { CONFIG_FILE_VARIABLE } from './environment.ts';
import { contentOf } from './file-content.ts';
import { type ConfigFile, NAME, SEARCH_PLACES } from './find.ts';
import { kindOfFile } from './kind-of-file.ts';

/** Names that people give our configuration, also those that we don't search for. */
const LIKELY_NAME =
  /^\.?threadkeeper(rc|[.-]conf(ig)?)(\.[cm]?[jt]s)?$|^(\.?threadkeeper(rc|[.-]conf(ig)?)?|cosmiconfig)\.(json[5c]?|ya?ml|toml)$/i;

/** Files that cosmiconfig shares between tools. Each tool has a key there, and `cosmiconfig.searchPlaces` names further files. */
const SHARED_FILES = [
  'package.json',
  'package.yaml',
  ...['json', 'yaml', 'yml', 'js', 'ts', 'cjs', 'mjs'].map((extension) => `.config/config.${extension}`),
];
const SHARED_KEY = /(?:^|[\s{,])["']?(?:threadkeeper|cosmiconfig)["']?\s*:/;

const RC_FILE = `.${NAME}rc.json`;

/** @param used  what the search has found in `directory` */
export async function unreadFiles(directory: string, used: ConfigFile | null): Promise<readonly ConfigProblem[]> {
  const read = used === null ? [] : [used.path, ...used.imports];
  const usedName = used === null ? null : relative(directory, used.path);
  const problems: ConfigProblem[] = [];
  const own = new Set(likelyFilesIn(directory));
  for (const path of SHARED_FILES.map((name) => resolve(directory, name))) {
    const text = textOf(path);
    if (!SHARED_KEY.test(text)) continue;
    const shared = await sharedContent(path, text);
    for (const place of placesIn(shared, directory, used)) own.add(place);
    const hasOurs = shared === null ? used === null : shared[NAME] !== undefined;
    if (hasOurs && !read.includes(path)) problems.push(sharedFileProblem(path, { usedName, isSure: shared !== null }));
  }
  // Their target may be the configuration, as with a volume that is not mounted.
  const folders = used === null ? ['package.json', '.config'].map((name) => resolve(directory, name)) : [];
  const unread = [...own, ...folders.filter(isBrokenLink)].filter((path) => !read.includes(path));
  return [...problems, ...unread.map((path) => ownFileProblem(path, { directory, usedName }))];
}

function likelyFilesIn(directory: string): readonly string[] {
  const named = [resolve(directory), resolve(directory, '.config')].flatMap((folder) =>
    namesIn(folder).flatMap((name) => (LIKELY_NAME.test(name) ? join(folder, name) : [])),
  );
  // Docker makes a folder in the place of a file that it cannot mount.
  return named.filter((path) => !isFolder(path) || isSearched(path, directory));
}

/** Null for a file that we cannot look into: a module, or one that does not parse. */
async function sharedContent(path: string, text: string): Promise<Readonly<Record<string, unknown>> | null> {
  return kindOfFile(path) === 'module' ? null : await contentOf(path, text, {}).then(propertiesOf, () => null);
}

/** The files that `cosmiconfig.searchPlaces` names. One without our name may be another tool's, so it counts only if we have no other. */
function placesIn(shared: unknown, directory: string, used: ConfigFile | null): readonly string[] {
  return [propertiesOf(propertiesOf(shared).cosmiconfig).searchPlaces]
    .flat()
    .flatMap((place) => (typeof place === 'string' ? place.replace('{name}', NAME) : []))
    .filter((place) => !SHARED_FILES.includes(place) && (used === null || place.includes(NAME)))
    .map((place) => resolve(directory, place))
    .filter((path) => existsSync(path) || isBrokenLink(path));
}

function sharedFileProblem(path: string, { usedName, isSure }: { usedName: string | null; isSure: boolean }) {
  const expected = `the configuration in ${usedName ?? RC_FILE}: move it there`;
  if (isSure) return { origin: path, key: NAME, expected, found: 'one in this file, which is not read' };
  const found = `the key ${NAME} or cosmiconfig in this file, which is not read`;
  return { origin: path, key: '(whole file)', expected: `${expected}, or write {} there for all defaults`, found };
}

function ownFileProblem(path: string, { directory, usedName }: { directory: string; usedName: string | null }) {
  const problem = (expected: string, found: string) => ({ origin: path, key: '(whole file)', expected, found });
  if (isBrokenLink(path)) return problem('a link that works', `one to ${readlinkSync(path)}, which is missing`);
  if (isFolder(path)) return problem('a configuration file', 'a directory');
  if (usedName !== null) {
    const remedy = `remove or rename one, include this one with $import, or choose one with ${CONFIG_FILE_VARIABLE}`;
    return problem(`only one rc file: ${remedy}`, `this one beside ${usedName}`);
  }
  if (isSearched(path, directory)) return problem('a file that can be read', 'one that this user may not open');
  const expected = `a name that a start looks for, such as ${RC_FILE}: rename it, or name it in ${CONFIG_FILE_VARIABLE}`;
  return problem(expected, relative(directory, path));
}

function isSearched(path: string, directory: string): boolean {
  return SEARCH_PLACES.some((place) => resolve(directory, place) === path);
}

function isFolder(path: string): boolean {
  return existsSync(path) && statSync(path).isDirectory();
}

function isBrokenLink(path: string): boolean {
  return !existsSync(path) && orElse(() => lstatSync(path).isSymbolicLink(), false);
}

function namesIn(folder: string): readonly string[] {
  return orElse(() => readdirSync(folder), []);
}

function textOf(path: string): string {
  return existsSync(path) ? orElse(() => decodeLossy(readFileSync(path)), '') : '';
}

/** A file may be missing, or another user's. */
function orElse<Value>(read: () => Value, otherwise: Value): Value {
  try {
    return read();
  } catch {
    return otherwise;
  }
}
