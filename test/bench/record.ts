/** Where results go: always a JSON file with every sample, and on request a section of RESULTS.md, which is checked in. */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { withReport } from './results-page.ts';

const BENCH_FOLDER = resolve(import.meta.dirname, '../../../test/bench');
const RESULTS = join(BENCH_FOLDER, 'RESULTS.md');

export function writeSamples(name: string, content: unknown): void {
  mkdirSync(join(BENCH_FOLDER, 'results'), { recursive: true });
  writeFileSync(join(BENCH_FOLDER, 'results', `${name}.json`), `${JSON.stringify(content, null, 2)}\n`);
}

export function recordSection(name: string, report: string): void {
  writeFileSync(RESULTS, withReport(readFileSync(RESULTS, 'utf8'), name, report));
}
