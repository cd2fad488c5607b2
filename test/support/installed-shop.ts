/** examples/shop, or another example project, as a new user has it: copied out of the checkout, and installed with this build. */

import assert from 'node:assert';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, readdirSync, symlinkSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { promisify } from 'node:util';
import { propertiesOf } from '../../core/kit/properties.ts';
import { eventually } from './eventually.ts';
import { ADD_COMMANDS, newUserEnvironment } from './packages.ts';
import { makeTemporaryDirectory } from './temporary-directory.ts';

const ROOT = resolve(import.meta.dirname, '../../..');
const PACKED = ['dist/core', 'dist/runtime', 'dist/plugins', 'dist/packed'];

export function makeShop(example = 'shop') {
  const place = makeTemporaryDirectory('shop');
  const project = join(place.path, example);
  const env = newUserEnvironment();
  const children = new Set<ChildProcess>();

  async function run(command: string, ...args: readonly string[]): Promise<string> {
    const { stdout } = await promisify(execFile)(command, args, { cwd: project, env }).catch((error: unknown) => {
      throw new Error(`${error}\n${propertiesOf(error).stdout}`);
    });
    return stdout;
  }

  const add = (name: string) => run(...ADD_COMMANDS.npm, name);

  /** Copies the project, and packs this build as `../threadkeeper.tgz`. */
  async function pack(): Promise<void> {
    cpSync(join(ROOT, 'examples', example), project, { recursive: true });
    // `npm pack` would rebuild while the other tests run. Package managers also take an archive that is not compressed.
    symlinkSync(ROOT, join(place.path, 'package'));
    // By name, because tar fails if a folder changes while it reads, and other tests save code caches there.
    const files = PACKED.flatMap((part) => readdirSync(join(ROOT, part), { recursive: true, withFileTypes: true }))
      .filter((entry) => entry.isFile() && !/\.(code|map)$/.test(entry.name))
      .map(({ parentPath, name }) => join('package', relative(ROOT, parentPath), name));
    await run('tar', '-cf', '../threadkeeper.tgz', '-C', '..', 'package/package.json', ...files);
  }

  async function install(): Promise<void> {
    await pack();
    await add('../threadkeeper.tgz');
  }

  async function open(unpaidMs: number) {
    const options = { cwd: project, env: { ...env, PORT: '0', UNPAID_MS: String(unpaidMs) } };
    const child = spawn(process.execPath, ['main.ts'], options);
    children.add(child);
    child.on('exit', () => children.delete(child));
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
    await eventually(() => /flags are at \S+\n/.test(output) || !children.has(child));
    const [, url = '', flags = ''] = /shop is at (\S+)\nits flags are at (\S+)/.exec(output) ?? [];
    assert.ok(url !== '', output);
    const [, page = ''] = /support page is at (\S+)/.exec(output) ?? [];
    const post = (path: string) => fetch(`${url}/customers/${path}`, { method: 'POST' });
    const receipt = async (path: string): Promise<unknown> => await (await post(path)).json();
    return { child, url, flags, page, post, receipt, output: () => output };
  }

  async function remove(): Promise<void> {
    await Promise.all([...children].map((child) => end(child, 'SIGKILL')));
    place.remove();
  }

  return { project, env, run, add, pack, install, open, remove };
}

/** Ada mistypes her address, so the receipt for her first order fails. Her second order stays open. */
export async function failAdasMail({ post }: { readonly post: (path: string) => Promise<Response> }): Promise<void> {
  for (const path of [
    'address?to=ada@example,org',
    'orders/tea?cents=4200',
    'orders/tea/payment',
    'orders/cups?cents=1800',
  ])
    assert.ok((await post(`ada/${path}`)).ok, path);
}

/** @returns its exit code */
export async function end(child: ChildProcess, signal: NodeJS.Signals): Promise<unknown> {
  const exit = once(child, 'exit');
  child.kill(signal);
  return (await exit)[0];
}
