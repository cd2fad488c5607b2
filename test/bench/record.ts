/** Where results go: always a JSON file with every sample, and on request a section of RESULTS.md, which is checked in. */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fill, withReport } from './results-page.ts';

const CHECKOUT = resolve(import.meta.dirname, '../../..');
const README = join(CHECKOUT, 'README.md');
const RESULTS = join(CHECKOUT, 'test/bench/RESULTS.md');
export const SAMPLES_FOLDER = join(CHECKOUT, 'test/bench/results');

/** Names a file that gets the report instead of RESULTS.md. `headline` records its parts only once it has them all. */
export const REPORT_VARIABLE = 'TK_BENCH_REPORT';

export function writeSamples(name: string, content: unknown): void {
  mkdirSync(SAMPLES_FOLDER, { recursive: true });
  writeFileSync(join(SAMPLES_FOLDER, `${name}.json`), `${JSON.stringify(content, null, 2)}\n`);
}

export function recordSection(name: string, report: string): void {
  const file = process.env[REPORT_VARIABLE];
  if (file !== undefined) writeFileSync(file, report);
  else edit(RESULTS, (page) => withReport(page, name, report));
}

/** @param reports  by the names of their sections */
export function recordHeadline(reports: ReadonlyMap<string, string>, readmeTable: string): void {
  for (const [name, report] of reports) edit(RESULTS, (page) => withReport(page, name, report, 'headline'));
  edit(README, (page) => fill(page, 'headline', readmeTable));
}

function edit(file: string, change: (text: string) => string): void {
  writeFileSync(file, change(readFileSync(file, 'utf8')));
}
