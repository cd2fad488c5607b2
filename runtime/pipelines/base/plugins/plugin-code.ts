/**
 * The code of a plugin: its module, and the files that it imports by relative paths, as they are now.
 *
 * Node.js imports an address only once. So an edited file gets a new address, and so do the files that import it; all others
 * stay the same modules and keep their state. Replaced modules stay in memory until the process ends. Packages are not
 * tracked, nor are files that the code opens by itself.
 *
 * Some modules must not run twice. They keep their instance, and with it the old code of their imports, until a restart:
 *
 *     the module             keeps its instance if
 *     a step's, by path      never, and neither does an rc file
 *     is edited              its port is in use
 *     a step's, inline       that, or its second evaluation throws, with its old imports too
 *     an index module        the same: it only exports others again, so it has no state to share
 *     any other              that, or the main program imports it too, or its first evaluation has opened a socket
 */

import { relative } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { isIndexModule } from '../../../../core/events/plan/index-modules.ts';
import { codeOf } from '../../../../core/events/plan/plan.ts';
import { isSameFailure } from '../../../../core/events/plan/same-failure.ts';
import type { Plugin } from '../../../../core/hooks/define.ts';
import { hasCode, messageOf } from '../../../../core/kit/errors.ts';
import { importAll, importDefault } from '../../../kit/default-export.ts';
import { createLog } from '../../../kit/logger.ts';
import { EDIT_QUERY, holdSources, leadImports } from './module-hooks.ts';
import { type SocketNotes, watchingSockets } from './module-sockets.ts';
import {
  forgetRequests,
  hasOwnExports,
  isRequiredEsm,
  provideToRequire,
  replaceRequired,
  requiredAt,
} from './require-cache.ts';
import {
  contentOf,
  digestOf,
  evaluatedBy,
  loadedBy,
  programFiles,
  reachedBy,
  readFiles,
  realUrl,
  type SourceFile,
  type SourceFiles,
  textOf,
} from './source-files.ts';
import { guardTakenPorts, PortTakenError } from './taken-ports.ts';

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

/** A file as it is on the disk. */
export interface TrackedFile extends SourceFile {
  readonly url: string;
  /** That of its newest module. */
  readonly address: string;
  /** Whether `readCode` would give it a new address. */
  readonly isOutdated: boolean;
}

interface ImportedFile extends SocketNotes {
  /** The number of the last edit that has reached it, or 0. */
  readonly edit: number;
  /** The number of the edit that gave it its address, or 0. */
  readonly since: number;
  readonly digest: string;
  readonly address: string;
  /** If the import failed, Node.js would repeat the failure at this address. */
  hasFailed: boolean;
  /** The digests of the files that were read with it, which include its imports. */
  readonly seen: ReadonlyMap<string, string>;
  /** The instance that it has replaced. */
  readonly before?: ImportedFile | undefined;
  /** Its entry in CommonJS's cache, once it has been replaced. */
  readonly required?: NodeJS.Module | undefined;
  /** Why it has kept this instance through an edit. */
  readonly keptBecause?: string;
}

/** A module that runs with old code until a restart. */
export interface KeptModule {
  readonly path: string;
  readonly reason?: string;
}

/** `entry`: a step's file, or an rc file. `inline`: it defines a step that an rc file imports. */
type ModuleRole = 'entry' | 'inline';

/** The files imported in this process, by URL. */
const imported = new Map<string, ImportedFile>();
const roles = new Map<string, ModuleRole>();
let edits = 0;
/** Whether this is a handler thread that uses given code. */
let usesGivenCode = false;

/** A reload exists to evaluate such a module again, so it keeps its instance in fewer cases. */
export function setRole(url: string, role: ModuleRole): void {
  const real = realUrl(url);
  if (roles.get(real) !== 'entry') roles.set(real, role);
}

/** @param url  of a file, which may be missing */
export function readCode(url: string): PluginCode {
  const entry = realUrl(url);
  const files = readFiles(entry);
  const unknown = addUnknown(files);
  const edited = editedAmong(files);
  if (edited.size > 0) renew(edited, files);
  const digests = [...files].map(([file, { digest }]) => `${digest} ${file}`).sort();
  return {
    address: addressOf(entry),
    digest: digestOf(digests.join('\n')),
    files: new Map([...files].map(([file, { content }]) => [file, content])),
    fresh: [...new Set([...unknown, ...edited])].filter((file) => imported.get(file)?.keptBecause === undefined),
  };
}

/** Like `readCode`, but gives no file a new address. @returns the module's own file first */
export function trackCode(entry: string): readonly TrackedFile[] {
  const files = readFiles(realUrl(entry));
  addUnknown(files);
  const edited = editedAmong(files);
  return Array.from(files, ([url, file]) => ({ ...file, url, address: addressOf(url), isOutdated: edited.has(url) }));
}

