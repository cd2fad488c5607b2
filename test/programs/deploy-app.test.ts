/**
 * examples/deploy/app without Docker and without the platforms: the image's command and variables run in a folder, and the test sends the
 * signals that each platform documents. `OVERLAP_MS=60000` waits as long as Render does.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { defaultLoaders } from 'cosmiconfig';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('programs/deploy an app');
const ROOT = resolve(import.meta.dirname, '../../..');
const OVERLAP_MS = Number(process.env.OVERLAP_MS ?? 500);
const place = makeTemporaryDirectory('deploy-app');
const project = join(place.path, 'app');
const children: ChildProcess[] = [];

const read = (name: string): string => readFileSync(join(ROOT, 'examples/deploy/app', name), 'utf8');
const dockerfile = read('Dockerfile').replace(/\\\n\s*/g, '');
const instruction = (name: string): string => new RegExp(`^${name} (.*)$`, 'm').exec(dockerfile)?.[1] ?? '';
const variables = Object.fromEntries(
  Array.from(instruction('ENV').matchAll(/(\w+)=(?:"(.*?)"|(\S+))/g), ([, name, quoted, bare]) => [
    name,
    quoted ?? bare,
  ]),
);

/** As this user, who may be unable to become another. */
function commandOfImage(): readonly string[] {
  const [uid, gid] = [process.getuid?.(), process.getgid?.()];
  const own = instruction('CMD')
    .replace('-o node -g node', `-o ${uid} -g ${gid}`)
    .replace('--reuid=node --regid=node --init-groups', `--reuid=${uid} --regid=${gid} --keep-groups`);
  return JSON.parse(own);
}

async function startContainer(volume: string, more: object = {}) {
  const [port] = await findFreePorts(1);
  const env = {
    ...variables,
    PATH: `${dirname(process.execPath)}:${process.env.PATH}`,
    THREADKEEPER_DATA_DIR: variables.THREADKEEPER_DATA_DIR.replace('/data', join(place.path, volume)),
    HOST: '127.0.0.1',
    PORT: String(port),
    ...more,
  };
  const [program = '', ...args] = commandOfImage();
  const child = spawn(program, args, { cwd: project, env, stdio: ['ignore', 'pipe', 'inherit'] });
  children.push(child);
  const ended = once(child, 'exit');
  let output = '';
  child.stdout.on('data', (text) => {
    output += text;
  });
  await eventually(() => output.includes('listening') || child.exitCode !== null);
  const call = async (method: string, path: string): Promise<string> => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { method });
    return `${response.status} ${await response.text()}`;
  };
  assert.is(await call('GET', '/health'), '200 ok');
  const stop = async (signal: NodeJS.Signals) => child.kill(signal) && (await ended)[0];
  return { call, stop };
}

type Container = Awaited<ReturnType<typeof startContainer>>;

/** Starts jobs until the server no longer takes them. @returns their keys */
async function stopUnderLoad({ call, stop }: Container, signal: NodeJS.Signals): Promise<readonly string[]> {
  const keys: string[] = [];
  const send = async (caller: number): Promise<void> => {
    for (let count = 0; ; count++) {
      const key = `${signal}-${caller}-${count}`;
      const response = await call('POST', `/welcome/${key}`).catch(() => null);
      if (response === null) return;
      assert.is(response, `202 ${key}`);
      keys.push(key);
    }
  };
  const stopping = eventually(() => keys.length >= 20).then(() => stop(signal));
  const [exitCode] = await Promise.all([stopping, ...[0, 1, 2].map(send)]);
  assert.is(exitCode, signal === 'SIGKILL' ? null : 0);
  return keys;
}

async function untilDone({ call }: Container, keys: readonly string[]): Promise<void> {
  for (const key of keys) {
    assert.match(await call('GET', `/welcome/${key}`), /^200/, key);
    await eventually(async () => (await call('GET', `/welcome/${key}`)) === '200 done');
  }
}

t.before(() => {
  cpSync(join(ROOT, 'examples/deploy/app'), project, { recursive: true });
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(ROOT, join(project, 'node_modules/threadkeeper'));
});
t.after.each(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
});
t.after(() => place.remove());

t("on a volume, Fly.io's SIGINT, the others' SIGTERM and a kill lose no accepted job", async () => {
  mkdirSync(join(place.path, 'volume/lost+found'), { recursive: true });
  const keys: string[] = [];
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGKILL'] as const)
    keys.push(...(await stopUnderLoad(await startContainer('volume'), signal)));
  await untilDone(await startContainer('volume'), keys);
});

t('without a disk, the new container is healthy beside the old one, and its calls wait for the stop', async () => {
  const backup = { THREADKEEPER_BACKUP: JSON.stringify({ to: join(place.path, 'bucket'), acknowledge: true }) };
  const old = await startContainer('old', backup);
  assert.is(await old.call('POST', '/welcome/first'), '202 first');
  const next = await startContainer('next', backup);
  const waiting = next.call('POST', '/welcome/second');
  await pause(OVERLAP_MS);
  const keys = await stopUnderLoad(old, 'SIGTERM');
  assert.is(await waiting, '202 second');
  await untilDone(next, ['first', 'second', ...keys]);
});

t("the platforms' files fit the image and the server", () => {
  const fly = read('fly.toml');
  const { deploy } = JSON.parse(read('railway.json'));
  const [render] = defaultLoaders['.yaml']('render.yaml', read('render.yaml')).services;
  const volume = dirname(variables.THREADKEEPER_DATA_DIR);
  for (const line of ['kill_timeout = 90', `destination = "${volume}"`, `internal_port = ${variables.PORT}`])
    assert.match(fly, line);
  assert.equal([deploy.drainingSeconds, deploy.healthcheckPath], [90, '/health']);
  assert.equal([render.disk.mountPath, render.healthCheckPath], [volume, '/health']);
  // Render refuses a delay beside a disk, and Railway a VOLUME.
  assert.equal([render.maxShutdownDelaySeconds, instruction('VOLUME')], [undefined, '']);
  const waitMs = Number(/connectTimeoutMs: ([\d_]+)/.exec(read('server.mjs'))?.[1]?.replaceAll('_', ''));
  assert.ok(waitMs >= 60_000 + 90_000, "calls outlast Render's overlap and the longest stop");
});

t.run();
