/**
 * Loads the package's modules from one file, `library.pack`, with V8's cached code. Node.js would find, read, compile and link each of
 * several hundred files, on every thread, and that was most of a start.
 *
 * The build (build/pack-library.ts) turns each module into a function, and copies this file to `dist/packed`, where it runs. The entry
 * points are stubs there that call `load`, so a module exists once. Stack traces name the plain module in `dist`, which has the same lines.
 *
 * A module is compiled and run when one of its exports is first read. That may be days later, during a stop, after a deploy has
 * replaced our files. So `load` fetches the text of all that a module imports, and loads its packages: a static import needs no file later.
 */

import * as fs from 'node:fs';
import * as fsPromises from 'node:fs/promises';
import { createRequire } from 'node:module';
import * as timers from 'node:timers';
import * as timersPromises from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { isMainThread, workerData } from 'node:worker_threads';
import { CodeCache } from './code-cache.ts';

/**
 * The file has the length of its index in 4 bytes, the index as JSON, the functions, and their digest in 40 bytes. Paths start in `dist`.
 * An import is the position of a module in the index, or the name of a package.
 */
export type LibraryIndex = Record<string, readonly [offset: number, length: number, ...imports: (number | string)[]]>;

declare global {
  interface ImportMeta {
    /** Runs every module that has been imported but not used yet. Only in the pack: Node.js itself defers none. */
    readonly runImports?: () => void;
    /** Identifies the code of this thread. Only in the pack. */
    readonly packDigest?: string;
  }
}

type ModuleFunction = (
  load: (name: string) => unknown,
  importLater: (specifier: string) => Promise<unknown>,
  meta: Pick<ImportMeta, 'url' | 'resolve' | 'runImports' | 'packDigest'>,
  defer: (path: string) => object,
) => unknown;

const PACK = new URL('./library.pack', import.meta.url);
const PACKED = import.meta.url.replace(/runtime\/kit\/library\.js(\?.*)?$/, '');
const DIST = new URL('..', PACKED).href;

const loadPackage = createRequire(import.meta.url);
/** It stays open, so a process keeps its version while a deploy replaces the files. */
const pack = fs.openSync(PACK, 'r');
const scratch = Buffer.allocUnsafe(32 * 1024);
const indexBytes = read(0, 4).readUInt32BE();
const index: LibraryIndex = JSON.parse(read(4, indexBytes).toString());
const paths = Object.keys(index);
const { size, mtimeMs: packedAtMs } = fs.fstatSync(pack);
const packDigest = read(size - 40, 40).toString();
/** Whether the compiler alone has run since. A package lacks these files, and a copied checkout may have any times. */
const isOutdated =
  isNewerThanPack('.tsbuildinfo') &&
  !fs.readFileSync(new URL('.tsbuildinfo', DIST)).equals(fs.readFileSync(new URL('.packed.tsbuildinfo', DIST)));
/** An app's own thread runs the same code as a main thread, which `warm-cache` has saved. */
const runsApp = isMainThread || workerData?.isAppThread === true;
/** Any other worker may be terminated at any time, so it saves early. */
const cache = new CodeCache(`${fileURLToPath(PACK)}.${runsApp ? 'main' : 'worker'}`, runsApp ? 2000 : 50);
const loaded = new Map<string, unknown>([
  ['node:fs', asImported(fs)],
  ['node:fs/promises', asImported(fsPromises)],
  // A module may first run while a test has fake timers on, and would keep their `nextTick`.
  ['node:process', Object.create(process, { nextTick: { value: process.nextTick } })],
  ['node:timers', asImported(timers)],
  ['node:timers/promises', asImported(timersPromises)],
]);
const sources = new Map<string, string>();
const deferred = new Map<string, object>();

/** The exports of a module of the library, by its path, or of a package. */
export function load(name: string): unknown {
  // `import` would read every export of `node:http`, and so load undici.
  if (!loaded.has(name)) loaded.set(name, Object.hasOwn(index, name) ? run(name) : loadPackage(name));
  return loaded.get(name);
}

/** An object that gets the module's exports when one is first read. They are plain properties from then on, and cost no call. */
function defer(path: string): object {
  const exports = deferred.get(path) ?? Object.create(LOAD_ON_READ, { $path: { value: path } });
  deferred.set(path, exports);
  return exports;
}

const LOAD_ON_READ = new Proxy(
  {},
  {
    get(_, name, exports: { readonly $path: string }) {
      const module = load(exports.$path) as object;
      Object.defineProperties(exports, Object.getOwnPropertyDescriptors(module));
      return Reflect.get(module, name);
    },
  },
);

function runImports(): void {
  for (const path of sources.keys()) load(path);
}

/** Also fetches all that it imports. */
function sourceOf(path: string): string {
  const known = sources.get(path);
  if (known !== undefined) return known;
  const [offset = 0, length = 0, ...imports] = index[path] ?? [];
  for (const imported of imports) {
    if (typeof imported === 'string') load(imported);
    else sourceOf(paths[imported] ?? '');
  }
  if (isOutdated && isNewerThanPack(path)) {
    throw new Error(
      `${path} was compiled after the last full build: run npm run build, or use --conditions=threadkeeper-unpacked`,
    );
  }
  const source = read(4 + indexBytes + offset, length).toString('latin1');
  sources.set(path, source);
  return source;
}

function isNewerThanPack(path: string): boolean {
  return (fs.statSync(new URL(path, DIST), { throwIfNoEntry: false })?.mtimeMs ?? 0) > packedAtMs;
}

function run(path: string): unknown {
  const url = PACKED + path;
  const module = cache.run<ModuleFunction>(DIST + path, sourceOf(path));
  const meta = { url, resolve: (name: string) => import.meta.resolve(name), runImports, packDigest };
  return module(load, (specifier) => importFrom(url, specifier), meta, defer);
}

async function importFrom(parent: string, specifier: string): Promise<unknown> {
  const url = specifier.startsWith('.') ? new URL(specifier, parent).href : specifier;
  const path = url.startsWith(PACKED) ? url.slice(PACKED.length) : '';
  // As with `import()`, the caller finishes first.
  return await (Object.hasOwn(index, path) ? Promise.resolve(path).then(load) : import(url));
}

/** The bytes are valid until the next call. */
function read(position: number, length: number): Buffer {
  const bytes = length <= scratch.length ? scratch.subarray(0, length) : Buffer.allocUnsafe(length);
  if (fs.readSync(pack, bytes, 0, length, position) < length) throw new Error(`${PACK} is cut off: install it again`);
  return bytes;
}

/** Test tools replace these functions. An ES module sees that after `syncBuiltinESMExports`, and only then. */
function asImported(module: object): object {
  const entries = Object.entries(module).map(([name, value]) => {
    const apply = (_: unknown, self: unknown, args: unknown[]) => Reflect.apply(Reflect.get(module, name), self, args);
    return [name, typeof value === 'function' ? new Proxy(value, { apply }) : value];
  });
  return Object.fromEntries(entries);
}
