/** Loads the declarations of two builds into one compiler, as a user's project resolves them, and compares their exports. */

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { API, type Symbol as Member, type Project, SymbolFlags } from 'typescript/sync';
import { entriesOf, THIS_CHECKOUT } from '../support/releases.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import type { IntendedChange, Verdict } from './intended-change.ts';
import { TypeComparison } from './type-comparison.ts';

const compilerOptions = {
  module: 'nodenext',
  lib: ['es2023'],
  strict: true,
  exactOptionalPropertyTypes: true,
  types: ['node'],
  typeRoots: [join(THIS_CHECKOUT, 'node_modules/@types')],
};

/** One line for each break, such as `Runs.isPaused: a new required member`. Both arguments are folders of built packages. */
export function findTypeBreaks(release: string, change: string): string[] {
  const { path: folder, remove } = makeTemporaryDirectory('types');
  const api = new API({ cwd: folder });
  try {
    const entries = entriesOf(release);
    const files = writeImporters(join(folder, 'old'), release, entries);
    const newFiles = writeImporters(join(folder, 'new'), change, entries);
    const config = join(folder, 'tsconfig.json');
    // Both packages have the same name and version. By default, the compiler would take them for one.
    writeFileSync(config, JSON.stringify({ compilerOptions: { ...compilerOptions, deduplicatePackages: false } }));
    const project = api.createSnapshot({ openProjects: [config] }).getConfiguredProject(config);
    if (project === undefined) throw new Error(`the compiler cannot open ${config}`);
    return compareExports(project, exportsOf(project, files), exportsOf(project, newFiles));
  } finally {
    api.close();
    remove();
  }
}

export function judgeTypeBreaks(breaks: readonly string[], entries: readonly IntendedChange[]): Verdict {
  const entryFor = (line: string) =>
    entries.find(({ types }) => types?.some((one) => (typeof one === 'string' ? one === line : one.test(line))));
  return {
    problems: breaks.filter((line) => entryFor(line) === undefined),
    used: breaks.flatMap((line) => entryFor(line) ?? []),
  };
}

/** For each specifier, such as `threadkeeper/workflow`, a file that re-exports it. */
function writeImporters(folder: string, root: string, entries: readonly string[]): Map<string, string> {
  mkdirSync(join(folder, 'node_modules'), { recursive: true });
  symlinkSync(root, join(folder, 'node_modules/threadkeeper'));
  const files = new Map(entries.map((entry, at) => [`threadkeeper${entry.slice(1)}`, join(folder, `${at}.mts`)]));
  for (const [specifier, file] of files) writeFileSync(file, `export * as all from '${specifier}';`);
  return files;
}

type Exports = Readonly<Record<'values' | 'types', Map<string, Member>>>;

function exportsOf({ checker, program }: Project, files: ReadonlyMap<string, string>): Exports {
  const found: Exports = { values: new Map(), types: new Map() };
  for (const [specifier, file] of files) {
    const alias = checker.getSymbolAtPosition(file, 'export * as '.length);
    const namespace = alias && checker.getTypeOfSymbol(alias);
    const [problem] = program.getSemanticDiagnostics(file);
    if (!alias || !namespace || problem) throw new Error(`${specifier} has no types: ${problem?.text}`);
    for (const each of checker.getExportsOfModule(checker.getAliasedSymbol(alias))) {
      const name = `${each.name} in ${specifier}`;
      const target = each.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(each) : each;
      // A class behind `export type` is no property of the namespace.
      if (checker.getPropertyOfType(namespace, each.name) !== undefined) found.values.set(name, target);
      if (target.flags & SymbolFlags.Type) found.types.set(name, target);
    }
  }
  return found;
}

function compareExports({ checker }: Project, olds: Exports, nows: Exports): string[] {
  const comparison = new TypeComparison(checker);
  // Values come first, because they show which types are inputs and which are outputs.
  for (const kind of ['values', 'types'] as const) {
    for (const [name, old] of olds[kind]) {
      const now = nows[kind].get(name);
      if (now === undefined) comparison.breaks.add(`${name}: a removed name`);
      else if (kind === 'values') comparison.addValue(old, now);
      else comparison.addType(old, now);
    }
  }
  return [...comparison.breaks].sort();
}
