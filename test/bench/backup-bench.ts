/** What `ensemble.backup` costs with its defaults: request throughput, and what it sends. SeaweedFS runs on the same machine. */

import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { defineHandler } from '../../core/hooks/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { BUCKET, CREDENTIALS, startSeaweed } from '../interop/seaweedfs.ts';
import { eventually } from '../support/eventually.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showNumber, showSpread, spreadOf } from './spread.ts';

const CALLERS = 64;
const LONE_PAUSE_MS = 450;
const KEYS = 10_000;
const STEADY_PER_SECOND = 100;
const SECONDS_PER_DAY = 86_400;

const counter = defineHandler({
  name: 'counter',
  state: true,
  create: () => ({ handle: (_, { state }) => ({ state: Number(state ?? 0) + 1, reply: true }) }),
});

export async function backupBench(options: BenchOptions): Promise<void> {
  const parts = ['## The continuous backup', showConditions(conditions(options.directory))];
  const seaweed = await startSeaweed();
  try {
    if ('throughput'.includes(options.only)) parts.push(await throughput(options, seaweed.endpoint));
    if ('acknowledge'.includes(options.only)) parts.push(await latency(options, seaweed.endpoint));
    if ('traffic'.includes(options.only)) parts.push(await traffic(options, seaweed.endpoint));
  } finally {
    await seaweed.stop();
  }
  process.stdout.write(`${parts.join('\n\n')}\n`);
  if (options.record) recordSection('backup', parts.join('\n\n'));
}

async function throughput(options: BenchOptions, endpoint: string): Promise<string> {
  const sides = [null, endpoint].map((at) => ({ at, rates: [] as number[], costs: [] as number[], sent: ['', ''] }));
  for (let run = 0; run < options.repeats; run += 1) {
    for (const side of sides) {
      await withRuntime(options, side.at, async (runtime) => {
        await saturate(runtime, options.warmup);
        const [cpu, sentSince] = [process.cpuUsage(), await meter(runtime)];
        const count = await saturate(runtime, options.seconds);
        const { user, system } = process.cpuUsage(cpu);
        side.rates.push(count / options.seconds);
        side.costs.push((user + system) / count);
        side.sent = await sentSince();
      });
    }
  }
  return markdownTable([
    [
      `${CALLERS} callers, ${KEYS} keys with state`,
      'requests/s',
      'processor µs each',
      'KiB/s sent',
      'bucket requests/day',
    ],
    ...sides.map(({ at, rates, costs, sent }) => [
      at === null ? 'no backup' : 'everyMs: 1000',
      ...[rates, costs].map((samples) => showSpread(spreadOf(samples))),
      ...sent,
    ]),
  ]);
}

async function latency(options: BenchOptions, endpoint: string): Promise<string> {
  const rows = [['a publish, median ms', 'one caller', 'one of 50 callers']];
  for (const acknowledge of [false, true]) {
    await withRuntime({ ...options, acknowledge }, endpoint, async (runtime) => {
      await publishMs(runtime, { callers: 50, seconds: options.warmup });
      const cells = [acknowledge ? 'with `acknowledge`' : 'by default'];
      for (const callers of [1, 50]) cells.push(showNumber(await publishMs(runtime, { ...options, callers })));
      rows.push(cells);
    });
  }
  return markdownTable(rows);
}

/** A lone caller pauses, or it would measure the backup's limit of five moments per second. */
async function publishMs(
  runtime: Runtime,
  { callers, seconds }: { callers: number; seconds: number },
): Promise<number> {
  const endMs = performance.now() + 1000 * seconds;
  const times: number[] = [];
  const caller = async (): Promise<void> => {
    while (performance.now() < endMs) {
      if (callers === 1) await delay(LONE_PAUSE_MS);
      const startMs = performance.now();
      await runtime.publish('counts', { type: 'count', partitionkey: String(times.length % KEYS) });
      times.push(performance.now() - startMs);
    }
  };
  await Promise.all(Array.from({ length: callers }, caller));
  return spreadOf(times)?.median ?? Number.NaN;
}

