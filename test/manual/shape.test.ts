/** The manual stays short, has one page for each subject, and every text that points to a page finds it. */

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { packageUrl } from '../../runtime/kit/own-files.ts';
import { PageLinks } from '../support/page-links.ts';
import { listProjectFiles } from '../support/source-graph.ts';
import { assert, suite } from '../support/suite.ts';

const PAGES_MAX = 45;
const WORDS_MAX = 60_000;
const GENERATED = /^docs\/(api|appendix)\//;
const PAGE = /(\.md|^llms\.txt)$/;
const BINARY = /\.(png|gz|tgz|zip|jar|woff2?)$/;
/** These name the pages of earlier releases, or pages that they make up. */
const NAMES_OTHER_PAGES = /^test\/(fixtures|release|unit\/(ci|release)|install\/api-reference)\b/;

const root = fileURLToPath(packageUrl(''));
const files = listProjectFiles(root);
const pages = files.filter((path) => PAGE.test(path));
const written = pages.filter((path) => path.startsWith('docs/') && !GENERATED.test(path));
const read = (path: string): string => readFileSync(`${root}/${path}`, 'utf8');
const links = new PageLinks(root);

function assertNone(problems: readonly string[]): void {
  assert.ok(problems.length === 0, problems.join('\n'));
}

const t = suite('manual/shape');

t('the manual has at most 45 written pages and 60,000 words', () => {
  const words = written.flatMap((path) => read(path).match(/\S+/g) ?? []).length;
  assert.ok(written.includes('docs/getting-started.md'));
  assert.ok(
    written.length <= PAGES_MAX && words <= WORDS_MAX,
    `it has ${written.length} pages and ${words} words: move an option's rules to its doc comment`,
  );
});

t('the index links to every written page', () => {
  const index = read('docs/README.md');
  const names = written.map((path) => path.slice('docs/'.length)).filter((name) => name !== 'README.md');
  assertNone(names.filter((name) => !index.includes(`](${name})`)));
});

t('every link of a page leads to a file, and to a heading there', () => {
  assertNone(pages.flatMap((page) => links.deadLinksOf(page)));
});

t('every page that a message, a comment, an example or a test mentions is there, with its heading', () => {
  const others = files.filter((path) => !PAGE.test(path) && !BINARY.test(path) && !NAMES_OTHER_PAGES.test(path));
  assertNone(others.flatMap((file) => links.deadMentionsOf(file, pages)));
});

t.run();
