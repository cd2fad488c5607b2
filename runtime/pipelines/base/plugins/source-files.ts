/** Reads a module from the disk, with the files that it imports by relative paths. */

import { hash } from 'node:crypto';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { isAbsolute } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

export interface SourceFile {
  /** Empty if the file is missing. */
  readonly content: Uint8Array;
  readonly digest: string;
  /** URLs. */
  readonly imports: readonly string[];
}

/** By URL, the entry first. */
export type SourceFiles = ReadonlyMap<string, SourceFile>;

const RELATIVE_IMPORT = /\b(?:from|import|require)\s*\(?\s*(['"])(\.{1,2}\/[^'"\n]+)\1/g;
/** Subpath imports, aliases and packages. */
const NAMED_IMPORT = /\b(?:from|import|require)\s*\(?\s*(['"])(?!\.|node:|threadkeeper['"/])([^'"\s]+)\1/g;
/** Comments and imports of types. */
const NEVER_RUN = /^\s*(?:\/\/.*|\/\*[\s\S]*?\*\/|(?:import|export)\s+type\s+(?:\{[^}]*\}|[\w$*\s]+?)\s*from.*)/gm;
const DYNAMIC_IMPORT = /\bimport\s*\(/g;
const SCRIPT = /\.(?:[cm]?[jt]s|[jt]sx)$/;

export function readFiles(entry: string): SourceFiles {
  return new Map(eachFile(entry));
}

/** Reads one file for each step, so a caller can pause between them. */
export function* eachFile(entry: string): Generator<readonly [url: string, file: SourceFile]> {
  const seen = new Set<string>();
  // Most files are imported by several others.
  const real = new Map<string, string>();
  const waiting = [entry];
  for (let url = waiting.pop(); url !== undefined; url = waiting.pop()) {
    if (seen.has(url)) continue;
    seen.add(url);
    const content = contentOf(url);
    const imports = SCRIPT.test(url) ? importsIn(textOf(content), url, real) : [];
    yield [url, { content: shared(content), digest: digestOf(content), imports }];
    waiting.push(...imports);
  }
}

/** The files that a module may load, itself last. It leaves out those that `isSkipped` selects, and what only they import. */
export function loadedBy(entry: string, files: SourceFiles, isSkipped: (url: string) => boolean): readonly string[] {
  return walk(entry, (url) => runImportsOf(url, files, (text) => text).filter((one) => !isSkipped(one)));
}

/** Like `loadedBy`, but it also follows names such as `#db`, and packages that are linked from a workspace. */
export function reachedBy(entry: string, isSkipped: (url: string) => boolean): readonly string[] {
  const real = new Map<string, string>();
  return walk(entry, (url) => {
    if (url !== entry && !SCRIPT.test(url)) return [];
    const text = textOf(contentOf(url)).replace(NEVER_RUN, '');
    const named = [...text.matchAll(NAMED_IMPORT)].flatMap(([, , name = '']) => fileNamed(name, url));
    return [...importsIn(text, url, real), ...named].filter((one) => !isSkipped(one));
  });
}

function fileNamed(name: string, from: string): readonly string[] {
  try {
    const path = createRequire(from).resolve(name);
    return isAbsolute(path) ? [pathToFileURL(path).href].filter((url) => !url.includes('/node_modules/')) : [];
  } catch {
    return []; // It is missing, or only `import` can find it.
  }
}

/** The scripts that run when a module is imported, in their order. */
export function evaluatedBy(entry: string, files: SourceFiles): readonly string[] {
  const staticImportsOf = (url: string) => runImportsOf(url, files, (text) => text.replace(DYNAMIC_IMPORT, '('));
  return walk(entry, staticImportsOf).filter((url) => SCRIPT.test(url) && exists(url));
}

/** @returns each file after those that it imports */
function walk(entry: string, importsOf: (url: string) => readonly string[]): readonly string[] {
  const [seen, order] = [new Set<string>(), [] as string[]];
  const visit = (url: string): void => {
    if (seen.has(url)) return;
    seen.add(url);
    for (const one of importsOf(url)) visit(one);
    order.push(url);
  };
  visit(entry);
  return order;
}

function runImportsOf(url: string, files: SourceFiles, narrow: (text: string) => string): readonly string[] {
  const file = files.get(url);
  if (file === undefined || file.imports.length === 0) return [];
  return importsIn(narrow(textOf(file.content).replace(NEVER_RUN, '')), url, new Map());
}

/** @param real  `realUrl` of the targets that were met before; takes new ones */
function importsIn(text: string, url: string, real: Map<string, string>): readonly string[] {
  const targets = [...text.matchAll(RELATIVE_IMPORT)].flatMap(([, , specifier = '']) => targetsOf(specifier, url));
  return targets.flatMap((named) => {
    const target = real.getOrInsertComputed(named, () => realUrl(named));
    return target.includes('/node_modules/') ? [] : target;
  });
}

/** CommonJS allows imports without an extension. So does tsx, which also takes `./db.js` for `./db.ts`. */
function targetsOf(specifier: string, from: string): readonly string[] {
  const target = new URL(specifier, from);
  target.search = '';
  target.hash = '';
  const { href } = target;
  if (SCRIPT.test(href)) {
    const isTypeScriptFirst = /\.[cm]?tsx?$/.test(from);
    if (!isTypeScriptFirst && exists(href)) return [href];
    const twins = [href.replace(/\.([cm]?)js(x?)$/, '.$1ts$2'), href.replace(/\.js$/, '.tsx')];
    return [...new Set([href, ...twins.filter(exists)])];
  }
  try {
    return [pathToFileURL(createRequire(from).resolve(specifier)).href];
  } catch {
    return [[`${href}.ts`, `${href}.tsx`, `${href.replace(/\/$/, '')}/index.ts`].find(exists) ?? href];
  }
}

function exists(url: string): boolean {
  return existsSync(new URL(url));
}

export function textOf(content: Uint8Array): string {
  return Buffer.from(content).toString();
}

/** The real paths of the program's entry points. PM2 runs your program from a script of its own. */
export function programFiles(): readonly string[] {
  return [process.argv[1], process.env.pm_exec_path].flatMap((one) => (one ? scriptOf(one) : []));
}

/** The file that Node.js runs for this argument, which may lack its extension, or be a folder. */
function scriptOf(argument: string): readonly string[] {
  try {
    return [realpathSync(createRequire(import.meta.url).resolve(argument))];
  } catch {
    return []; // an argument of `node --eval`
  }
}

/** As the loader of Node.js names the module. `realpathSync.native` would correct upper and lower case on macOS. */
export function realUrl(url: string): string {
  try {
    return pathToFileURL(realpathSync(fileURLToPath(url))).href;
  } catch {
    return url;
  }
}

export function contentOf(url: string): Uint8Array {
  try {
    return readFileSync(fileURLToPath(url));
  } catch {
    return new Uint8Array();
  }
}

function shared(content: Uint8Array): Uint8Array {
  const copy = new Uint8Array(new SharedArrayBuffer(content.length));
  copy.set(content);
  return copy;
}

export function digestOf(content: Uint8Array | string): string {
  return hash('sha256', content, 'base64');
}
