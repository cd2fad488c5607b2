// timeout: 900s
/**
 * examples/pools on Apache Kafka and ZooKeeper. A machine is a folder with its own sockets. Each attempt of the heavy job downloads its
 * video from this test, which so sees where it runs, and can keep it running through a deploy or a kill.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join, resolve } from 'node:path';
import type { Finding } from '../../core/kit/findings/finding.ts';
import { type ApacheKafka, startApacheKafka } from '../support/apache-kafka.ts';
import { type ApacheEnsemble, startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('interop/pools example', { timeoutMs: 400_000 });

const EXAMPLE = resolve(import.meta.dirname, '../../../examples/pools');
const PATIENCE = { withinMs: 180_000, everyMs: 500 };
const machines = makeTemporaryDirectory('pools');
const running = new Map<string, ChildProcess>();
const videos: string[] = [];
/** The process of each attempt of the heavy job. */
const encoders: string[] = [];
/** The downloads that get no response yet. Null while they all get one. */
let held: ServerResponse[] | null = null;
let output = '';
let webUrl = '';
let kafka: ApacheKafka;
let zookeeper: ApacheEnsemble;

const uploads = createServer((request, response) => {
  encoders.push(String(request.headers['user-agent']));
  if (held === null) response.end('frames');
  else held.push(response);
});

/** @param name  begins with its pool, as in `heavy-1` */
async function launch(name: string): Promise<void> {
  const [pool = ''] = name.split('-');
  const cwd = join(machines.path, name);
  mkdirSync(cwd);
  const addresses = {
    KAFKA: kafka.address,
    ZOOKEEPER: zookeeper.connectString,
    UPLOADS_URL: `http://127.0.0.1:${(uploads.address() as AddressInfo).port}`,
  };
  const env = { ...process.env, ...addresses, TMPDIR: cwd, NAME: name, PORT: '0' };
  const child = spawn(process.execPath, [join(EXAMPLE, pool === 'web' ? 'web.mjs' : 'worker.mjs'), pool], { cwd, env });
  running.set(name, child);
  child.once('close', () => running.delete(name));
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (text) => {
      output += `${name}: ${text}`;
      if (process.env.VERBOSE) process.stderr.write(`${name}: ${text}`);
    });
  const ready = new RegExp(`${name} is running(?: at (\\S+))?\n`);
  await eventually(() => ready.test(output) || !running.has(name), PATIENCE);
  assert.ok(running.has(name), output);
  webUrl = ready.exec(output)?.[1] ?? webUrl;
}

async function end(name: string, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
  const child = running.get(name);
  assert.ok(child, `${name} has ended by itself\n${output}`);
  child.kill(signal);
  await once(child, 'close');
}

async function ask(path: string, method = 'GET') {
  const response = await fetch(webUrl + path, { method, headers: { connection: 'close' } });
  const text = await response.text();
  assert.ok(response.ok, `${path}: ${text}\n${output}`);
  return JSON.parse(text);
}

async function upload(group: string): Promise<readonly string[]> {
  const added = [1, 2, 3].map((number) => `${group}-${number}`);
  videos.push(...added);
  await Promise.all(added.map((video) => ask(`/videos/${video}`, 'PUT')));
  return added;
}

/** Resolves once a heavy job is running. None ends until `finishDownloads`. */
async function uploadAndHold(group: string): Promise<readonly string[]> {
  held = [];
  const added = await upload(group);
  await eventually(() => held?.length !== 0, PATIENCE);
  return added;
}

function finishDownloads(): void {
  for (const response of held ?? []) response.end('frames');
  held = null;
}

async function assertReleased(some: readonly string[], by: { readonly light: RegExp; readonly heavy: RegExp }) {
  for (const video of some) {
    const { files, announcedOn } = await ask(`/results/${video}`);
    assert.match(announcedOn, by.light);
    for (const [at, height] of [480, 1080].entries()) {
      assert.match(files[at].file, `${video}-${height}p-`);
      assert.match(files[at].encodedOn, by.heavy);
    }
  }
}

async function lacksEncoder(): Promise<boolean> {
  const findings: readonly Finding[] = await ask('/findings');
  return findings.some(({ code, pipeline }) => code === 'no-handler' && pipeline === 'encode');
}

t.before(async () => {
  await once(uploads.listen(0, '127.0.0.1'), 'listening');
  zookeeper = await startApacheZooKeeper({ serverCount: 1 });
  kafka = await startApacheKafka();
});

t.after(async () => {
  await Promise.all([...running.keys()].map((name) => end(name, 'SIGKILL')));
  uploads.close().closeAllConnections();
  await Promise.all([kafka?.stop(), zookeeper?.stop()]);
  machines.remove();
});

t('the web process gets the results of light runs with heavy children', async () => {
  await Promise.all(['web-1', 'light-1', 'heavy-1'].map(launch));
  await assertReleased(await upload('first'), { light: /light-1/, heavy: /heavy-1/ });
});

t('runs that wait for their children outlast a rolling deploy of the light pool and the web process', async () => {
  const open = await uploadAndHold('light-deploy');
  await Promise.all(['light-2', 'web-2'].map(launch));
  const [during] = await Promise.all([upload('light-handover'), end('light-1'), end('web-1')]);
  finishDownloads();
  await assertReleased([...open, ...during], { light: /light-2/, heavy: /heavy-1/ });
});

t('running and waiting children outlast a rolling deploy of the heavy pool', async () => {
  const open = await uploadAndHold('heavy-deploy');
  await launch('heavy-2');
  const [during] = await Promise.all([upload('heavy-handover').finally(finishDownloads), end('heavy-1')]);
  await assertReleased([...open, ...during], { light: /light-2/, heavy: /heavy-[12]/ });
});

t('after a kill of the last heavy worker, work waits and is reported, until a new one finishes it', async () => {
  const open = await uploadAndHold('killed');
  await end('heavy-2', 'SIGKILL');
  finishDownloads();
  const later = await upload('no-worker');
  await eventually(lacksEncoder, PATIENCE);
  await launch('light-3');
  await end('light-2');
  await launch('heavy-3');
  await assertReleased([...open, ...later], { light: /light-3/, heavy: /heavy-3/ });
  await eventually(async () => !(await lacksEncoder()), PATIENCE);
});

t('each video has its two jobs, and no attempt of those has run outside the heavy pool', async () => {
  await assertReleased(videos, { light: /^light/, heavy: /^heavy/ });
  const counts = Object.entries(await ask('/encodings')).filter(([, count]) => count !== 0);
  assert.equal(counts, [['done', 2 * videos.length]]);
  assert.equal([...new Set(encoders)].sort(), ['heavy-1', 'heavy-2', 'heavy-3']);
});

t('no deploy has made a process fail to follow the configuration', () => {
  assert.equal(output.match(/.*cannot run configuration.*/g), null);
});

t.run();
