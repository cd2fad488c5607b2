/**
 * What an old test file consists of, apart from the product: its helpers, and the pages and examples that it runs. If all of that equals
 * today's, running it would only repeat a test of CI. Paths start at the root of a checkout.
 */

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join, posix, sep } from 'node:path';
import { readImports, readSourceText } from '../support/source-text.ts';

const CODE = /\.[cm]?[jt]s$/;
const OUTSIDE_PRODUCT = /^((test|examples|docs)\/|[A-Z]+\.md$|llms\.txt$)/;

export class TestInputs {
  readonly #root: string;
  readonly #used = new Map<string, readonly string[]>();
  readonly #files: ReadonlySet<string>;

  /** @param root  the release */
  constructor(root: string) {
    const filesIn = (folder: string) =>
      readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name));
    const paths = [...readdirSync(root), ...['test', 'examples', 'docs'].flatMap(filesIn)];
    this.#root = root;
    this.#files = new Set(
      paths
        .map((path) => path.replaceAll(sep, '/'))
        .filter((path) => OUTSIDE_PRODUCT.test(path) && statSync(join(root, path)).isFile()),
    );
  }

  /** @param computed  matches the files whose paths the test computes */
  of(test: string, computed?: RegExp): string[] {
    const inputs = new Set([test, ...[...this.#files].filter((path) => computed?.test(path))]);
    for (const path of inputs) {
      const used = this.#used.get(path) ?? this.#usedBy(path);
      this.#used.set(path, used);
      for (const one of used) inputs.add(one);
    }
    return [...inputs];
  }

  /** The first input that `change` has edited or removed. */
  findChanged(change: string, test: string, computed?: RegExp, ignored?: RegExp): string | undefined {
    const isEqual = (path: string): boolean =>
      existsSync(join(change, path)) && readFileSync(join(change, path)).equals(readFileSync(join(this.#root, path)));
    return this.of(test, computed).find((path) => !ignored?.test(path) && !isEqual(path));
  }

  /** What a file imports or names in a string. Types don't run. */
  #usedBy(path: string): string[] {
    if (!CODE.test(path)) return [];
    const text = readSourceText(readFileSync(join(this.#root, path), 'utf8'));
    const imports = readImports(text);
    const imported = imports.filter(({ typeOnly }) => !typeOnly).map(({ specifier }) => specifier);
    const named = text.strings.filter((string) => !imports.some(({ specifier }) => specifier === string));
    return [...imported, ...named]
      .flatMap((name) => meaningsOf(name, path))
      .flatMap((meaning) => [meaning, meaning.replace(/^dist\//, '').replace(/js$/, 'ts')])
      .filter((meaning) => this.#files.has(meaning));
  }
}

function meaningsOf(name: string, from: string): string[] {
  const folder = posix.dirname(from);
  const meanings = [posix.join(folder, name), posix.join('dist', folder, name), `test/support/plugins/${name}.ts`];
  // A helper only lists pages. The test chooses among them.
  return from.endsWith('.test.ts') || CODE.test(name) ? [...meanings, name] : meanings;
}