async function traffic(options: BenchOptions, endpoint: string): Promise<string> {
  const seconds = options.isQuick ? 10 : 60;
  const rows = [['data', 'load', 'KiB/s sent', 'bucket requests/day', 'processor ms/s']];
  await withRuntime(options, endpoint, async (runtime) => {
    const data = randomBytes(48 << 10).toString('base64');
    const mebibyte = Array.from({ length: 16 }, (_, key) => ({ type: 'filler', partitionkey: String(key), data }));
    let filled = 0;
    for (const size of options.isQuick ? [10] : [100, 1024]) {
      for (; filled < size; filled += 1) await runtime.publish('archive', mebibyte);
      for (const perSecond of [STEADY_PER_SECOND, 0]) {
        await untilSafe(runtime);
        const [cpu, sentSince] = [process.cpuUsage(), await meter(runtime)];
        await steady(runtime, { perSecond, seconds });
        const { user, system } = process.cpuUsage(cpu);
        const load = perSecond === 0 ? 'idle' : `${perSecond} requests and events/s`;
        rows.push([`${size} MiB`, load, ...(await sentSince()), ((user + system) / 1000 / seconds).toFixed(0)]);
      }
    }
  });
  return markdownTable(rows);
}

async function withRuntime(
  { directory, acknowledge = false }: BenchOptions & { readonly acknowledge?: boolean },
  endpoint: string | null,
  use: (runtime: Runtime) => Promise<void>,
): Promise<void> {
  const dataDir = mkdtempSync(join(directory, 'threadkeeper-backup-'));
  const backup = endpoint === null ? null : { to: `s3://${BUCKET}/${basename(dataDir)}`, endpoint, acknowledge };
  const runtime = await start({
    config: {
      ensemble: { clientPort: 0, dataDir, backup },
      propagator: 'log',
      topics: { archive: {} },
      pipelines: [{ name: 'counter', topic: 'counts', handler: counter }],
    },
    env: CREDENTIALS,
  });
  try {
    if (backup !== null) await untilSafe(runtime);
    await use(runtime);
  } finally {
    await runtime.close();
    rmSync(dataDir, { recursive: true });
  }
}

async function untilSafe(runtime: Runtime): Promise<void> {
  const nowMs = Date.now();
  await eventually(async () => ((await runtime.status()).backup?.safeAtMs ?? 0) > nowMs, {
    everyMs: 200,
    withinMs: 600_000,
  });
}

/** @returns a function that gives KiB per second and requests per day since this call */
async function meter(runtime: Runtime): Promise<() => Promise<string[]>> {
  const read = async () => ({ requests: 0, sentBytes: 0, ...(await runtime.status()).backup, ms: performance.now() });
  const before = await read();
  return async () => {
    const { requests, sentBytes, ms } = await read();
    const seconds = (ms - before.ms) / 1000;
    const perDay = ((requests - before.requests) / seconds) * SECONDS_PER_DAY;
    return [((sentBytes - before.sentBytes) / 1024 / seconds).toFixed(2), perDay.toFixed(0)];
  };
}

function ask(runtime: Runtime, number: number): Promise<unknown> {
  return runtime.request('counts', { type: 'count', partitionkey: String(number % KEYS) });
}

/** @returns the number of requests */
async function saturate(runtime: Runtime, seconds: number): Promise<number> {
  const endMs = performance.now() + seconds * 1000;
  let count = 0;
  const call = async (): Promise<void> => {
    while (performance.now() < endMs) await ask(runtime, count++);
  };
  await Promise.all(Array.from({ length: CALLERS }, call));
  return count;
}

/** The large topic grows too. */
async function steady(runtime: Runtime, { perSecond, seconds }: { perSecond: number; seconds: number }): Promise<void> {
  const startMs = performance.now();
  const calls: Promise<unknown>[] = [];
  for (let number = 0; number < perSecond * seconds; number += 1) {
    await delay(Math.max(0, startMs + (number * 1000) / perSecond - performance.now()));
    calls.push(ask(runtime, number), runtime.publish('archive', { type: 'note', partitionkey: String(number) }));
  }
  await Promise.all([...calls, delay(Math.max(0, startMs + seconds * 1000 - performance.now()))]);
}
