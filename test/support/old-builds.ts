/** Builds a commit of the git history. CI does that in every run, so each way leaves out what its users don't need. */

import { execFile } from 'node:child_process';
import { hash as digest } from 'node:crypto';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { makeOnce } from './made-once.ts';

const PRODUCT = ['core', 'runtime', 'plugins'];
const IMPORTED_SOURCE = /(?<=\b(?:from |import |import\()"\.[^"\n]*\.)ts(?=")/g;
/** See `readModules` in runtime/build/pack-library.ts. */
const PARSED = 'dist/.modules.json';
const PARSER = ['pack-library', 'module-function', 'variables', 'compact'].map((name) => `runtime/build/${name}.js`);
const run = promisify(execFile);

interface Order {
  /** Has the history. */
  readonly checkout: string;
  readonly hash: string;
  /** The folder to build in. */
  readonly root: string;
}

/** The package as its own build makes it. Only its tests take a shortcut, because they need no declarations. */
export async function buildPackage(order: Order): Promise<void> {
  const { root } = order;
  await extract(order, []);
  const config = readJson(root, 'tsconfig.json');
  writeFileSync(join(root, 'tsconfig.json'), JSON.stringify({ ...config, exclude: [...config.exclude, 'test'] }));
  // Each further thread would infer the same types again.
  const flags = ['--noCheck', '--singleThreaded'];
  const options = { cwd: root, env: { ...process.env, GOGC: '400' } };
  await Promise.all([
    run(process.execPath, ['node_modules/typescript/bin/tsc', '-b', ...flags], options),
    stripTypes(root, ['test']),
  ]);
  shareParsedModules(order);
  // An outer `npm run --ignore-scripts` would turn off the build's own `postbuild`.
  await run('npm', ['run', '--silent', '--ignore-scripts=false', 'build', '--', ...flags], options);
}

/** For a commit whose `exports` name the compiler's output, and not a pack. */
export async function buildPlainModules(order: Order): Promise<void> {
  await extract(order, [...PRODUCT, 'package.json', 'package-lock.json', 'cosmiconfig.json']);
  await stripTypes(order.root, PRODUCT);
}

async function extract({ checkout, hash, root }: Order, paths: readonly string[]): Promise<void> {
  rmSync(root, { recursive: true, force: true });
  mkdirSync(root);
  const archive = `${root}.tar`;
  await run('git', ['archive', '--output', archive, hash, ...paths], { cwd: checkout });
  await run('tar', ['-xf', archive], { cwd: root });
  rmSync(archive);
  symlinkSync(join(await folderWithDependencies(checkout, root), 'node_modules'), join(root, 'node_modules'));
}

/** A commit runs with the libraries of its own lock. Commits with the same versions share one install. */
async function folderWithDependencies(checkout: string, root: string): Promise<string> {
  const { dependencies, optionalDependencies, devDependencies } = readJson(root, 'package.json');
  const names = Object.keys({ ...dependencies, ...optionalDependencies, ...devDependencies }).sort();
  const [ours, theirs = ''] = [checkout, root].map((folder) => {
    const { packages } = readJson(folder, 'package-lock.json');
    return names.map((name) => `${name}@${packages[`node_modules/${name}`]?.version}`).join();
  });
  if (ours === theirs) return checkout;
  const folder = join(dirname(root), `dependencies-${digest('sha1', theirs).slice(0, 12)}`);
  const marker = join(folder, '.installed');
  await makeOnce(
    folder,
    () => existsSync(marker),
    async () => {
      for (const name of ['package.json', 'package-lock.json']) cpSync(join(root, name), join(folder, name));
      await run('npm', ['ci', '--include=dev', '--ignore-scripts', '--prefer-offline', '--no-audit'], { cwd: folder });
      writeFileSync(marker, '');
    },
  );
  return folder;
}

async function stripTypes(root: string, folders: readonly string[]): Promise<void> {
  const { build } = await import('esbuild');
  const filesIn = (folder: string) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((name) => join(root, folder, name));
  const { outputFiles } = await build({
    entryPoints: folders.flatMap(filesIn).filter((file) => /(?<!\.d)\.ts$/.test(file)),
    outbase: root,
    outdir: join(root, 'dist'),
    platform: 'node',
    tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
    logLevel: 'error',
    write: false,
  });
  for (const { path, text } of outputFiles) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text.replace(IMPORTED_SOURCE, 'js'));
  }
}

/** Most of packing is parsing, and our own build has already parsed every module that has not changed. */
function shareParsedModules({ checkout, root }: Order): void {
  if (!existsSync(join(checkout, PARSED))) return;
  const parsedAtMs = statSync(join(checkout, PARSED)).mtimeMs;
  const isShared = (path: string): boolean => {
    const [ours, theirs] = [join(checkout, 'dist', path), join(root, 'dist', path)];
    if (!existsSync(ours) || !existsSync(theirs)) return false;
    return statSync(ours).mtimeMs < parsedAtMs && readFileSync(ours).equals(readFileSync(theirs));
  };
  if (!PARSER.every(isShared)) return;
  const modules: [path: string, parsed: unknown][] = readJson(checkout, PARSED);
  writeFileSync(join(root, PARSED), JSON.stringify(modules.filter(([path]) => isShared(path))));
}

function readJson(folder: string, path: string) {
  return JSON.parse(readFileSync(join(folder, path), 'utf8'));
}
