/**
 * `server-life.js FRAMEWORK`, in an installed project: edits it under its dev server, builds it beside a running server, runs the build,
 * builds again, and stops it under load, in the middle of a step. The new code must run, no accepted request may fail, and no step may
 * be lost or repeated.
 */

import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { hasOnlyLoopback } from '../support/loopback-only.ts';
import { FRAMEWORKS } from './frameworks.ts';

assert.ok(
  hasOnlyLoopback(),
  'frameworks call home, so they may only run in a network namespace with nothing but loopback',
);
const { lib, server: given } = FRAMEWORKS[process.argv[2] ?? ''] ?? assert.fail('unknown framework');
const server = given ?? assert.fail('it has no server');

const ORIGIN = 'http://127.0.0.1:3000';
const [STEPS, AUDIT] = [resolve('../steps'), resolve('../audit')];
const env = {
  ...process.env,
  PATH: [resolve('node_modules/.bin'), dirname(process.execPath), process.env.PATH].join(':'),
  HOST: '127.0.0.1',
  HOSTNAME: '127.0.0.1',
  PORT: '3000',
  ACCEPTED: resolve('../accepted'),
  ADMIN_TOKEN: 'secret',
  NEXT_TELEMETRY_DISABLED: '1',
};

/** A handler on a worker thread, a built-in plugin and a schema: each needs files that a tracer must have found. */
const BESIDE_THE_BUILD = {
  '.threadkeeperrc.json': JSON.stringify({
    ensemble: { dataDir: resolve('data') },
    schemas: { ticks: { schema: { type: 'object' } } },
    pipelines: [
      {
        name: 'audit',
        topic: 'ticks',
        generator: { use: 'interval', options: { everyMs: 1000 } },
        handler: './audit.mjs',
      },
    ],
  }),
  'audit.mjs': `import { appendFileSync } from 'node:fs';
    import { defineHandler } from 'threadkeeper/plugin';
    export default defineHandler({ name: 'audit', create: () => ({ handle: () => appendFileSync('${AUDIT}', process.cwd() + '\\n') }) });`,
};

const children = new Set<ChildProcess>();
let output = '';
process.on('exit', () => {
  for (const child of children) killGroup(child);
});
process.on('SIGTERM', () => process.exit(1));

function killGroup({ pid }: ChildProcess): void {
  if (pid !== undefined) process.kill(-pid, 'SIGKILL');
}

function launch(command: string, cwd = '.'): ChildProcess {
  console.log(`$ ${command}`);
  const child = spawn('sh', ['-c', `exec ${command}`], { cwd, env, detached: true });
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text)).pipe(process.stdout);
  children.add(child);
  return child.on('close', () => children.delete(child));
}

async function ended(child: ChildProcess, withinMs = 120_000): Promise<number | null> {
  await eventually(() => !children.has(child), { withinMs, everyMs: 100 });
  return child.exitCode;
}

/** The item `slow` is packed only five seconds after a SIGTERM was announced, when a framework that does not wait has exited. */
function edit(version: string): void {
  const code = `import { appendFileSync, readFileSync } from 'node:fs';
    import { setTimeout as pause } from 'node:timers/promises';
    export async function pack(item: string): Promise<string> {
      appendFileSync('${STEPS}', item + '\\n');
      while (item === 'slow' && !readFileSync('${STEPS}', 'utf8').includes('SIGTERM')) await pause(50);
      if (item === 'slow') await pause(5000);
      return '${version}';
    }`;
  writeFileSync(join(lib, 'warehouse.ts'), code);
}

const linesOf = (file: string): readonly string[] => readFileSync(file, 'utf8').trim().split('\n');

/** @returns the version that has packed it */
async function order(id: string, signal = AbortSignal.timeout(120_000)): Promise<string> {
  const headers = { 'content-type': 'application/json', connection: 'close' };
  const response = await fetch(`${ORIGIN}/orders`, {
    method: 'POST',
    headers,
    body: JSON.stringify({ id, item: id }),
    signal,
  });
  const text = await response.text();
  assert.ok(response.ok, `${response.status} ${text.slice(0, 1000)}`);
  return JSON.parse(text).parcel;
}