/** @returns the default export. Rejects as `import` does; after the next `readCode` it can be tried again. */
export async function importCode(
  { address, fresh }: Pick<PluginCode, 'address' | 'fresh'>,
  warn = (text: string): void => createLog('runtime')('warn', text),
): Promise<unknown> {
  const entry = realUrl(address.replace(/\?.*/, ''));
  const files = readFiles(entry);
  if (address.includes('?')) guardTakenPorts(warn);
  try {
    const exported = await watchingSockets(
      () => importEntry(entry, address, fresh),
      socketNotesOf,
      keepableAmong(files),
      Array.from(files.values(), ({ content }) => textOf(content)),
    );
    const listenError = fresh.map(listenErrorOf).find((one) => one !== undefined);
    if (listenError !== undefined) throw listenError;
    return exported;
  } catch (error) {
    if (await keepCulprit(error, entry, fresh)) {
      const again = readCode(entry);
      return await importCode({ address: again.address, fresh: [...fresh, ...again.fresh] }, warn);
    }
    for (const url of fresh) giveUp(url);
    throw error;
  }
}

/** Those of these files that have kept their instance, although their code or that of an import differs on the disk. */
export function keptAmong(urls: Iterable<string>): readonly KeptModule[] {
  return [...urls].flatMap((url) => {
    const { keptBecause: reason, seen } = imported.get(url) ?? {};
    if (reason === undefined) return [];
    const isStale = [...readFiles(url)].some(([file, { digest }]) => seen?.get(file) !== digest);
    return isStale ? { path: fileURLToPath(url), reason } : [];
  });
}

/** Its entry in a plan's `restart`. */
export function restartFor({ path, reason }: KeptModule, directory: string): string {
  const code = codeOf(relative(directory, path));
  return reason === undefined ? code : `${code} (${reason})`;
}

