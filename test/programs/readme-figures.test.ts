/** Each row of the README's table is a row of the section of RESULTS.md that it links to, and that section has at least three runs. */

import { readPage } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('programs/figures of the README');

const sectionsOf = (path: string): Map<string, string> =>
  new Map(
    readPage(path)
      .text.split(/^## /m)
      .map((section) => [anchorOf(section.slice(0, section.indexOf('\n'))), section]),
  );

function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-');
}

function rowsOf(text: string): string[][] {
  const lines = text.split('\n').filter((line) => line.startsWith('|'));
  return lines.map((line) =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
}

/** By the head of its column, each median of a row. A figure without a spread is from one run, and does not count. */
function mediansOf(heads: readonly string[], row: readonly string[]): { head: string; median: string }[] {
  return row.flatMap((cell, column) => {
    const [, median] = /^([\d.]+) \[.*\]$/.exec(cell) ?? [];
    return median === undefined ? [] : [{ head: heads[column] ?? '', median }];
  });
}

const results = sectionsOf('test/bench/RESULTS.md');
const [, , ...claims] = rowsOf(sectionsOf('README.md').get('performance') ?? '');

t('the README has figures', () => assert.ok(claims.length > 0));

for (const [work = '', ...cells] of claims) {
  t(`RESULTS.md has the figures for ${work.replace(/\]\(.*\)|\[/g, '')}`, () => {
    const [ours, compared = ''] = cells.map((cell) => cell.replace(/[*,]/g, ''));
    const [rival = '', theirs] = compared.split(': ');
    const section = results.get(/RESULTS\.md#([\w-]+)/.exec(work)?.[1] ?? '') ?? '';
    const measured = section.match(/<!-- begin .*?<!-- end /gs) ?? [];
    const report = measured.find((text) => {
      const [heads = [], ...rows] = rowsOf(text);
      return rows.some((row) => {
        const [first, ...others] = mediansOf(heads, row);
        return first?.median === ours && others.some(({ head, median }) => head.startsWith(rival) && median === theirs);
      });
    });
    assert.ok(report, `no row has ${ours} for us and ${theirs} for ${rival}`);
    assert.ok(Number(/--repeats (\d+)/.exec(report ?? '')?.[1]) >= 3, 'the command has fewer than three runs');
  });
}

t.run();
