/**
 * Puts a benchmark's report into RESULTS.md, between the markers of its section. The page has its own headings, and names the machine
 * and the commit once, at its top. Each marker keeps its commit, so the top can say if the tables are from several.
 */

import { readConditions } from './conditions.ts';

const GOALS_HEAD = /^\|.* (floor|aim) \|\n/;
const LAST_CELL = /[^|\n]*\|$/gm;
const MEASURED = /<!-- begin (\S+) at (\S+) -->/g;
/** Such a section's heading names its own version of Node.js. */
const BY_NODE_VERSION = /-\d+$/;

/** @param report  has the block of `showConditions` */
export function withReport(page: string, name: string, report: string): string {
  const { block, command, commit, machine } = readConditions(report);
  const blocks = report.split('\n\n');
  const heading = blocks.find((one) => one.startsWith('## ')) ?? `## ${name}`;
  const body = blocks.filter((one) => one !== heading).map((one) => (one === block ? command : withoutGoals(one)));
  const appended = `${page}\n${heading}\n\n<!-- begin ${name} -->\n<!-- end ${name} -->\n`;
  const filled = fill(sectionOf(name).test(page) ? page : appended, name, body.join('\n\n'), ` at ${commit}`);
  const dated = fill(filled, 'commit', commitsOf(filled));
  return BY_NODE_VERSION.test(name) ? dated : fill(dated, 'machine', `The machine: ${machine}.`);
}

function sectionOf(name: string): RegExp {
  return new RegExp(`<!-- begin ${name} .*<!-- end ${name} -->`, 's');
}

function fill(page: string, name: string, text: string, note = ''): string {
  return page.replace(sectionOf(name), () => `<!-- begin ${name}${note} -->\n${text}\n<!-- end ${name} -->`);
}

function commitsOf(page: string): string {
  const sections = new Map<string, string[]>();
  for (const [, name = '', commit = ''] of page.matchAll(MEASURED))
    sections.set(commit, [...(sections.get(commit) ?? []), name]);
  if (sections.size === 1) return `All tables measure commit ${[...sections.keys()]}.`;
  const each = Array.from(sections, ([commit, names]) => `${commit} (${names.join(', ')})`);
  return `The tables measure different commits: ${each.join('; ')}.`;
}

/** Drops a table's last columns if they have floors or aims. They guide our work, and a reader could take them for results. */
function withoutGoals(block: string): string {
  return GOALS_HEAD.test(block) ? withoutGoals(block.replace(LAST_CELL, '')) : block;
}
