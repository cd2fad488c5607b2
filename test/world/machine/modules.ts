/**
 * Gives each simulated thread its own instance of the product's modules, with that thread's globals and built-in modules. The build has
 * already made functions of most of them (kit/library.ts), so each is compiled once for all threads and seeds.
 *
 * The core is pure, so all threads share one instance of it. That is faster: V8 keeps what it has learned about its classes.
 */

import { readFileSync } from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import { runInThisContext } from 'node:vm';
import { toModuleFunction } from '../../../runtime/build/module-function.ts';
import type { LibraryIndex } from '../../../runtime/kit/library.ts';
import { bundleKafkaClient, KAFKA_CLIENT, KAFKA_CLIENT_IMPORTS } from './kafka-client.ts';

const DIST = new URL('../../../', import.meta.url).href;
/** The CommonJS source of packages that use time, chance or sockets. All threads share the other packages. */
const OWN_PACKAGES: Readonly<Record<string, () => string>> = {
  comlink: () => readFileSync(loadReal.resolve('comlink'), 'utf8'),
  croner: () => readFileSync(loadReal.resolve('croner'), 'utf8'),
  [KAFKA_CLIENT]: bundleKafkaClient,
};

const loadReal = createRequire(import.meta.url);
const pack = readFileSync(new URL(`${DIST}packed/runtime/kit/library.pack`));
const indexEnd = 4 + pack.readUInt32BE();
const index: LibraryIndex = JSON.parse(pack.toString('utf8', 4, indexEnd));

type ModuleFunction = (load: (name: string) => unknown, importLater: unknown, meta: object, defer: unknown) => unknown;
const compiled = new Map<string, (globals: object) => ModuleFunction>();

export interface Surroundings {
  /** `$random` stands for `Math.random`. */
  readonly globals: object;
  /** Modules that are replaced, by their path in `dist` or their name. */
  readonly replaced: Readonly<Record<string, () => unknown>>;
  /** The time that an `import()` needs for a new module. */
  readonly loading: () => Promise<void>;
}

const loadCore = loaderOf({ globals: {}, replaced: {}, loading: async () => {} });

export function loaderOf({ globals, replaced, loading }: Surroundings): (name: string) => unknown {
  const loaded = new Map<string, unknown>();
  const create = (name: string): unknown => {
    if (Object.hasOwn(replaced, name)) return replaced[name]?.();
    if (name.startsWith('core/') && load !== loadCore) return loadCore(name);
    if (!/^(core|runtime|plugins)\//.test(name) && !(name in OWN_PACKAGES)) return loadReal(name);
    const url = DIST + name;
    const require = name === KAFKA_CLIENT ? (one: string) => KAFKA_CLIENT_IMPORTS[one] ?? load(one) : load;
    const importLater = async (specifier: string): Promise<unknown> => {
      const target = specifier.startsWith('.') ? new URL(specifier, url).href : specifier;
      // Even with a loaded module, the caller finishes first.
      await (loaded.has(target) ? null : loading());
      return load(target);
    };
    // No import is deferred, so each module runs on its own thread, and not where its exports are first read.
    return compile(name, globals)(globals)(require, importLater, { url }, require);
  };
  const load = (given: string): unknown => {
    if (loaded.has(given)) return loaded.get(given);
    const name = isBuiltin(given) ? given.replace(/^(node:)?/, 'node:') : given.replace(DIST, '');
    loaded.set(given, name === given ? create(name) : load(name));
    return loaded.get(given);
  };
  return load;
}

function compile(name: string, globals: object): (globals: object) => ModuleFunction {
  const known = compiled.get(name);
  if (known !== undefined) return known;
  const text = textOf(name).replaceAll('Math.random', '$$random');
  const used = Object.keys(globals).filter((global) => text.includes(global));
  // With a URL, coverage would count this text's offsets for the plain module.
  const made = runInThisContext(`(({ ${used.join(', ')} }) => ${text})`, { filename: `dist/${name}` });
  compiled.set(name, made);
  return made;
}

function textOf(name: string): string {
  const [offset, length = 0] = index[name] ?? [];
  if (offset !== undefined) return pack.toString('utf8', indexEnd + offset, indexEnd + offset + length);
  const commonJs = OWN_PACKAGES[name]?.();
  if (commonJs !== undefined)
    return `(function (require) { const module = { exports: {} }, { exports } = module; { ${commonJs}\n} return module.exports; })`;
  const { text } = toModuleFunction(name, readFileSync(new URL(DIST + name), 'utf8'));
  if (text === null) throw new Error(`${name} can run only as an ES module, so no simulated thread can load it`);
  return text;
}
