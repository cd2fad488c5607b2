/**
 * Turns an ES module into a function that returns its exports (kit/library.ts). Every line keeps its number. Our modules have no import
 * cycles, and assign to no export.
 *
 * A name that is imported from another of our modules is read where it is used, so that module need not run before then:
 *
 *     import { erase } from './erase.js';      const $0 = $defer('erase.js');
 *     const onErase = (key) => erase(key);     const onErase = (key) => (0, $0.erase)(key);
 *
 * So is one from a rarely used part of Node.js. All other imports load at once, and become constants: those of packages,
 * `import './effect.js'`, `import *` and `export *`.
 */

import { posix } from 'node:path';
import { type AnyNode, type ExportNamedDeclaration, type Identifier, type ImportDeclaration, parse } from 'acorn';
import { compact } from './compact.ts';
import { declaredBy, isVariable } from './variables.ts';

export interface ModuleFunction {
  /** Null if only an ES module can do what it does, such as `await` at its top level. */
  readonly text: string | null;
  /** Paths from `dist`, and names of packages. */
  readonly imports: readonly string[];
  readonly laterImports: readonly string[];
  readonly exports: readonly string[];
  /** The imports of `export *`. */
  readonly exportsAllOf: readonly string[];
}

/** @param path  from `dist` */
export function toModuleFunction(path: string, source: string): ModuleFunction {
  return new Rewrite(path, source).result();
}

