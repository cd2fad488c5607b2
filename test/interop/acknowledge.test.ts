// timeout: 1500s
/**
 * `backup.acknowledge` against SeaweedFS: a worker is killed under load, and each successor starts on an empty disk. The long form prints
 * the figures of the manual:
 *
 *     KILLS=20 node dist/test/interop/acknowledge.test.js
 */

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Prng } from '../simulation/prng.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { BUCKET, CREDENTIALS, type Seaweed, startSeaweed } from './seaweedfs.ts';

const t = suite('interop/acknowledge', { timeoutMs: 700_000 });
const KILLS = Number(process.env.KILLS ?? 2);
const LEASE_MS = Number(process.env.LEASE_MS ?? 3000);
const WORKER = fileURLToPath(new URL('../kills/starting-worker.js', import.meta.url));
const directory = makeTemporaryDirectory('acknowledge');
let seaweed: Seaweed;
let worker: ThreadkeeperProcess | undefined;

t.before(async () => {
  seaweed = await startSeaweed();
});
t.after.each(() => worker?.kill9());
t.after(async () => {
  await seaweed?.stop();
  directory.remove();
});

function startOnEmptyDisk(name: string, acknowledge: boolean): ThreadkeeperProcess {
  const dataDir = join(directory.path, 'data');
  rmSync(dataDir, { recursive: true, force: true });
  const backup = { to: `s3://${BUCKET}/${acknowledge}`, endpoint: seaweed.endpoint, leaseMs: LEASE_MS, acknowledge };
  const args = [name, JSON.stringify({ dataDir, backup })];
  worker = new ThreadkeeperProcess(args, { cwd: directory.path, main: WORKER, env: CREDENTIALS });
  return worker;
}

function linesOf({ stdout }: ThreadkeeperProcess, kind: string) {
  const found = stdout.matchAll(new RegExp(`^${kind} (\\S+) ?(.*)\\n`, 'gm'));
  return Array.from(found, ([, key = '', ms]) => ({ key, ms: Number(ms) }));
}

function spreadOf(times: readonly number[]): string {
  const sorted = times.toSorted((a, b) => a - b);
  const at = (share: number): number => Math.round(sorted[Math.floor(share * (sorted.length - 1))] ?? Number.NaN);
  return `median ${at(0.5)} ms, p99 ${at(0.99)} ms, max ${at(1)} ms`;
}

/** @returns the acknowledged starts whose jobs have not run in the end */
async function loseMachines(acknowledge: boolean): Promise<readonly string[]> {
  const random = new Prng(Number(process.env.SEED ?? 1));
  const started: ReturnType<typeof linesOf> = [];
  const resumedMs: number[] = [];
  for (let kills = 0; kills < KILLS; kills++) {
    const killedMs = performance.now();
    const one = startOnEmptyDisk(`machine${kills}`, acknowledge);
    await eventually(() => one.stdout.includes('started') || one.stderr.includes('Error'), { withinMs: 120_000 });
    if (kills > 0) resumedMs.push(performance.now() - killedMs);
    await pause(1000 + random.unit() * 2000);
    await one.kill9();
    assert.not.match(one.stderr, 'Error', one.stderr);
    started.push(...linesOf(one, 'started'));
  }
  writeFileSync(join(directory.path, 'keys'), started.map(({ key }) => key).join('\n'));
  const audit = startOnEmptyDisk('audit', acknowledge);
  assert.is(await audit.ended, 0, audit.stderr);
  const done = new Set(linesOf(audit, 'done').map(({ key }) => key));
  const lost = started.map(({ key }) => key).filter((key) => !done.has(key));
  process.stdout.write(`
acknowledge: ${acknowledge}, leaseMs: ${LEASE_MS}, kills: ${KILLS}
  lost: ${lost.length} of ${started.length} acknowledged starts
  latency of 50 callers: ${spreadOf(linesOf(audit, 'together').map(({ ms }) => ms))}
  latency of one caller: ${spreadOf(linesOf(audit, 'alone').map(({ ms }) => ms))}
  from a kill to the next acknowledged start: ${spreadOf(resumedMs)}
`);
  assert.ok(started.length >= KILLS);
  return lost;
}

t(`with acknowledge, ${KILLS} lost machines lose no acknowledged start`, async () => {
  assert.equal(await loseMachines(true), []);
});

t('without it, the same test loses some', async () => {
  assert.not.equal(await loseMachines(false), []);
});

t.run();
