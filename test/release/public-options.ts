/** Finds each parameter of the public API that takes options, in the declarations that a user's project sees. */

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { API, type Checker, type Symbol as Member, SignatureKind, SymbolFlags, type Type } from 'typescript/sync';
import { entriesOf, THIS_CHECKOUT } from '../support/releases.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import {
  alternativesOf,
  hasPrivateMembers,
  isFromLibrary,
  isInternal,
  isObject,
  membersOf,
  typeOf,
} from './type-shapes.ts';

/** The compiler calls a destructured parameter `__1`. */
const OPTIONS = /^(options|definition|selection|which|names|settings|given|source|applying|__\d)$/;

export interface OptionsParameter {
  /** Such as `threadkeeper/workflow`. */
  readonly entry: string;
  /** The exported function, class or interface. */
  readonly owner: string;
  /** Null for the export itself. */
  readonly method: string | null;
  readonly position: number;
  /** The options that its type declares. */
  readonly names: readonly string[];
  /** Those that are objects with options of their own. */
  readonly nested: readonly string[];
}

export function findOptionsParameters(): OptionsParameter[] {
  const { path: folder, remove } = makeTemporaryDirectory('options');
  const api = new API({ cwd: folder });
  try {
    const entries = entriesOf(THIS_CHECKOUT).map((entry) => `threadkeeper${entry.slice(1)}`);
    const config = writeProject(folder, entries);
    const checker = api.createSnapshot({ openProjects: [config] }).getConfiguredProject(config)?.checker;
    if (checker === undefined) throw new Error(`the compiler cannot open ${config}`);
    const seen = new Set<Member>();
    return entries.flatMap((entry, at) =>
      exportsOf(checker, join(folder, `${at}.mts`))
        .filter(({ target }) => !seen.has(target) && seen.add(target))
        .flatMap((exported) => parametersOfExport(checker, exported))
        .map((parameter) => ({ entry, ...parameter })),
    );
  } finally {
    api.close();
    remove();
  }
}

function writeProject(folder: string, entries: readonly string[]): string {
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(THIS_CHECKOUT, join(folder, 'node_modules/threadkeeper'));
  for (const [at, entry] of entries.entries())
    writeFileSync(join(folder, `${at}.mts`), `export * as all from '${entry}';`);
  const typeRoots = [join(THIS_CHECKOUT, 'node_modules/@types')];
  const compilerOptions = { module: 'nodenext', lib: ['es2023'], strict: true, types: ['node'], typeRoots };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
  return join(folder, 'tsconfig.json');
}

interface Exported {
  readonly owner: string;
  readonly target: Member;
  /** A class behind `export type` is not. */
  readonly isValue: boolean;
}

function exportsOf(checker: Checker, file: string): Exported[] {
  const alias = checker.getSymbolAtPosition(file, 'export * as '.length);
  const namespace = alias && checker.getTypeOfSymbol(alias);
  if (!alias || !namespace) throw new Error(`${file} imports no types`);
  return checker.getExportsOfModule(checker.getAliasedSymbol(alias)).map((each) => ({
    owner: each.name,
    target: each.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(each) : each,
    isValue: checker.getPropertyOfType(namespace, each.name) !== undefined,
  }));
}

function parametersOfExport(checker: Checker, { owner, target, isValue }: Exported) {
  if (!isPublic(target)) return [];
  const isObjectType = (target.flags & (SymbolFlags.Class | SymbolFlags.Interface)) !== 0;
  const methods = isObjectType ? [...membersOf(checker, checker.getDeclaredTypeOfSymbol(target))] : [];
  const callables: (readonly [string | null, Member])[] = [...(isValue ? [[null, target] as const] : []), ...methods];
  return callables
    .filter(([, member]) => isPublic(member))
    .flatMap(([method, member]) => parametersOf(checker, member).map((parameter) => ({ owner, method, ...parameter })));
}

/** Overloads count together. */
function parametersOf(checker: Checker, callable: Member) {
  const type = typeOf(checker, callable);
  const kinds = [SignatureKind.Call, SignatureKind.Construct];
  const signatures = type === undefined ? [] : kinds.flatMap((kind) => checker.getSignaturesOfType(type, kind));
  const found = new Map<number, (readonly [string, Member])[]>();
  for (const signature of signatures.filter(({ declaration }) => !isInternal(declaration))) {
    for (const [position, parameter] of signature.getParameters().entries()) {
      const options = OPTIONS.test(parameter.name) ? optionsIn(checker, typeOf(checker, parameter)) : [];
      if (options.length > 0) found.getOrInsert(position, []).push(...options);
    }
  }
  const namesOf = (options: readonly (readonly [string, Member])[]) => [...new Set(options.map(([name]) => name))];
  return Array.from(found, ([position, options]) => ({
    position,
    names: namesOf(options),
    nested: namesOf(options.filter(([, option]) => optionsIn(checker, typeOf(checker, option)).length > 0)),
  }));
}

function optionsIn(checker: Checker, type: Type | undefined): (readonly [string, Member])[] {
  const objects = type === undefined ? [] : alternativesOf(checker, type).filter(isObject);
  return objects
    .filter((one) => !hasPrivateMembers(checker, one))
    .flatMap((one) => [...membersOf(checker, one)])
    .filter(([, member]) => isPublic(member));
}

function isPublic({ declarations: [declaration] }: Member): boolean {
  return declaration !== undefined && !isFromLibrary(declaration) && !isInternal(declaration);
}