/** On a handler thread, before it imports the module by its URL: makes it use this code if the files have changed. */
export function holdCode({ files }: PluginCode): void {
  if (usesGivenCode) return;
  usesGivenCode = [...files].some(([url, content]) => Buffer.compare(contentOf(url), content) !== 0);
  // A missing file has no code to hold: under tsx, `./db.js` stands for `./db.ts`.
  if (usesGivenCode) holdSources(new Map([...files].filter(([, content]) => content.length > 0)));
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

/** Files that need a new address: edited ones, and those that import one directly or indirectly. */
function editedAmong(files: SourceFiles): ReadonlySet<string> {
  const edited = new Set<string>();
  const leadsToEdited = ({ imports }: SourceFile): boolean => imports.some((url) => edited.has(url));
  for (const [url, file] of files) {
    const known = imported.get(url);
    // Another plugin, or the rc module, may share an import, and have read it again already.
    const hasNewerImport = file.imports.some((one) => editOf(one) > editOf(url));
    const isEdited = known !== undefined && (known.hasFailed || known.digest !== file.digest);
    if (isEdited || hasNewerImport) edited.add(url);
  }
  for (let before = -1; before < edited.size;) {
    before = edited.size;
    for (const [url, file] of files) if (leadsToEdited(file)) edited.add(url);
  }
  return edited;
}

/** @returns the URLs of the files that were new to this process */
function addUnknown(files: SourceFiles): readonly string[] {
  const seen = digestsOf(files);
  const unknown = [...files].filter(([url]) => !imported.has(url));
  for (const [url, { digest }] of unknown)
    imported.set(url, { digest, edit: 0, since: 0, address: url, hasFailed: false, seen });
  return unknown.map(([url]) => url);
}

function digestsOf(files: SourceFiles): ReadonlyMap<string, string> {
  return new Map(Array.from(files, ([url, { digest }]) => [url, digest]));
}

/** Gives the outdated files new addresses, unless they keep their instances. */
function renew(outdated: ReadonlySet<string>, files: SourceFiles): void {
  edits += 1;
  const [seen, ofProgram] = [digestsOf(files), programModules()];
  for (const [url, file] of files) {
    const { digest } = file;
    if (!outdated.has(url)) continue;
    const before = workingInstanceOf(url);
    const reason = before?.digest === digest && isKeepable(url, file) ? whyKept(before, ofProgram.has(url)) : null;
    if (before !== undefined && reason !== null) use(url, { ...before, edit: edits, keptBecause: reason });
    else use(url, { digest, edit: edits, since: edits, address: newAddressOf(url), hasFailed: false, seen, before });
  }
  for (const [url, { content }] of files) if (outdated.has(url)) forgetRequests(url, textOf(content));
}

function newAddressOf(url: string): string {
  return `${url}${EDIT_QUERY}${edits}`;
}

/** Whether an edit of an import can reach the module, and it may then keep its instance without being evaluated. */
function isKeepable(url: string, { imports, content }: SourceFile): boolean {
  return imports.length > 0 && !roles.has(url) && (!isIndexModule(textOf(content)) || hasOwnExports(url));
}

function keepableAmong(files: SourceFiles): ReadonlySet<string> {
  return new Set([...files].flatMap(([url, file]) => (isKeepable(url, file) ? url : [])));
}

function workingInstanceOf(url: string): ImportedFile | undefined {
  const known = imported.get(url);
  return known?.hasFailed === false ? { ...known, required: requiredAt(url) } : known?.before;
}

function whyKept({ hasOpenedSocket }: ImportedFile, isOfProgram: boolean): string | null {
  if (isOfProgram) return 'the main program imports it too';
  return hasOpenedSocket === true ? 'it has opened a socket' : null;
}

/** What the program reaches only through a step or the rc file belongs to those. */
function programModules(): ReadonlySet<string> {
  const programs = programFiles().map((path) => pathToFileURL(path).href);
  return new Set(programs.flatMap((program) => reachedBy(program, (url) => roles.has(url))));
}

function use(url: string, instance: ImportedFile): void {
  imported.set(url, instance);
  leadTo(url, instance);
}

/** Leads later imports of the file to this instance. */
function leadTo(url: string, instance: Pick<ImportedFile, 'address' | 'required'>): void {
  leadImports(url, instance.address);
  replaceRequired(url, instance.required);
}

function giveUp(url: string): void {
  const known = imported.get(url);
  if (known === undefined || known.keptBecause !== undefined) return;
  known.hasFailed = true;
  // The running code may load the file with each event, and must not get the refused edit.
  if (known.before !== undefined) leadTo(url, known.before);
}

async function importEntry(entry: string, address: string, fresh: readonly string[]): Promise<unknown> {
  const awaited = fresh.some(isRequiredEsm) ? loadedBy(entry, readFiles(entry), () => false) : [];
  for (const url of awaited.filter(isRequiredEsm))
    if (requiredAt(url) === undefined) provideToRequire(url, await importAll(addressOf(url)));
  return await importDefault(address);
}

function socketNotesOf(url: string) {
  const notes = imported.get(url);
  return notes && { notes, isAgain: notes.before !== undefined };
}

function listenErrorOf(url: string): Error | undefined {
  return imported.get(url)?.listenError;
}

/** Returns the module that has failed an import to its earlier instance. @returns false if the edit is at fault */
async function keepCulprit(error: unknown, entry: string, fresh: readonly string[]): Promise<boolean> {
  const isLinkError = error instanceof SyntaxError || hasCode(error, 'ERR_MODULE_NOT_FOUND');
  // The import that met a taken port may never end, so `firstFailing` must not wait for it.
  if (error instanceof PortTakenError) return false;
  if (isLinkError || fresh.every((url) => imported.get(url)?.before === undefined)) return false;
  const url = fresh.find((one) => listenErrorOf(one) === error) ?? (await firstFailing(entry, fresh));
  if (url === undefined || roles.get(url) === 'entry') return false;
  const { before, digest } = imported.get(url) ?? {};
  if (before === undefined || digest === undefined) return false;
  const keptBecause = `a second evaluation has failed: ${messageOf(error)}`;
  const cannotRunTwice =
    hasCode(error, 'EADDRINUSE') ||
    (before.digest === digest && (before.keptBecause === keptBecause || (await failsWithoutEdit(url, before, error))));
  if (!cannotRunTwice) return false;
  // Its importers have failed with it. The newer edit gives them new addresses.
  edits += 1;
  use(url, { ...before, digest, edit: edits, keptBecause });
  return true;
}

/** Evaluates an unedited module once more, with the imports that its working instance has. Nothing uses the result. */
async function failsWithoutEdit(url: string, working: ImportedFile, error: unknown): Promise<boolean> {
  const newer = [...imported].filter(([file, { since }]) => file === url || since > working.since);
  const required = new Map(newer.map(([file]) => [file, requiredAt(file)]));
  for (const [file, instance] of newer) leadTo(file, instanceAt(working.since, instance));
  edits += 1;
  const address = newAddressOf(url);
  leadTo(url, { address });
  try {
    await watchingSockets(() => importAll(address), discardedNotes, new Set(), []);
    return false;
  } catch (other) {
    return isSameFailure(error, other);
  } finally {
    for (const [file, instance] of required) leadTo(file, { address: addressOf(file), required: instance });
  }
}

/** The instance that was the newest after this edit. */
function instanceAt(edit: number, instance: ImportedFile): ImportedFile {
  return instance.since > edit && instance.before !== undefined ? instanceAt(edit, instance.before) : instance;
}

/** With these, a port in use does not end the process. */
function discardedNotes() {
  return { notes: {}, isAgain: true };
}

/** An error may have no stack, so we ask Node.js, which remembers how each import has ended. */
async function firstFailing(entry: string, fresh: readonly string[]): Promise<string | undefined> {
  for (const url of evaluatedBy(entry, readFiles(entry)).filter((one) => fresh.includes(one))) {
    try {
      await importAll(addressOf(url));
    } catch {
      return url;
    }
  }
  return undefined;
}

function editOf(url: string): number {
  return imported.get(url)?.edit ?? 0;
}

function addressOf(url: string): string {
  return imported.get(url)?.address ?? url;
}
