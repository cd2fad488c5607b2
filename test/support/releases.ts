/** Earlier releases, built from the git history, and the public files of any build. Only the tests in test/release need the history. */

import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { makeOnce } from './made-once.ts';
import { buildPackage, buildPlainModules } from './old-builds.ts';

export const THIS_CHECKOUT = resolve(import.meta.dirname, '../../..');
/** The commit of each release. We compare only with the last one. The others write the old data that has to open. */
export const RELEASES = {
  '0.2.0': '35b26ce62',
  '0.1.4': '54e2a96f7',
  '0.1.3': '37d40779',
  '0.1.2': '4450bf31',
  '0.1.1': '261b4b49',
  '0.1.0': '7c9b0a44',
} as const;
/** The variable may name another commit, or the folder of a built checkout. */
export const LAST_RELEASE = process.env.LAST_RELEASE ?? RELEASES['0.2.0'];
/** The build before 0.1.0. It lacks data format 14, the index of phases and some calls, so it shows how we treat such a process. */
export const UNNUMBERED = '167dc9f3';

const BUILDS = join(THIS_CHECKOUT, 'dist/releases');

type ExportTarget = string | { readonly [condition: string]: ExportTarget };

interface Manifest {
  readonly version: string;
  readonly bin: Readonly<Record<string, string>>;
  readonly exports: Readonly<Record<string, ExportTarget>>;
  readonly scripts: Readonly<Record<string, string>>;
}

export function manifestOf(root: string): Manifest {
  return JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
}

/** The entry points, as keys of `exports` such as `./workflow`. */
export function entriesOf(root: string): string[] {
  return Object.keys(manifestOf(root).exports).filter((entry) => entry !== './package.json');
}

/** The file of an entry point: by default, the one that `import` loads. */
export function entryFile(root: string, entry: string, conditions: readonly string[] = []): string {
  let target = manifestOf(root).exports[entry];
  while (typeof target === 'object') {
    target = Object.entries(target).find(([name]) => name === 'default' || conditions.includes(name))?.[1];
  }
  if (target === undefined) throw new Error(`the package in ${root} does not export ${entry}`);
  return join(root, target);
}

/** Imports an entry point of that build. */
export function importEntry<Module>(root: string, entry: string): Promise<Module> {
  return import(pathToFileURL(entryFile(root, entry)).href);
}

/** The program behind a command of `bin`. */
export function commandFile(root: string, command = 'threadkeeper'): string {
  const target = manifestOf(root).bin[command];
  if (target === undefined) throw new Error(`the package in ${root} has no command ${command}`);
  return join(root, target);
}

/** False for a commit that this copy lacks, as in a shallow clone. */
export function isAvailable(release: string): boolean {
  return isCheckout(release) || hashOf(release) !== null;
}

/** The folder of a built release, with its tests. A commit is built once, into dist/releases. Do not write there. */
export async function builtRelease(release = LAST_RELEASE): Promise<string> {
  return isCheckout(release) ? resolve(release) : await builtOnce(release, '', buildPackage);
}

/** Unlike a checkout, such a folder never changes. */
export function isBuiltCommit(root: string): boolean {
  return dirname(root) === BUILDS;
}

/** The folder of `UNNUMBERED`, which only runs: it has no types, tests or web page. */
export function builtUnnumbered(): Promise<string> {
  return builtOnce(UNNUMBERED, '-plain', buildPlainModules);
}

async function builtOnce(release: string, suffix: string, build: typeof buildPackage): Promise<string> {
  const hash = hashOf(release);
  if (hash === null) throw new Error(`${release} is neither a checkout nor a commit in this copy's history`);
  const root = join(BUILDS, hash + suffix);
  const marker = join(root, '.built');
  mkdirSync(BUILDS, { recursive: true });
  await makeOnce(
    root,
    () => existsSync(marker) && existsSync(join(root, 'node_modules')),
    async () => {
      await build({ checkout: THIS_CHECKOUT, hash, root });
      writeFileSync(marker, '');
    },
  );
  return root;
}

function isCheckout(release: string): boolean {
  return existsSync(join(release, 'package.json'));
}

function hashOf(commit: string): string | null {
  const args = ['rev-parse', '--verify', '--quiet', `${commit}^{commit}`];
  const { status, stdout } = spawnSync('git', args, { cwd: THIS_CHECKOUT, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : null;
}
