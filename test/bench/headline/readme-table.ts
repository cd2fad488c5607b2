/** Makes the README's table from the reports of the parts. */

import { CLAIMS, type Claim, PARTS, type Part, type PartName } from './parts.ts';

const RESULTS = 'test/bench/RESULTS.md';

export function readmeTable(reportOf: (part: PartName) => string, commit: string, machine: string): string {
  const [processor] = machine.split(',');
  const node = /Node\.js v(\d+)/.exec(machine)?.[1];
  return [
    `\`npm run bench -- headline\` measured commit ${commit} on ${processor} with Node.js ${node}. The figures are medians of three alternating runs, and the best one is bold. All sides sync to disk, except Apache Kafka. [RESULTS.md](${RESULTS}) has the methods.`,
    '',
    '| work | Threadkeeper | compared with |',
    '|---|--:|---|',
    ...CLAIMS.map((claim) => readmeRow(claim, reportOf(claim.part))),
  ].join('\n');
}

/** @throws if the report lacks a side's figure */
export function readmeRow({ work, part, row, better }: Claim, report: string): string {
  const { anchor, ours, rivals = [] }: Part = PARTS[part];
  const link = work.replace(']', `](${RESULTS}#${anchor})`);
  const medians = [ours, ...rivals].map((side) => medianIn(report, row, side));
  const sign = better === 'higher' ? 1 : -1;
  const isBest = (at: number): boolean =>
    rivals.length > 0 && medians.every((other, of) => of === at || sign * (Number(medians[at]) - Number(other)) > 0);
  const [us, ...them] = medians.map((median, at) => (isBest(at) ? `**${withCommas(median)}**` : withCommas(median)));
  const compared = rivals.map((rival, at) => ` ${rival}: ${them[at]}`).join(',');
  return `| ${link} | ${us} |${compared} |`;
}

/** As it is printed, from the first table that has this row. */
function medianIn(report: string, row: string, side: string): string {
  const tables = report.split('\n\n').map((block) => block.split('\n').map(cellsOf));
  const table = tables.find((rows) => rows.some(([title]) => title === row)) ?? [];
  const column = table[0]?.findIndex((head) => head.startsWith(side)) ?? -1;
  const cell = table.find(([title]) => title === row)?.[column] ?? '';
  const [median = '0'] = /^[\d.]+/.exec(cell) ?? [];
  if (Number(median) === 0) throw new Error(`the report has no figure for "${side}" in the row "${row}"`);
  return median;
}

function cellsOf(line: string): string[] {
  return line
    .split('|')
    .slice(1, -1)
    .map((cell) => cell.trim());
}

function withCommas(median: string): string {
  return Number(median) < 1000 ? median : Number(median).toLocaleString('en');
}
