/** Leads `require` to a module's current instance. CommonJS caches modules by path, so a new address means nothing to it. */

import { createRequire, Module } from 'node:module';
import { fileURLToPath } from 'node:url';
import { types } from 'node:util';

/** URLs of ES modules that CommonJS has required. Node.js would give it their first instance for ever. */
const requiredEsm = new Set<string>();

function cache(): NodeJS.Dict<NodeJS.Module> {
  return createRequire(import.meta.url).cache;
}

export function requiredAt(url: string): NodeJS.Module | undefined {
  return cache()[fileURLToPath(url)];
}

/** @param instance  undefined: the next `require` evaluates the file */
export function replaceRequired(url: string, instance: NodeJS.Module | undefined): void {
  const old = requiredAt(url);
  if (old !== undefined && (url.endsWith('.mjs') || types.isModuleNamespaceObject(old.exports))) requiredEsm.add(url);
  if (instance === undefined) delete cache()[fileURLToPath(url)];
  else cache()[fileURLToPath(url)] = instance;
}

/** Whether the module has to be imported, and passed to `provideToRequire`, before its importers run. */
export function isRequiredEsm(url: string): boolean {
  return requiredEsm.has(url);
}

export function provideToRequire(url: string, namespace: Readonly<Record<string, unknown>>): void {
  const filename = fileURLToPath(url);
  cache()[filename] = Object.assign(new Module(filename), { filename, loaded: true, exports: exportsOf(namespace) });
}

/** What `require` returns for an ES module. */
function exportsOf(namespace: Readonly<Record<string, unknown>>): unknown {
  if ('module.exports' in namespace) return namespace['module.exports'];
  if (!('default' in namespace) || '__esModule' in namespace) return namespace;
  const live = Object.keys(namespace).map((name) => [name, { enumerable: true, get: () => namespace[name] }]);
  return Object.create(null, { ...Object.fromEntries(live), __esModule: { enumerable: true, value: true } });
}
