/**
 * Puts a benchmark's report into RESULTS.md, between the markers of its section. The page has its own headings. Each record begins
 * with its command, its commit and its machine, so recording one table says nothing about the others.
 */

import { readConditions } from './conditions.ts';

const GOALS_HEAD = /^\|.* (floor|aim) \|\n/;
const LAST_CELL = /[^|\n]*\|$/gm;

/**
 * @param report  has the block of `showConditions`
 * @param partOf  the benchmark that has run this one
 */
export function withReport(page: string, name: string, report: string, partOf?: string): string {
  const { block, command, commit, machine } = readConditions(report);
  const origin = `\`${command}\`${partOf === undefined ? '' : `, as a part of \`${partOf}\``}`;
  const record = `${origin}\n\nCommit ${commit}, on ${machine}.`;
  const blocks = report.split('\n\n');
  const heading = blocks.find((one) => one.startsWith('## ')) ?? `## ${name}`;
  const body = blocks.filter((one) => one !== heading).map((one) => (one === block ? record : withoutGoals(one)));
  const appended = `${page}\n${heading}\n\n<!-- begin ${name} -->\n<!-- end ${name} -->\n`;
  return fill(sectionOf(name).test(page) ? page : appended, name, body.join('\n\n'));
}

/** Replaces what is between the markers of that name. */
export function fill(page: string, name: string, text: string): string {
  if (!sectionOf(name).test(page)) throw new Error(`the page lacks <!-- begin ${name} --> or its end`);
  return page.replace(sectionOf(name), () => `<!-- begin ${name} -->\n${text}\n<!-- end ${name} -->`);
}

function sectionOf(name: string): RegExp {
  return new RegExp(`<!-- begin ${name} -->.*<!-- end ${name} -->`, 's');
}

/** Drops a table's last columns if they have floors or aims. They guide our work, and a reader could take them for results. */
function withoutGoals(block: string): string {
  return GOALS_HEAD.test(block) ? withoutGoals(block.replace(LAST_CELL, '')) : block;
}
