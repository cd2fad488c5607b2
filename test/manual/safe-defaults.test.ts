/** Readers copy what they see. A setting that only repeats a safe default would tell them that they need it. */

import { readdirSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { manualPages } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('manual/safe defaults');
const ROOT = resolve(import.meta.dirname, '../../..');

const DEFAULT_SETTING = /\bpropagator"?: ['"]log['"]|\bstrict"?: true|\benv: process\.env\b/;
/** Its page moves topics back from Kafka, so its reader has to replace another propagator. */
const NEEDED = ['docs/apache-kafka.md: { "propagator": "log" }'];

function settingsIn(path: string, code: string): readonly string[] {
  const lines = code.split('\n').filter((line) => DEFAULT_SETTING.test(line) && !line.includes('compilerOptions'));
  return lines.map((line) => `${path}: ${line.trim()}`);
}

const read = (path: string): string => readFileSync(resolve(ROOT, path), 'utf8');

t('no program or configuration of the manual sets one', () => {
  const blocksOf = (path: string) => read(path).match(/^```\w+\n[\s\S]*?^```$/gm) ?? [];
  assert.equal(
    manualPages().flatMap((path) => settingsIn(path, blocksOf(path).join('\n'))),
    NEEDED,
  );
});

t('nor does an example, npm start or init', () => {
  const examples = readdirSync(resolve(ROOT, 'examples'), { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.([cm]?[jt]s|json|md)$/.test(name) && !/tsconfig|node_modules/.test(name))
    .map((name) => `examples/${name}`);
  const paths = [...examples, 'cosmiconfig.json', 'runtime/cli/starter-files.ts'];
  assert.equal(
    paths.flatMap((path) => settingsIn(path, read(path))),
    [],
  );
});

t.run();
