/**
 * Imports an rc file that is a module. A reload also imports its edited relative imports again, and the files that import those.
 *
 * An app and a lasting plugin run until the process ends, so their modules must not be evaluated again: new code would share its
 * state with a copy that never runs. If an edit reaches such a module, all imports keep their instances, and need a restart.
 * plugin-code.ts lists the cases in which a single module keeps its instance.
 */

import { realpathSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { createLog, type Log } from '../../kit/logger.ts';
import { hasMadeApp, reportingImport } from '../../kit/plugin-phases.ts';
import { isPlugin } from '../../pipelines/base/plugins/is-plugin.ts';
import {
  importCode,
  type KeptModule,
  keptAmong,
  type PluginSource,
  readCode,
  setRole,
  type TrackedFile,
  trackCode,
} from '../../pipelines/base/plugins/plugin-code.ts';
import { programFiles, textOf } from '../../pipelines/base/plugins/source-files.ts';

export interface ConfigReadOptions {
  /** Read a module again that this process may have imported before. */
  readonly isAgain?: boolean;
  /** Where the relative paths of the configuration start. Default: the file's folder. */
  readonly directory?: string;
  /** The plugins that run until the process ends. */
  readonly lasting?: readonly PluginSource[];
  /** Gets each import that keeps its old code. */
  readonly onKept?: (module: KeptModule) => void;
  readonly log?: Log | undefined;
}

const STEP_DEFINITION = /\bdefine(?:Handler|Job|Workflow|Generator|Operator)\s*[<(]/;
const EXPORTED_NAME = /\bexport\s+(?:default\s+)?(?:async\s+)?(?:function[\s*]+|const\s+)([\w$]+)/g;

/** By URL: each file as an rc module has last imported it. A plugin that shares the file may have a newer instance. */
const inUse = new Map<string, TrackedFile>();
/** By the path of an rc module: what it has last exported. */
const contents = new Map<string, unknown>();

/** @returns the default export. Rejects as `import` does */
export async function importRcModule(path: string, reading: ConfigReadOptions): Promise<unknown> {
  const { isAgain = false, log = createLog('runtime') } = reading;
  const address = pathToFileURL(path);
  const files = trackCode(address.href);
  setRole(address.href, 'entry');
  for (const file of files) if (!inUse.has(file.url)) inUse.set(file.url, { ...file, address: file.url });
  if (isAgain) markSteps(files, contents.get(path));
  const fresh = isAgain ? renewImports(address.href, files.slice(1), reading) : [];
  if (isAgain) {
    const real = realpathSync(path);
    delete createRequire(address).cache[real];
    address.search = new URL(inUse.get(pathToFileURL(real).href)?.address ?? address).search;
    // Node.js imports each URL only once, so the time of the last change is added to it.
    address.searchParams.set('changed', String(statSync(path).mtimeMs));
  }
  const warn = (text: string): void => log('warn', text);
  const importing = importCode({ address: address.href, fresh }, warn).finally(() => {
    // A module that failed may have returned to its old instance, which gives its importers other addresses.
    if (fresh.length > 0) noteInUse(pathToFileURL(path).href);
  });
  const content = await reportingImport(path, importing, warn);
  contents.set(path, content);
  for (const kept of keptAmong(files.map(({ url }) => url))) reading.onKept?.(kept);
  return content;
}

function noteInUse(rc: string): void {
  for (const file of trackCode(rc)) inUse.set(file.url, file);
}

/** Finds the modules of the steps that the rc module has passed as functions or plugins. */
function markSteps(files: readonly TrackedFile[], content: unknown): void {
  const { pipelines } = propertiesOf(content);
  const steps = [pipelines].flat().flatMap((pipeline) => {
    const { generator, operators, handler } = propertiesOf(pipeline);
    return [generator, operators, handler].flat().map((step) => propertiesOf(step).use ?? step);
  });
  for (const file of files)
    if (file.isOutdated && steps.some((step) => definesStep(file, step))) setRole(file.url, 'inline');
}

/** If this misses, the module may keep its instance, and the reload then says so. */
function definesStep(file: TrackedFile, step: unknown): boolean {
  const text = usedTextOf(file);
  if (isPlugin(step)) return STEP_DEFINITION.test(text) || defines(file, { inline: step });
  if (typeof step !== 'function') return false;
  // TypeScript's text differs from the code that runs.
  return text.includes(String(step)) || [...text.matchAll(EXPORTED_NAME)].some(([, name]) => name === step.name);
}

function usedTextOf({ url }: TrackedFile): string {
  return textOf(inUse.get(url)?.content ?? new Uint8Array());
}

/** @returns the URLs of the files that get a new address */
function renewImports(
  rc: string,
  imports: readonly TrackedFile[],
  { lasting = [], onKept }: ConfigReadOptions,
): readonly string[] {
  // New addresses need hooks in Node.js's loader, which an edit of the rc file alone can do without.
  if (imports.every(({ url, address, isOutdated }) => !isOutdated && address === url)) return [];
  const renewed = imports.filter(({ url, address, isOutdated }) => isOutdated || address !== inUse.get(url)?.address);
  if (renewed.some((file) => makesApp(file) || lasting.some((plugin) => defines(file, plugin)))) {
    for (const { url, digest } of renewed)
      if (digest !== inUse.get(url)?.digest) onKept?.({ path: fileURLToPath(url) });
    return [];
  }
  const { fresh } = readCode(rc);
  noteInUse(rc);
  return fresh;
}

function makesApp({ url }: TrackedFile): boolean {
  const path = fileURLToPath(url);
  return hasMadeApp(path) || programFiles().includes(path);
}

/**
 * An object does not know its module, so we look for its name or its code in the text that was imported. If that misses, the loader
 * still keeps the running plugin, and asks for a restart.
 */
function defines(file: TrackedFile, { inline, code }: Pick<PluginSource, 'inline' | 'code'>): boolean {
  if (inline === undefined) return code?.files.keys().next().value === file.url;
  const text = usedTextOf(file);
  const names = Array.from(text.matchAll(/\bname\s*[:=]\s*['"`]([^'"`\n]+)/g), ([, name]) => name);
  return text.includes(String(inline.apply)) || (names.includes(inline.name) && /\b(?:apply\b|define[A-Z])/.test(text));
}
