/**
 * `npm run coverage [-- ARGUMENTS OF THE RUNNER]`: runs the tests on the plain modules under c8, and lists the least tested tenth of the
 * source. c8 is fetched on demand, so that a fresh clone starts without it.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { relative } from 'node:path';
import { filesIn } from '../runtime/build/pack-library.ts';

const REPORTS = 'dist/coverage';
const FOLDERS = ['core', 'runtime', 'plugins'];
const C8 = [
  ...['--yes', 'c8@10.1.3', `--reports-dir=${REPORTS}`, '--merge-async', '--all'],
  ...['html', 'json-summary', 'text-summary'].map((name) => `--reporter=${name}`),
  ...FOLDERS.flatMap((folder) => [`--src=dist/${folder}`, `--include=dist/${folder}/**/*.js`]),
  // These run before the tests, and in a browser.
  ...['build', 'page'].map((folder) => `--exclude=dist/runtime/${folder}`),
];

type Summary = Record<string, { readonly lines: { total: number; covered: number; pct: number } }>;

rmSync(REPORTS, { recursive: true, force: true });
removeStaleModules();
const { status } = spawnSync('npx', [...C8, process.execPath, 'dist/test/run.js', ...process.argv.slice(2)], {
  env: { ...process.env, NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --conditions=threadkeeper-unpacked` },
  stdio: 'inherit',
});
// Each thread has left megabytes of raw counts.
rmSync(`${REPORTS}/tmp`, { recursive: true, force: true });
printLeastTested(JSON.parse(readFileSync(`${REPORTS}/coverage-summary.json`, 'utf8')));
console.log(`\n${REPORTS}/index.html shows every line.`);
process.exitCode = status ?? 1;

/** The compiler keeps the output of a deleted source, which would count as untested. */
function removeStaleModules(): void {
  for (const path of FOLDERS.flatMap((folder) => filesIn('dist', folder))) {
    const hasSource = ['.ts', '.tsx'].some((extension) => existsSync(path.replace(/\.js$/, extension)));
    if (path.endsWith('.js') && !hasSource) rmSync(`dist/${path}`);
  }
}

function printLeastTested({ total, ...files }: Summary): void {
  console.log('\nThe least tested tenth of the source:');
  let left = (total?.lines.total ?? 0) / 10;
  for (const [file, { lines }] of Object.entries(files).sort(([, a], [, b]) => a.lines.pct - b.lines.pct)) {
    if (left <= 0) return;
    // A file of types is never loaded.
    if (!/^(export )?(default|const|class|(async )?function) /m.test(readFileSync(file, 'utf8'))) continue;
    left -= lines.total;
    console.log(
      `${lines.pct.toFixed(0).padStart(4)} % of ${String(lines.total).padStart(4)} lines  ${relative('.', file)}`,
    );
  }
}
