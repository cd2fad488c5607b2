/** Leads `require` to a module's current instance. CommonJS caches modules by path, so a new address means nothing to it. */

import { createRequire, Module } from 'node:module';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { types } from 'node:util';
import { propertiesOf } from '../../../../core/kit/properties.ts';

const RELATIVE_REQUIRE = /\brequire\s*\(\s*(['"])(\.{1,2}\/[^'"\n]*)\1/g;

/** URLs of ES modules that CommonJS has required. Node.js would give it their first instance for ever. */
const requiredEsm = new Set<string>();

function cache(): NodeJS.Dict<NodeJS.Module> {
  return createRequire(import.meta.url).cache;
}

export function requiredAt(url: string): NodeJS.Module | undefined {
  return cache()[fileURLToPath(url)];
}

/** Whether a CommonJS module exports a value that none of its imports has. Other code may have set it, as in `services.db = pool`. */
export function hasOwnExports(url: string): boolean {
  const { exports, children = [] } = requiredAt(url) ?? {};
  const imports: readonly unknown[] = children.map((child) => child.exports);
  if (types.isModuleNamespaceObject(exports) || imports.includes(exports)) return false;
  const passed = new Set([...imports, ...imports.flatMap((one) => valuesOf(one).map(([, value]) => value))]);
  return valuesOf(exports).some(
    ([name, value]) => !passed.has(value) && !imports.some((one) => propertiesOf(one)[name] === value),
  );
}

/** Calls no getter. */
function valuesOf(exported: unknown): readonly (readonly [name: string, value: unknown])[] {
  const properties = Object.entries(Object.getOwnPropertyDescriptors(propertiesOf(exported)));
  return properties.flatMap(([name, { enumerable, value }]) =>
    enumerable && value !== undefined ? [[name, value] as const] : [],
  );
}

/** @param instance  undefined: the next `require` evaluates the file */
export function replaceRequired(url: string, instance: NodeJS.Module | undefined): void {
  const old = requiredAt(url);
  if (old !== undefined && (url.endsWith('.mjs') || types.isModuleNamespaceObject(old.exports))) requiredEsm.add(url);
  if (instance === undefined) delete cache()[fileURLToPath(url)];
  else cache()[fileURLToPath(url)] = instance;
}

/**
 * Call this for a module that will be evaluated again, once its imports have left the cache.
 *
 * When `import` meets a CommonJS module that exports another one again, it caches an empty instance of that one. `require` takes this
 * for a cycle, and returns no exports, if it remembers the request from that folder. It forgets a request whose target is not cached.
 */
export function forgetRequests(url: string, code: string): void {
  const path = fileURLToPath(url);
  for (const [, , request = ''] of code.matchAll(RELATIVE_REQUIRE)) {
    // Nothing can be found below a file, so this loads no module.
    const filename = path + '/_'.repeat(request.length);
    const parent = Object.assign(new Module(filename), { filename, path: dirname(path) });
    const load = parent.require.bind(parent);
    try {
      load(request);
    } catch {
      // The request is forgotten.
    }
  }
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
