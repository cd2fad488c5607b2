/** The web process and the worker, over HTTP. Each test continues where the last has ended. */

import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';

const folder = mkdtempSync(join(tmpdir(), 'library-'));
const env = { ...process.env, PORT: '0', ADMIN_TOKEN: 'test', CLEANUP: '*/2 * * * * *' };
const headers = { authorization: `Basic ${btoa('admin:test')}` };
const NONE = { waiting: 0, delayed: 0, running: 0, suspended: 0, held: 0, done: 0, failed: 0, cancelled: 0 };
const children = new Map<string, ChildProcess>();
let [url, output] = ['', ''];

function start(name: string): void {
  const child = spawn(process.execPath, [resolve(`${name}.ts`)], {
    env,
    cwd: folder,
  });
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  children.set(name, child);
}

async function end(name: string, signal: NodeJS.Signals): Promise<void> {
  const child = children.get(name);
  if (child?.kill(signal)) await once(child, 'exit');
}

async function until(holds: () => unknown): Promise<void> {
  for (let looks = 0; !(await holds()); looks += 1) await pause(100, assert.ok(looks < 900, `${holds}\n${output}`));
}

async function send(method: string, path: string, file?: unknown): Promise<unknown> {
  const body = file === undefined ? null : JSON.stringify({ file });
  return await (await fetch(url + path, { method, headers, body })).json();
}

const counts = (wanted: object) =>
  until(async () => isDeepStrictEqual(await send('GET', '/admin/counts'), { ...NONE, ...wanted }));

before(async () => {
  for (const photo of ['cat.jpg', 'dog.jpg']) writeFileSync(join(folder, photo), '');
  start('web');
  await until(() => (url = /library is at (\S+)/.exec(output)?.[1] ?? ''));
});
after(async () => {
  for (const name of children.keys()) await end(name, 'SIGKILL');
  rmSync(folder, { recursive: true });
});

test('an upload is stored before any worker has run, and its progress ends with its status', async () => {
  assert.deepEqual(await send('PUT', '/photos/ada/1', 'cat.jpg'), { key: 'ada/1' });
  start('worker');
  await until(() => output.includes('the worker is running'));
  assert.match(String(await send('GET', '/photos/ada/1')), /^cat.jpg.160.webp/);
  assert.match(await (await fetch(`${url}/photos/ada/1/progress`)).text(), /:33.*:67.*:100.*"ended","data":"done"/s);
});

test('an edit runs again, and its caller outlasts a stop and a kill of the worker', async () => {
  await send('PUT', '/admin/pause');
  await send('PUT', '/photos/ada/1', 'dog.jpg');
  const result = send('GET', '/photos/ada/1');
  const signals: NodeJS.Signals[] = ['SIGTERM', 'SIGKILL'];
  for (const signal of signals) {
    await counts({ waiting: 1 });
    await end('worker', signal);
    output = '';
    start('worker');
    await until(() => output.includes('the worker is running'));
  }
  await send('PUT', '/admin/resume');
  assert.match(String(await result), /^dog.jpg.160.webp/);
});

test('an admin counts, pauses and empties the queue', async () => {
  await send('PUT', '/admin/pause');
  for (const path of ['photos/bob/1', 'photos/bob/2', 'photos/bob/3', 'imports/bob/4'])
    await send('PUT', `/${path}`, 'cat.jpg');
  await send('DELETE', '/photos/bob/1');
  await counts({ waiting: 2, delayed: 1, done: 1, cancelled: 1 });
  assert.deepEqual(await send('GET', '/admin/jobs/delayed'), [{ key: 'bob/4' }]);
  assert.equal(await send('PUT', '/admin/empty'), 3);
  await send('PUT', '/admin/resume');
  await counts({ done: 1, cancelled: 4 });
});

test('a failed job is reported, listed and retried', async () => {
  const file = join(folder, 'late.jpg');
  await send('PUT', '/photos/eve/1', file);
  assert.match(String(await send('GET', '/photos/eve/1')), /is failed: ENOENT/);
  await until(() => output.includes(`no thumbnails for ${file}`));
  assert.match(JSON.stringify(await send('GET', '/admin/jobs/failed')), /eve\/1.*ENOENT/);
  writeFileSync(file, '');
  assert.equal(await send('PUT', '/admin/retry'), 1);
  assert.match(String(await send('GET', '/photos/eve/1')), /late.jpg.160.webp/);
});

test('the schedule runs, the page needs a login, and wrong calls start nothing', async () => {
  await until(() => output.includes('the trash is empty'));
  assert.equal((await fetch(`${url}/admin/page`)).status, 401);
  assert.equal((await fetch(`${url}/admin/page`, { headers })).status, 200);
  assert.match(String(await send('PUT', '/photos/ada/2', 7)), /data.file/);
  assert.match(String(await send('GET', '/photos/ada/2')), /has no run/);
});
