/**
 * The code of a plugin: its module, and the files that it imports by relative paths, as they are now.
 *
 * Node.js imports an address only once. So an edited file gets a new address, and so do the files that import it; all others
 * stay the same modules and keep their state. Replaced modules stay in memory until the process ends. Packages are not
 * tracked, nor are files that the code opens by itself.
 */

import { createHash } from 'node:crypto';
import { readFileSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { Plugin } from '../../../../core/hooks/define.ts';
import { importDefault } from '../../../kit/default-export.ts';
import { EDIT_QUERY, installHooks } from './module-hooks.ts';

/** Where a plugin came from: everything needed to load it again on another thread. */
export interface PluginSource {
  readonly url: string;
  readonly options: unknown;
  /** The plugin itself, if a program passed it in its configuration. It stays on the main thread. */
  readonly inline?: Plugin;
  /** Set for modules that are specified by path. */
  readonly code?: PluginCode;
  /** For the `file` of a definition: the name of the plugin among the module's exports. Default: the default export. */
  readonly pluginName?: string;
  /** The URL of a module that imports this file in a cycle, and has to be imported first. */
  readonly importer?: string | undefined;
}

export interface PluginCode {
  /** The address by which the main thread imports the module. */
  readonly address: string;
  /** A hash that is equal for the same files with the same content. */
  readonly digest: string;
  /** File contents by URL, in memory that threads share. */
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** URLs of files that this code is the first to import. */
  readonly fresh: readonly string[];
}

interface SourceFile {
  /** Empty if the file is missing. */
  readonly content: Uint8Array;
  readonly digest: string;
  /** URLs. */
  readonly imports: readonly string[];
}

/** A file as it is on the disk. */
export interface TrackedFile extends SourceFile {
  readonly url: string;
  /** That of its newest module. */
  readonly address: string;
  /** Whether `readCode` would give it a new address. */
  readonly isOutdated: boolean;
}

interface ImportedFile {
  /** The number of the edit that gave it its address, or 0. */
  readonly edit: number;
  readonly digest: string;
  readonly address: string;
  /** If the import failed, Node.js would repeat the failure at this address. */
  readonly hasFailed: boolean;
}

const RELATIVE_IMPORT = /\b(?:from|import|require)\s*\(?\s*(['"])(\.{1,2}\/[^'"\n]+)\1/g;
const SCRIPT = /\.[cm]?[jt]s$/;

/** The files imported in this process, by URL. */
const imported = new Map<string, ImportedFile>();
let edits = 0;
let hook: MessagePort | null = null;
/** Whether this is a handler thread that uses given code. */
let usesGivenCode = false;

/** @param url  of a file, which may be missing */
export function readCode(url: string): PluginCode {
  const entry = realUrl(url);
  const files = readFiles(entry);
  const fresh = [...files.keys()].filter((file) => !imported.has(file));
  const edited = editedAmong(files);
  if (edited.size > 0) edits += 1;
  for (const [file, { digest }] of files) {
    if (edited.has(file))
      imported.set(file, { digest, edit: edits, address: `${file}${EDIT_QUERY}${edits}`, hasFailed: false });
    else if (!imported.has(file)) imported.set(file, { digest, edit: 0, address: file, hasFailed: false });
  }
  if (edited.size > 0) announce([...edited]);
  const digests = [...files].map(([file, { digest }]) => `${digest} ${file}`).sort();
  return {
    address: addressOf(entry),
    digest: digestOf(digests.join('\n')),
    files: new Map([...files].map(([file, { content }]) => [file, content])),
    fresh: [...new Set([...fresh, ...edited])],
  };
}

/** Like `readCode`, but gives no file a new address. @returns the module's own file first */
export function trackCode(entry: string): readonly TrackedFile[] {
  const files = readFiles(realUrl(entry));
  for (const [url, { digest }] of files) {
    if (!imported.has(url)) imported.set(url, { digest, edit: 0, address: url, hasFailed: false });
  }
  const edited = editedAmong(files);
  return Array.from(files, ([url, file]) => ({ ...file, url, address: addressOf(url), isOutdated: edited.has(url) }));
}

/** @returns the default export. Rejects as `import` does; after the next `readCode` it can be tried again. */
export async function importCode({ address, fresh }: Pick<PluginCode, 'address' | 'fresh'>): Promise<unknown> {
  try {
    return await importDefault(address);
  } catch (error) {
    for (const file of fresh) {
      const known = imported.get(file);
      if (known !== undefined) imported.set(file, { ...known, hasFailed: true });
    }
    throw error;
  }
}

/** On a handler thread, before it imports the module by its URL: makes it use this code if the files have changed. */
export function holdCode({ files }: PluginCode): void {
  if (usesGivenCode) return;
  usesGivenCode = [...files].some(([url, content]) => Buffer.compare(contentOf(url), content) !== 0);
  // A missing file has no code to hold: under tsx, `./db.js` stands for `./db.ts`.
  if (usesGivenCode) installHooks({ sources: new Map([...files].filter(([, content]) => content.length > 0)) });
}

/** All files that plugins and rc modules were read from, missing ones too: the digest last read, by path. */
export function codeFiles(): ReadonlyMap<string, string> {
  return new Map([...imported].map(([url, { digest }]) => [fileURLToPath(url), digest]));
}

/** The digest of the file's current content; a missing file counts as empty. */
export function digestOfFile(path: string): string {
  return digestOf(contentOf(pathToFileURL(path).href));
}

/** The current digests of a file and of the files that it imports. */
export function digestsFrom(url: string): readonly (readonly [path: string, digest: string])[] {
  return Array.from(readFiles(realUrl(url)), ([file, { digest }]) => [fileURLToPath(file), digest]);
}

function readFiles(entry: string): ReadonlyMap<string, SourceFile> {
  const files = new Map<string, SourceFile>();
  // Most files are imported by several others.
  const real = new Map<string, string>();
  const waiting = [entry];
  for (let url = waiting.pop(); url !== undefined; url = waiting.pop()) {
    if (files.has(url)) continue;
    const content = contentOf(url);
    const imports = SCRIPT.test(url) ? importsOf(url, content, real) : [];
    files.set(url, { content: shared(content), digest: digestOf(content), imports });
    waiting.push(...imports);
  }
  return files;
}

/** Files that need a new address: edited ones, and those that import one directly or indirectly. */
function editedAmong(files: ReadonlyMap<string, SourceFile>): ReadonlySet<string> {
  const edited = new Set<string>();
  const leadsToEdited = ({ imports }: SourceFile): boolean => imports.some((url) => edited.has(url));
  for (const [url, file] of files) {
    const known = imported.get(url);
    // Another plugin, or the rc module, may share an import, and have read it again already.
    const hasNewerImport = file.imports.some((one) => editOf(one) > editOf(url));
    const isEdited = known !== undefined && (known.hasFailed || known.digest !== file.digest);
    if (isEdited || hasNewerImport) edited.add(url);
  }
  for (let before = -1; before < edited.size; ) {
    before = edited.size;
    for (const [url, file] of files) if (leadsToEdited(file)) edited.add(url);
  }
  return edited;
}

function announce(edited: readonly string[]): void {
  if (hook === null) {
    const { port1, port2 } = new MessageChannel();
    installHooks({ addresses: port2 });
    port1.unref();
    hook = port1;
  }
  // Posted before the import that needs them, so that they are there in time.
  hook.postMessage(edited.map((url) => [url, addressOf(url)]));
  // CommonJS caches modules by path.
  const { cache } = createRequire(import.meta.url);
  for (const url of edited) delete cache[fileURLToPath(url)];
}

function editOf(url: string): number {
  return imported.get(url)?.edit ?? 0;
}

function addressOf(url: string): string {
  return imported.get(url)?.address ?? url;
}

/** @param real  `realUrl` of the targets that were met before; takes new ones */
function importsOf(url: string, content: Uint8Array, real: Map<string, string>): readonly string[] {
  const text = Buffer.from(content).toString();
  return [...text.matchAll(RELATIVE_IMPORT)].flatMap(([, , specifier = '']) => {
    const named = targetOf(specifier, url);
    const target = real.get(named) ?? realUrl(named);
    real.set(named, target);
    return target.includes('/node_modules/') ? [] : target;
  });
}

/** CommonJS allows imports without an extension. */
function targetOf(specifier: string, from: string): string {
  const target = new URL(specifier, from);
  target.search = '';
  target.hash = '';
  if (SCRIPT.test(target.pathname)) return target.href;
  try {
    return pathToFileURL(createRequire(from).resolve(specifier)).href;
  } catch {
    return target.href;
  }
}

/** As the loader of Node.js names the module. `realpathSync.native` would correct upper and lower case on macOS. */
function realUrl(url: string): string {
  try {
    return pathToFileURL(realpathSync(fileURLToPath(url))).href;
  } catch {
    return url;
  }
}

function contentOf(url: string): Uint8Array {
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

function digestOf(content: Uint8Array | string): string {
  return createHash('sha256').update(content).digest('base64');
}
