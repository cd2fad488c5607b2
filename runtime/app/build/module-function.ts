/**
 * Turns an ES module into a function that returns its exports (kit/library.ts). Every line keeps its number. Imports become constants,
 * which is right because our modules have no import cycles, and assign to no export.
 */

import { posix } from 'node:path';
import { type AnyNode, type ExportNamedDeclaration, type ImportDeclaration, parse } from 'acorn';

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

class Rewrite {
  readonly #path: string;
  readonly #source: string;
  readonly #edits: (readonly [start: number, end: number, text: string])[] = [];
  readonly #imports: string[] = [];
  readonly #laterImports: string[] = [];
  readonly #bindings: string[] = [];
  /** The expression of each, by name. */
  readonly #exports = new Map<string, string>();
  readonly #exportsAllOf: string[] = [];
  #isPossible: boolean;

  constructor(path: string, source: string) {
    this.#path = path;
    this.#source = source.replace(/\n\/\/# sourceMappingURL=\S+\s*$/, '');
    this.#isPossible = !source.startsWith('#!');
    this.#walk(parse(this.#source, { ecmaVersion: 'latest', sourceType: 'module' }), 0);
  }

  result(): ModuleFunction {
    let body = this.#source;
    for (const [start, end, text] of this.#edits.sort(([a], [b]) => b - a)) {
      body = body.slice(0, start) + text + body.slice(start, end).replace(/[^\n]/g, '') + body.slice(end);
    }
    const loads = this.#imports.map((name, at) => `const $${at} = $load(${JSON.stringify(name)});`);
    const fields = [
      ...this.#exportsAllOf.map((name) => `...$${this.#imports.indexOf(name)}`),
      ...[...this.#exports].map(([name, value]) => `${name}: ${value}`),
    ];
    const head = ["(function ($load, $import, $meta) { 'use strict';", ...loads, ...this.#bindings].join(' ');
    return {
      text: this.#isPossible ? `${head}${body}\nreturn { ${fields.join(', ')} }; })` : null,
      imports: this.#imports,
      laterImports: this.#laterImports,
      exports: [...this.#exports.keys()],
      exportsAllOf: this.#exportsAllOf,
    };
  }

  /** @param depth  the number of functions around it */
  #walk(node: AnyNode, depth: number): void {
    const awaits = node.type === 'AwaitExpression' || (node.type === 'ForOfStatement' && node.await);
    if (awaits && depth === 0) this.#isPossible = false;
    this.#rewrite(node);
    for (const child of Object.values(node).flat()) {
      if (typeof child?.type === 'string') this.#walk(child, depth + (node.type.includes('Function') ? 1 : 0));
    }
  }

  #rewrite(node: AnyNode): void {
    if (node.type === 'ImportDeclaration') this.#onImport(node);
    else if (node.type === 'ExportNamedDeclaration') this.#onExport(node);
    else if (node.type === 'ExportAllDeclaration') {
      const module = this.#moduleOf(node.source);
      if (node.exported) this.#exports.set(this.#textOf(node.exported), module);
      else this.#exportsAllOf.push(this.#resolve(node.source));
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
      if (!/^\.(url|resolve)\b/.test(this.#source.slice(node.end))) this.#isPossible = false;
      this.#edits.push([node.start, node.end, '$meta']);
    }
  }

  #onImport({ start, end, source, specifiers }: ImportDeclaration): void {
    const module = this.#moduleOf(source);
    for (const one of specifiers) {
      // A CommonJS module is its own default.
      const whole = one.type === 'ImportDefaultSpecifier' ? `${module}.default ?? ${module}` : module;
      const value = one.type === 'ImportSpecifier' ? `${module}.${this.#textOf(one.imported)}` : whole;
      this.#bindings.push(`const ${one.local.name} = ${value};`);
    }
    this.#edits.push([start, end, '']);
  }

  #onExport({ start, end, source, specifiers, declaration }: ExportNamedDeclaration): void {
    const prefix = source ? `${this.#moduleOf(source)}.` : '';
    for (const { local, exported } of specifiers)
      this.#exports.set(this.#textOf(exported), prefix + this.#textOf(local));
    this.#edits.push([start, declaration?.start ?? end, '']);
    if (!declaration) return;
    const isVariable = declaration.type === 'VariableDeclaration';
    if (isVariable && declaration.kind !== 'const') this.#isPossible = false;
    for (const { id } of isVariable ? declaration.declarations : [declaration]) {
      for (const name of namesIn(id)) this.#exports.set(name, name);
    }
  }

  /** The constant that holds its exports. */
  #moduleOf(specifier: AnyNode): string {
    return `$${this.#imports.push(this.#resolve(specifier)) - 1}`;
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

/** The variables that a pattern declares. */
function namesIn(node: AnyNode | null): readonly string[] {
  if (node?.type === 'ArrayPattern') return node.elements.flatMap(namesIn);
  if (node?.type === 'ObjectPattern') return node.properties.flatMap(namesIn);
  if (node?.type === 'Property') return namesIn(node.value);
  if (node?.type === 'RestElement') return namesIn(node.argument);
  if (node?.type === 'AssignmentPattern') return namesIn(node.left);
  return node?.type === 'Identifier' ? [node.name] : [];
}
