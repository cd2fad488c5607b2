/** Finds the links of Markdown pages, and the pages that other texts mention, which lead to no file or to no heading. */

import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';

const LINK = /\]\((?![a-z]+:)([^)#\s]*)(?:#([^)\s]+))?\)/g;
const MENTION = /(?<![\w./:$}-])((?:[\w.-]+\/)*[\w-]+\.md)\b(?:#([\w-]+))?/g;
const INSTALLED = /\S*node_modules\/threadkeeper\//g;

/** The anchors that GitHub gives to a page's headings, and those that the page sets itself. */
function anchorsOf(page: string): ReadonlySet<string> {
  const text = page.replace(/^```[\s\S]*?^```$/gm, '');
  const anchors = new Set<string>();
  for (const [, title = ''] of text.matchAll(/^#+ (.+)$/gm)) {
    const slug = title
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-');
    // Repeated headings are numbered.
    let count = 0;
    while (anchors.has(count === 0 ? slug : `${slug}-${count}`)) count += 1;
    anchors.add(count === 0 ? slug : `${slug}-${count}`);
  }
  for (const [, id = ''] of text.matchAll(/<a id="([^"]+)">/g)) anchors.add(id);
  return anchors;
}

/** Checks the texts of a checkout or of an installed package. All paths are relative to its root. */
export class PageLinks {
  readonly #root: string;
  readonly #anchors = new Map<string, ReadonlySet<string>>();

  constructor(root: string) {
    this.#root = root;
  }

  deadLinksOf(page: string): string[] {
    return [...this.#read(page).matchAll(LINK)]
      .filter(([, link, anchor]) => !this.#exists(link ? posix.join(posix.dirname(page), link) : page, anchor))
      .map(([link]) => `${page} links to ${link.slice(2, -1)}`);
  }

  /** A comment or a message may shorten a page's path, so any of `pages` whose path ends that way will do. */
  deadMentionsOf(file: string, pages: readonly string[]): string[] {
    const isFound = (name: string, anchor: string | undefined) =>
      pages.some((page) => `/${page}`.endsWith(`/${name}`) && this.#exists(page, anchor));
    return [...this.#read(file).replace(INSTALLED, '').matchAll(MENTION)]
      .filter(([, name = '', anchor]) => !isFound(name.replace(/^(\.\.?\/)+/, ''), anchor))
      .map(([mention]) => `${file} mentions ${mention}`);
  }

  #exists(path: string, anchor: string | undefined): boolean {
    if (!existsSync(join(this.#root, path))) return false;
    if (anchor === undefined) return true;
    const anchors = this.#anchors.get(path) ?? anchorsOf(this.#read(path));
    this.#anchors.set(path, anchors);
    return anchors.has(anchor);
  }

  #read(path: string): string {
    return readFileSync(join(this.#root, path), 'utf8');
  }
}
