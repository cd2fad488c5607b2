/** llms.txt (https://llmstxt.org), made from the manual's index: it sends coding assistants to the pages that people read. */

import { readFileSync } from 'node:fs';
import { posix } from 'node:path';

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');
const LINK = /\[[^\]]+\]\([^)]+\)/g;

export function llmsText(): string {
  const { description } = JSON.parse(read('package.json'));
  const index = read('docs/README.md').replace(/(?<=\]\()[^):]+(?=\))/g, (path) => posix.join('docs', path));
  const [, opening] = index.split('\n\n');
  const rows = index.split('\n').filter((line) => line.startsWith('|') && line.includes(']('));
  const parts = rows.map((row) => {
    const links = (row.match(LINK) ?? []).map((link) => `- ${link}`);
    return `## ${row.split('|')[1]?.trim()}\n\n${links.join('\n')}`;
  });
  const where = 'The manual is in the package, beside this file.';
  return `${['# Threadkeeper', `> ${description}.`, where, opening, ...parts].join('\n\n')}\n`;
}