async function checkPage(): Promise<void> {
  const address = `${ORIGIN}/admin/jobs`;
  const headers = { cookie: 'admin=secret' };
  assert.equal((await fetch(address)).status, 403);
  const html = await (await fetch(address, { headers })).text();
  const files = [...html.matchAll(/"[^"]*(\/(?:lib|site)\/[^"]+)"/g)].map(([, path]) => path);
  assert.ok(files.length > 10, html);
  for (const path of files) {
    const response = await fetch(address + path, { headers });
    assert.ok((await response.text()).length > 0 && response.ok, path);
  }
  const post = {
    method: 'POST',
    body: '{"pipeline":"order"}',
    headers: {
      ...headers,
      origin: ORIGIN,
      'sec-fetch-site': 'same-origin',
      'x-requested-with': 'threadkeeper',
      'content-type': 'application/json',
    },
  };
  assert.match(await (await fetch(`${address}/api/runtime.statusOf`, post)).text(), /"name":"order"/);
}

async function untilUp(child: ChildProcess): Promise<ChildProcess> {
  await eventually(async () => !children.has(child) || (await fetch(`${ORIGIN}/admin/jobs`)).status !== 503, {
    everyMs: 250,
  });
  assert.equal(await order('first'), 'v1');
  await checkPage();
  return child;
}

/** A traced build runs outside the project, where it cannot find the project's packages. */
async function deploy(name: string, command = server.serve): Promise<ChildProcess> {
  const folder = resolve(server.isTraced ? '..' : '.', name);
  cpSync(server.output, folder, { recursive: true, verbatimSymlinks: true });
  assert.ok(!existsSync(join(folder, 'data')), 'the build has a copy of the data');
  for (const [file, text] of Object.entries(BESIDE_THE_BUILD)) writeFileSync(join(folder, file), text);
  const child = await untilUp(launch(command, folder));
  await eventually(() => linesOf(AUDIT).includes(folder));
  return child;
}

async function build(command: string): Promise<void> {
  assert.equal(await ended(launch(command), 600_000), 0);
}

/** Clients keep sending until the server refuses them, and one reads a stream. The first waits longer than an idle app stays. */
async function stopUnderLoad(child: ChildProcess, signal: () => void): Promise<void> {
  writeFileSync(env.ACCEPTED, '');
  const answered = new Set<string>();
  const stream = await fetch(`${ORIGIN}/progress`);
  assert.equal(stream.headers.get('content-type'), 'text/event-stream');
  const streamed = stream.text();
  const clients = [3000, 300, 200, 100, 50, 20, 10, 0].map(async (ms) => {
    for (let count = 0; ; count++) {
      const id = `load-${child.pid}-${ms}-${count}`;
      const headers = { 'content-type': 'application/json', connection: 'close' };
      const post = { method: 'POST', headers, body: JSON.stringify({ id, item: id, ms }) };
      const text = await fetch(`${ORIGIN}/late`, post).then((response) => response.text(), String);
      if (!text.includes('"parcel"')) return;
      answered.add(id);
    }
  });
  await eventually(() => answered.size >= 30);
  const before = answered.size;
  signal();
  await Promise.all([ended(child), ...clients]);
  assert.deepEqual(
    linesOf(env.ACCEPTED).filter((id) => !answered.has(id)),
    [],
  );
  assert.match(await streamed, /^retry: /);
  console.log(`all ${answered.size} accepted requests were answered, ${answered.size - before} after the signal`);
}

edit('v1');
const dev = await untilUp(launch(server.dev));
edit('v2');
let tries = 0;
await eventually(async () => (await order(`edit-${++tries}`)) === 'v2', { everyMs: 500 });
await build(server.builds[0]);
assert.equal(await order('beside-dev'), 'v2');
killGroup(dev);
await ended(dev);

const first = await deploy('release-1', server.serveForSteps);
edit('v3');
await build(server.builds[1]);
assert.equal(await order('beside-server'), 'v2');

// The caller leaves, so that no open request holds the server.
const caller = new AbortController();
const slow = assert.rejects(order('slow', caller.signal), { name: 'AbortError' });
await eventually(() => linesOf(STEPS).includes('slow'));
caller.abort();
await slow;
const stopFirst = (): void => {
  first.kill('SIGTERM');
  writeFileSync(STEPS, 'SIGTERM\n', { flag: 'a' });
};
if (server.serveForSteps === undefined) await stopUnderLoad(first, stopFirst);
else stopFirst();
await ended(first);

const second = await deploy('release-2');
assert.deepEqual([await order('slow'), await order('beside-dev'), await order('last')], ['v2', 'v2', 'v3']);
await stopUnderLoad(second, () => second.kill('SIGTERM'));
if (server.serveCluster !== undefined) {
  const third = await deploy('release-3', server.serveCluster);
  await stopUnderLoad(third, () => third.kill('SIGTERM'));
  const fourth = await deploy('release-4', server.serveCluster);
  // Ctrl-C signals the whole group.
  await stopUnderLoad(fourth, () => process.kill(-Number(fourth.pid), 'SIGINT'));
}
const loaded = linesOf(STEPS).filter((id) => id.startsWith('load-'));
assert.equal(new Set(loaded).size, loaded.length);
const steps = linesOf(STEPS).filter((id) => !/^(edit|load)-/.test(id));
assert.deepEqual(steps, ['first', 'beside-dev', 'beside-server', 'slow', 'SIGTERM', 'last']);
assert.doesNotMatch(output, /ExperimentalWarning: SQLite|Module not found|Critical dependency/);
process.exit();