export function withoutMap(source: string): string {
  return source.replace(/\n\/\/# sourceMappingURL=\S+\s*$/, '');
}

/** Most apps never use these, and Node.js has not loaded them yet. */
const RARE_BUILTINS = /^node:(child_process|https|stream\/consumers|tls|zlib)$/;

type Loader = '$load' | '$defer';

class Rewrite {
  readonly #path: string;
  readonly #source: string;
  readonly #edits: (readonly [start: number, end: number, text: string])[] = [];
  readonly #imports: string[] = [];
  readonly #laterImports: string[] = [];
  /** The statements before the module's own. */
  readonly #head: string[] = [];
  /** The expression of each imported name that is read where it is used. */
  readonly #deferred = new Map<string, string>();
  readonly #declared = new Set<string>();
  readonly #uses: (readonly [node: Identifier, parent: AnyNode])[] = [];
  /** The expression of each, by name. */
  readonly #exports = new Map<string, string>();
  readonly #exportsAllOf: string[] = [];
  readonly #spreads: string[] = [];
  #isPossible: boolean;

  constructor(path: string, source: string) {
    this.#path = path;
    this.#source = withoutMap(source);
    this.#isPossible = !source.startsWith('#!');
    this.#walk(parse(this.#source, { ecmaVersion: 'latest', sourceType: 'module' }), 0);
    this.#rewriteUses();
  }

  result(): ModuleFunction {
    return {
      text: this.#isPossible ? compact(this.#functionText()) : null,
      imports: this.#imports,
      laterImports: this.#laterImports,
      exports: [...this.#exports.keys()],
      exportsAllOf: this.#exportsAllOf,
    };
  }

  #functionText(): string {
    let body = '';
    let lastEnd = 0;
    for (const [start, end, text] of this.#edits.sort(([a], [b]) => a - b)) {
      body += this.#source.slice(lastEnd, start) + text + this.#source.slice(start, end).replace(/[^\n]/g, '');
      lastEnd = end;
    }
    body += this.#source.slice(lastEnd);
    const fields = [...this.#exports].map(([name, local]) => {
      const value = this.#deferred.get(local) ?? local;
      const isFromOtherModule = value.includes('.');
      return isFromOtherModule ? `get ${name}() { return ${value}; }` : `${name}: ${value}`;
    });
    const head = `(function ($load, $import, $meta, $defer) { 'use strict'; ${this.#head.join(' ')}`;
    return `${head}${body}\nreturn { ${[...this.#spreads, ...fields].join(', ')} }; })`;
  }

  /** @param depth  the number of functions around it */
  #walk(node: AnyNode, depth: number): void {
    const awaits = node.type === 'AwaitExpression' || (node.type === 'ForOfStatement' && node.await);
    if (awaits && depth === 0) this.#isPossible = false;
    this.#rewrite(node);
    for (const name of declaredBy(node)) this.#declared.add(name);
    if (node.type.endsWith('Specifier') || node.type === 'ExportAllDeclaration') return;
    for (const child of Object.values(node).flat()) {
      if (child?.type === 'Identifier' && isVariable(child, node)) this.#uses.push([child, node]);
      else if (typeof child?.type === 'string') this.#walk(child, depth + (node.type.includes('Function') ? 1 : 0));
    }
  }

  #rewriteUses(): void {
    // If an inner scope declares the same name, the import becomes a constant. So we never have to know which of the two a use means.
    for (const [name, value] of this.#deferred) {
      if (!this.#declared.has(name)) continue;
      this.#head.push(`const ${name} = ${value};`);
      this.#deferred.delete(name);
    }
    for (const [node, parent] of this.#uses) {
      const value = this.#deferred.get(node.name);
      if (value !== undefined) this.#edits.push([node.start, node.end, inPlaceOf(node, parent, value)]);
    }
  }

  #rewrite(node: AnyNode): void {
    if (node.type === 'ImportDeclaration') this.#onImport(node);
    else if (node.type === 'ExportNamedDeclaration') this.#onExport(node);
    else if (node.type === 'ExportAllDeclaration') {
      const module = this.#moduleOf(node.source, '$load');
      if (node.exported) this.#exports.set(this.#textOf(node.exported), module);
      else {
        this.#exportsAllOf.push(this.#resolve(node.source));
        this.#spreads.push(`...${module}`);
      }
      this.#edits.push([node.start, node.end, '']);
    } else if (node.type === 'ExportDefaultDeclaration') {
      const { declaration } = node;
      const id = declaration.type.endsWith('Declaration') && 'id' in declaration ? declaration.id : null;
      this.#exports.set('default', id?.name ?? '$default');
      this.#edits.push([node.start, node.start + 'export default'.length, id ? '' : 'const $default =']);
    } else if (node.type === 'ImportExpression') {
      if (node.source.type === 'Literal') this.#laterImports.push(this.#resolve(node.source));
      if (node.options) this.#isPossible = false;
      this.#edits.push([node.start, node.start, '$']);
    } else if (node.type === 'MetaProperty' && node.meta.name === 'import') {
      if (!/^\.(url|resolve|runImports|packDigest)\b/.test(this.#source.slice(node.end))) this.#isPossible = false;
      this.#edits.push([node.start, node.end, '$meta']);
    }
  }

  #onImport({ start, end, source, specifiers }: ImportDeclaration): void {
    const isRare = RARE_BUILTINS.test(this.#resolve(source));
    const hasOnlyNames = specifiers.length > 0 && specifiers.every(({ type }) => type === 'ImportSpecifier');
    const loader = hasOnlyNames ? this.#loaderOf(source) : '$load';
    const module = isRare ? `$load(${this.#textOf(source)})` : this.#moduleOf(source, loader);
    for (const one of specifiers) {
      // A CommonJS module is its own default.
      const whole = one.type === 'ImportDefaultSpecifier' ? `${module}.default ?? ${module}` : module;
      const value = one.type === 'ImportSpecifier' ? `${module}.${this.#textOf(one.imported)}` : whole;
      if (isRare) this.#deferred.set(one.local.name, `(${value})`);
      else if (loader === '$defer') this.#deferred.set(one.local.name, value);
      else this.#head.push(`const ${one.local.name} = ${value};`);
    }
    this.#edits.push([start, end, '']);
  }

  #onExport({ start, end, source, specifiers, declaration }: ExportNamedDeclaration): void {
    const prefix = source ? `${this.#moduleOf(source, this.#loaderOf(source))}.` : '';
    for (const { local, exported } of specifiers)
      this.#exports.set(this.#textOf(exported), prefix + this.#textOf(local));
    this.#edits.push([start, declaration?.start ?? end, '']);
    if (!declaration) return;
    const isList = declaration.type === 'VariableDeclaration';
    if (isList && declaration.kind !== 'const') this.#isPossible = false;
    const names = isList ? declaration.declarations.flatMap(declaredBy) : [declaration.id.name];
    for (const name of names) this.#exports.set(name, name);
  }

  /** The constant that holds its exports. */
  #moduleOf(specifier: AnyNode, loader: Loader): string {
    const name = this.#resolve(specifier);
    const constant = `$${this.#imports.push(name) - 1}`;
    this.#head.push(`const ${constant} = ${loader}(${JSON.stringify(name)});`);
    return constant;
  }

  #loaderOf(specifier: AnyNode): Loader {
    const isPackage = this.#resolve(specifier) === this.#textOf(specifier).slice(1, -1);
    return isPackage ? '$load' : '$defer';
  }

  #resolve(specifier: AnyNode): string {
    const name = this.#textOf(specifier).slice(1, -1);
    if (name === 'threadkeeper/plugin') return 'core/hooks/index.js';
    return name.startsWith('.') ? posix.join(this.#path, '..', name) : name;
  }

  #textOf({ start, end }: AnyNode): string {
    return this.#source.slice(start, end);
  }
}

/** How to write `value`, a property of a module, where the variable `node` was. */
function inPlaceOf(node: Identifier, parent: AnyNode, value: string): string {
  if (parent.type === 'Property' && parent.shorthand) return `${node.name}: ${value}`;
  const isCalled =
    parent.type === 'CallExpression' ? parent.callee === node : parent.type === 'TaggedTemplateExpression';
  // A method call would pass the module as `this`, and show it in stack traces.
  return isCalled ? `(0, ${value})` : value;
}
