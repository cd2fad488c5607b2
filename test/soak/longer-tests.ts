/** Soaks that are test files: those of this folder, and those of CI with larger numbers, which they read from the environment. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { findTestFiles, SOAK, type TestFile } from '../support/test-files.ts';
import { runTestFiles } from '../support/test-process.ts';
import type { SoakOptions } from './options.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** `npm run soak -- seeds`: every test that plays seeds. */
export function seedsSoak({ seeds }: SoakOptions): Promise<string | null> {
  const playsSeeds = ({ name }: TestFile) => readFileSync(`${root}/test/${name}`, 'utf8').includes('support/seeds.ts');
  process.env.SEEDS = String(seeds);
  return run(findTestFiles(root, ['unit/', 'simulation/', 'faults/']).filter(playsSeeds));
}

/** `npm run soak -- world`: seeds of the simulated world, until one fails. */
export async function worldSoak({ seed }: SoakOptions): Promise<string | null> {
  // It loads the Kafka client and esbuild, which other soaks would count as their memory.
  const { Runner } = await import('../world/runner.ts');
  console.log(`Playing the seeds from ${seed} on. Ctrl-C ends it, and prints the summary`);
  return (await new Runner({ playsMax: 100 }).runMany({ from: seed })) ? null : 'a seed has failed';
}

/** `npm run soak -- idle`: as many idle clients as asked for. */
export function idleSoak({ connections }: SoakOptions): Promise<string | null> {
  process.env.CONNECTIONS = String(connections);
  return run(findTestFiles(root, ['faults/idle-connections']));
}

/** `npm run soak -- memory`: ten times the floods of CI. Run directly, because the test runner hides the figures that it prints. */
export async function memorySoak(): Promise<string | null> {
  const file = `${root}/dist/test/faults/memory-bounds.test.js`;
  const test = spawn(process.execPath, [file], { stdio: 'inherit', env: { ...process.env, LONG_RUN: '1' } });
  const [exitCode] = await once(test, 'close');
  return exitCode === 0 ? null : 'a flood took too much memory, or an ordinary client was not served';
}

/** `npm run soak -- interop`: the tests of this folder, and the whole of those that CI runs in part. */
export function interopSoak(): Promise<string | null> {
  const isLonger = ({ name }: TestFile) => readFileSync(`${root}/test/${name}`, 'utf8').includes('support/long-run.ts');
  process.env.LONG_RUN = '1';
  return run([...findTestFiles(root, [SOAK]), ...findTestFiles(root, ['interop/']).filter(isLonger)]);
}

async function run(files: readonly TestFile[]): Promise<string | null> {
  const failures: string[] = [];
  for (const file of files) {
    await runTestFiles(
      [{ ...file, timeoutMs: TIMEOUT_MS_MAX }],
      { cwd: root },
      ({ failed, output, problems, tookMs }) => {
        process.stdout.write(`${failed === 0 ? 'ok  ' : 'FAIL'}  ${file.name}  (${(tookMs / 1000).toFixed(0)} s)\n`);
        if (failed > 0) failures.push(`${file.name}\n${output}${problems.join('\n')}`);
      },
    );
  }
  return failures.length === 0 ? null : failures.join('\n');
}
