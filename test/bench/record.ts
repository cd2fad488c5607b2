/**
 * Where results go: always a JSON file with every sample, and on request a section of RESULTS.md, which is checked in.
 * Sections are found by their markers, so that one bench leaves the others' last results alone.
 */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

const BENCH_FOLDER = resolve(import.meta.dirname, '../../../test/bench');
const RESULTS = join(BENCH_FOLDER, 'RESULTS.md');
const GOALS_HEAD = /^\|.* (floor|aim) \|\n/;
const LAST_CELL = /[^|\n]*\|$/gm;

export function writeSamples(name: string, content: unknown): void {
  mkdirSync(join(BENCH_FOLDER, 'results'), { recursive: true });
  writeFileSync(join(BENCH_FOLDER, 'results', `${name}.json`), `${JSON.stringify(content, null, 2)}\n`);
}

export function recordSection(name: string, text: string): void {
  const old = readFileSync(RESULTS, 'utf8');
  const begin = `<!-- begin ${name} -->`;
  const end = `<!-- end ${name} -->`;
  const section = `${begin}\n${withoutGoals(text)}\n${end}`;
  const from = old.indexOf(begin);
  const to = old.indexOf(end);
  writeFileSync(
    RESULTS,
    from < 0 || to < 0 ? `${old.trimEnd()}\n\n${section}\n` : old.slice(0, from) + section + old.slice(to + end.length),
  );
}

/** Drops a table's last column if it has floors or aims. They guide our work, and a reader could take them for results. */
function withoutGoals(text: string): string {
  const blocks = text.split('\n\n');
  return blocks.map((block) => (GOALS_HEAD.test(block) ? block.replace(LAST_CELL, '') : block)).join('\n\n');
}
