// timeout: 600s
/**
 * examples/shop as its README says: copied out of the checkout, installed, type-checked, tested, run, and killed. The TypeScript of the
 * guide uses the same installation.
 */

import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { connect } from '../../runtime/client/index.ts';
import { eventually } from '../support/eventually.ts';
import { readPage } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('install/shop', { timeoutMs: 300_000 });

const ROOT = resolve(import.meta.dirname, '../../..');
const place = makeTemporaryDirectory('shop');
const project = join(place.path, 'shop');
/** Nothing of the npm that runs the tests may reach the npm of the new user. */
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^npm_(?!config_registry)/i.test(name)));
const children = new Set<ChildProcess>();

async function run(command: string, ...args: readonly string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(command, args, { cwd: project, env }).catch((error: unknown) => {
    throw new Error(`${error}\n${Object(error).stdout}`);
  });
  return stdout;
}

t.before(async () => {
  cpSync(join(ROOT, 'examples/shop'), project, { recursive: true });
  // `npm pack` would rebuild while the other tests run.
  for (const part of ['package.json', 'dist/core', 'dist/runtime', 'dist/plugins']) {
    cpSync(join(ROOT, part), join(place.path, 'package', part), { recursive: true, preserveTimestamps: true });
  }
  await run('tar', '-czf', '../threadkeeper.tgz', '-C', '..', 'package');
  await run(
    'npm',
    'install',
    '--no-audit',
    '--no-fund',
    '--prefer-offline',
    '--fetch-timeout=60000',
    '../threadkeeper.tgz',
  );
});
t.after(async () => {
  await Promise.all([...children].map((child) => end(child, 'SIGKILL')));
  place.remove();
});

async function end(child: ChildProcess, signal: NodeJS.Signals): Promise<unknown> {
  const exit = once(child, 'exit');
  child.kill(signal);
  return (await exit)[0];
}

async function openShop(unpaidMs: number) {
  const options = { cwd: project, env: { ...env, PORT: '0', UNPAID_MS: String(unpaidMs) } };
  const child = spawn(process.execPath, ['--import', 'tsx', 'main.ts'], options);
  children.add(child);
  child.on('exit', () => children.delete(child));
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  await eventually(() => /flags are at \S+\n/.test(output) || !children.has(child));
  const [, url = '', flags = ''] = /shop is at (\S+)\nits flags are at (\S+)/.exec(output) ?? [];
  assert.ok(url !== '', output);
  const post = (path: string) => fetch(`${url}/customers/${path}`, { method: 'POST' });
  const receipt = async (path: string): Promise<unknown> => await (await post(path)).json();
  return { child, url, flags, post, receipt, output: () => output };
}

/** Reads server-sent events until one is this state. */
async function untilState(events: Response, state: unknown): Promise<void> {
  let seen = '';
  for await (const text of events.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    seen += text;
    if (seen.includes(`data: ${JSON.stringify(state)}\n`)) return;
  }
  throw new Error(`the events ended after ${seen}`);
}

t('it compiles in strict mode, and has no casts', async () => {
  await run('npm', 'run', 'check');
  for (const name of readdirSync(project).filter((one) => one.endsWith('.ts'))) {
    const code = readFileSync(join(project, name), 'utf8').replace(/\/\*.*?\*\/|\/\/ .*$/gm, '');
    assert.not.match(code, /\bas \w|\bany\b|\w![.;,)]/, name);
  }
});

t('its own tests pass', async () => {
  assert.match(await run('npm', 'test'), /pass 3\n/);
});

t('it takes orders and payments, follows its flag, and cancels an unpaid order after a kill', async () => {
  const first = await openShop(3_600_000);
  const browser = await fetch(`${first.url}/customers/ada`);
  assert.equal(await first.receipt('ada/orders/tea?cents=500'), { order: 'tea', status: 'open', cents: 500 });
  assert.equal(await first.receipt('ada/orders/tea/payment'), { order: 'tea', status: 'paid', cents: 500 });
  await untilState(browser, { open: [], paidCents: 500 });
  assert.is((await first.post('ada/orders/tea/payment')).status, 404);
  assert.is((await first.post('ada/orders/tea?cents=some')).status, 400);

  const client = connect(first.flags);
  await client.setData('/flags/discount', '20').finally(() => client.close());
  let order = 0;
  await eventually(async () => Object(await first.receipt(`bob/orders/${++order}?cents=1000`)).cents === 800);
  assert.is(await end(first.child, 'SIGTERM'), 0, first.output());

  const second = await openShop(2000);
  assert.equal(await second.receipt('ada/orders/cups?cents=1000'), { order: 'cups', status: 'open', cents: 800 });
  await end(second.child, 'SIGKILL');

  const third = await openShop(2000);
  await untilState(await fetch(`${third.url}/customers/ada`), { open: [], paidCents: 500 });
  await eventually(() => (second.output() + third.output()).includes('Order cups was not paid in time'));
});

t(
  'the files of getting-started.md and typescript.md compile; the test passes, and the program prints its reminder',
  async () => {
    const cwd = join(project, 'guide');
    mkdirSync(cwd);
    for (const page of ['docs/getting-started.md', 'docs/typescript.md']) {
      for (const [name, content] of readPage(page).files) writeFileSync(join(cwd, name), content);
    }
    await run('npx', 'tsc', '--project', 'guide', '--skipLibCheck');
    const nodeArgs = ['--import', 'tsx'];
    assert.match((await runThreadkeeper([], { cwd, nodeArgs, main: 'carts.test.ts' })).stdout, /pass 1\n/);

    const ports = { THREADKEEPER_CLIENT_PORT: '0', THREADKEEPER_UI: '{"port":0}', THREADKEEPER_REPLICAS: '1' };
    const program = new ThreadkeeperProcess([], { cwd, nodeArgs, main: 'main.ts', env: ports });
    try {
      await eventually(() => program.stdout.endsWith('\n') || program.stderr.includes('Error'));
      assert.is(program.stdout, 'ada left tea\n', program.stderr);
      assert.is(await program.signal('SIGINT'), 0);
    } finally {
      await program.kill9();
    }
  },
);

t.run();
