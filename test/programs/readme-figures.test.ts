/**
 * Each row of the README's table is a row of the section of RESULTS.md that it links to, and that section has at least three runs.
 * The best figure is bold, and all rows are from the one run of `headline` that the README names.
 */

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
const performance = sectionsOf('README.md').get('performance') ?? '';
const [, , ...claims] = rowsOf(performance);

const plain = (figure: string): string => figure.replace(/[*,]/g, '');
/** Each as its name and its figure. */
const rivalsIn = (cell: string): string[][] => (cell === '' ? [] : cell.split(', ').map((one) => one.split(': ')));

/** The record in RESULTS.md that has the figures of a row of the README. */
function recordOf([work = '', ours = '', compared = '']: readonly string[]): string {
  const section = results.get(/RESULTS\.md#([\w-]+)/.exec(work)?.[1] ?? '') ?? '';
  const record = section.match(/<!-- begin .*?<!-- end /gs)?.find((text) => {
    const [heads = [], ...rows] = rowsOf(text);
    return rows.some((row) => {
      const [first, ...others] = mediansOf(heads, row);
      const hasFigure = ([rival = '', figure = '']: readonly string[]): boolean =>
        others.some(({ head, median }) => head.startsWith(rival) && median === plain(figure));
      return first?.median === plain(ours) && rivalsIn(compared).every(hasFigure);
    });
  });
  assert.ok(record, `no row has ${ours} for us and "${compared}"`);
  return record ?? '';
}

t('the README has figures', () => assert.ok(claims.length > 0));

for (const claim of claims) {
  const [work = ''] = claim;
  t(`RESULTS.md has the figures for ${work.replace(/\]\(.*?\)|\[/g, '')}`, () => {
    assert.ok(Number(/--repeats (\d+)/.exec(recordOf(claim))?.[1]) >= 3, 'the command has fewer than three runs');
  });
}

t('the best figure of each row is bold, and no other', () => {
  for (const [work = '', ours = '', compared = ''] of claims) {
    const figures = [ours, ...rivalsIn(compared).map(([, figure = '']) => figure)];
    const scores = figures.map((one) => Number(plain(one)) * (work.includes('per second') ? 1 : -1));
    const isBest = (score: number) => scores.length > 1 && scores.filter((other) => other >= score).length === 1;
    assert.equal(
      figures.map((one) => one.includes('**')),
      scores.map(isBest),
      work,
    );
  }
});

t('all rows are from the run of headline that the README names, with one commit and one machine', () => {
  const [, commit, processor] = /measured commit ([0-9a-f]{8,}) on (.*?) with Node\.js/.exec(performance) ?? [];
  const origins = claims.map((claim) => /, as a part of `headline`\n\n(.*)/.exec(recordOf(claim))?.[1]);
  const [origin, ...others] = new Set(origins);
  assert.equal(others, [], 'the rows are from several runs: run `npm run bench -- headline --record`');
  assert.match(origin ?? '', `Commit ${commit}, on ${processor},`);
});

t('each record in RESULTS.md names its command, commit and machine, and no path of that machine', () => {
  const records = [...results.values()].flatMap((section) => section.match(/<!-- begin .*?<!-- end /gs) ?? []);
  assert.ok(records.length > 0);
  for (const record of records)
    assert.match(record, /-->\n`npm run bench -- [^/]*?`.*\n\nCommit [0-9a-f]{8,}, on \d+ × /);
});

t.run();
