/**
 * The `file` of a handler's definition. The main thread has the definition as an object, and never imports that file. Each worker
 * thread imports it, and finds the definition among the exports by its name.
 *
 * The file may import its app, whose module imports the file. The main thread enters that cycle at the app's module. A thread that
 * enters it at the file evaluates the app's module first, which fails because the definition does not exist yet. Node.js remembers
 * that failure, so the next thread begins with the module that has failed.
 */

import { existsSync, realpathSync } from 'node:fs';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { Plugin } from '../../../../core/hooks/define.ts';
import { PluginError } from '../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { callSitesOf, evaluatingModule } from '../../../kit/call-sites.ts';
import { importAll } from '../../../kit/default-export.ts';
import { hasHandlerFile, isPlugin } from './is-plugin.ts';
import { type PluginSource, readCode, setRole } from './plugin-code.ts';
import { programFiles } from './source-files.ts';

const OWN_FILE =
  'export it from a file of its own, which your program imports. If you bundle, make that file a separate entry point, and keep it out of the main bundle';
const ON_MAIN_THREAD = 'Without `file` and `threads`, it runs on the main thread';

/** Where worker threads find a plugin. @throws PluginError if they must not import its `file`, or cannot */
export function threadSourceOf(source: PluginSource): PluginSource {
  const { inline, options } = source;
  if (inline === undefined || !hasHandlerFile(inline)) return source;
  const { name, handlerFile } = inline;
  // This drops the query that a development server or a reload adds.
  const path = handlerFile.startsWith('file:') ? fileURLToPath(handlerFile) : handlerFile;
  const fault = faultIn(path);
  if (fault !== null)
    throw new PluginError(name, 'load', new Error(`its file ${path} ${fault}: ${OWN_FILE}. ${ON_MAIN_THREAD}`));
  const url = pathToFileURL(path).href;
  setRole(url, 'inline');
  return { url, options, code: readCode(url), pluginName: name };
}

export function faultIn(path: string): string | null {
  if (!existsSync(path)) return 'does not exist';
  return programFiles().includes(realpathSync(path))
    ? 'is the program itself, which each thread would run again'
    : null;
}

/** On a worker thread. @throws Error unless the module exports one such definition; what the module throws */
export async function importByName(url: string, name: string, importer?: string): Promise<Plugin> {
  if (importer !== undefined) await importAll(importer);
  const all = await importAll(url);
  // The default export of CommonJS is its `module.exports`.
  const exported = new Set([...Object.values(all), ...Object.values(propertiesOf(all.default))]);
  const [found, second] = [...exported].filter(isPlugin).filter((one) => one.name === name && hasHandlerFile(one));
  if (found !== undefined && second === undefined) return found;
  const fault =
    found === undefined ? `does not export it: ${OWN_FILE}` : 'exports two definitions of this name: rename one';
  throw new Error(`its file ${fileURLToPath(url)} ${fault}. ${ON_MAIN_THREAD}`);
}

/** The URL of the module that may have failed only because an import cycle was entered at the wrong file. */
export function importerIn(error: unknown): string | undefined {
  // An export that does not exist yet throws in an ES module, and is undefined in CommonJS.
  if (!(error instanceof ReferenceError || error instanceof TypeError)) return undefined;
  const module = evaluatingModule(callSitesOf(error));
  return module !== undefined && existsSync(module) ? pathToFileURL(module).href : undefined;
}
