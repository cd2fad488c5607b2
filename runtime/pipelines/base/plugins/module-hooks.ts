/**
 * Finds and reads the modules of edited plugins: hooks of Node.js, installed when the first one is needed.
 *
 * On the main thread, an import from an edited module leads to the current address of its target. A handler thread gets the
 * code that its pipeline started with, whatever is on the disk by then. An older Node.js runs these hooks on a separate
 * thread, so the addresses arrive through a port.
 */

import { existsSync } from 'node:fs';
import * as nodeModule from 'node:module';
import { fileURLToPath } from 'node:url';
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';

/** Marks the address of a module that was imported again. */
export const EDIT_QUERY = '?edit=';

interface HookData {
  /** Receives pairs of a file's URL and the address of its current module. Absent: no module is imported again here. */
  readonly addresses?: MessagePort;
  /** By URL: code to use instead of the file's content. */
  readonly sources?: ReadonlyMap<string, Uint8Array>;
}

type Addresses = readonly (readonly [url: string, address: string])[];
type Resolve = nodeModule.ResolveHook;
type Load = nodeModule.LoadHook;

/**
 * By line, the first Node.js that can have a `load` hook on the importing thread. In earlier ones, even a hook that changes nothing
 * takes `require.cache` from imported CommonJS modules, and fails their import beside the loader of tsx or OpenTelemetry.
 */
const SYNC_LOAD_SINCE: Readonly<Record<number, string>> = { 22: '22.22.3', 24: '24.11.1' };
const SYNC_LOAD_IN_ALL_SINCE = '25.1.0';

let data: HookData = {};
const current = new Map<string, string>();

/** Call once on each thread. */
export function installHooks(given: HookData): void {
  const needsLoad = given.sources !== undefined;
  const canRunHere = !needsLoad || supportsSyncLoad(process.versions.node);
  if (canRunHere && 'registerHooks' in nodeModule && typeof nodeModule.registerHooks === 'function') {
    initialize(given);
    nodeModule.registerHooks((needsLoad ? { resolve, load } : { resolve }) as nodeModule.RegisterHooksOptions);
    return;
  }
  const transferList = given.addresses === undefined ? [] : [given.addresses];
  nodeModule.register(import.meta.url, { data: given, transferList });
}

function supportsSyncLoad(version: string): boolean {
  const since = SYNC_LOAD_SINCE[Number.parseInt(version, 10)] ?? SYNC_LOAD_IN_ALL_SINCE;
  return version.localeCompare(since, 'en', { numeric: true }) >= 0;
}

export function initialize(given: HookData): void {
  data = given;
}

export const resolve: Resolve = (specifier, context, next) => {
  const removed = removedFile(specifier, context.parentURL);
  if (removed !== null) return { url: removed, format: formatOf(removed), shortCircuit: true };
  const found = next(specifier, context);
  takeAddresses();
  if (!isFromEdited(context)) return found;
  return after(found, (resolved) => ({ ...resolved, url: current.get(resolved.url) ?? resolved.url }));
};

export const load: Load = (url, context, next) => {
  const known = data.sources?.get(url);
  if (known === undefined) return next(url, context);
  // A copy, because Node.js transfers its memory to the importing thread.
  const source = new Uint8Array(known);
  if (!isThere(url)) return { format: formatOf(url), source, shortCircuit: true };
  return after(next(url, context), (loaded) => ({ ...loaded, source }));
};

/** A CommonJS module has its plain URL after an edit too. Its `require` is led by require-cache.ts. */
function isFromEdited({ parentURL = '', conditions }: nodeModule.ResolveHookContext): boolean {
  if (parentURL.includes(EDIT_QUERY)) return true;
  return parentURL.endsWith('.cjs') && current.has(parentURL) && [...conditions].includes('import');
}

/** The URL of a file that has been deleted, but whose code is known. */
function removedFile(specifier: string, parent: string | undefined): string | null {
  if (data.sources === undefined || !/^(?:file:|\.{1,2}\/)/.test(specifier)) return null;
  const { href } = new URL(specifier, parent);
  return data.sources.has(href) && !isThere(href) ? href : null;
}

function isThere(url: string): boolean {
  return existsSync(fileURLToPath(url));
}

/** Judged by the file name. */
function formatOf(url: string): 'commonjs' | 'json' | 'module' {
  if (url.endsWith('.json')) return 'json';
  return url.endsWith('.cjs') ? 'commonjs' : 'module';
}

/** Reads new addresses from the port. They are always posted before the import that needs them. */
function takeAddresses(): void {
  const { addresses } = data;
  if (addresses === undefined) return;
  for (
    let received = receiveMessageOnPort(addresses);
    received !== undefined;
    received = receiveMessageOnPort(addresses)
  ) {
    for (const [url, address] of received.message as Addresses) current.set(url, address);
  }
}

/** The next hook returns a promise only where hooks run on a separate thread. */
function after<Value>(value: Value | Promise<Value>, change: (value: Value) => Value): Value | Promise<Value> {
  return value instanceof Promise ? value.then(change) : change(value);
}
