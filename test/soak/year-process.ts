/**
 * A year of a small app with the settings of `init`, in the current directory. Each day has its jobs, runs that wait a day for an
 * approval, and streamed answers, for tenants that come and go. After the middle month, a burst fills the volume.
 *
 * Only the wall clock is fast. Cleaning looks once per real second, so a day takes at least that.
 */

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { defineJob, defineWorkflow } from 'threadkeeper/workflow';
import { hasCode } from '../../core/kit/errors.ts';
import { runInit } from '../../runtime/cli/init.ts';
import { bytesIn } from '../support/folder-bytes.ts';
import { skip } from '../support/movable-clock.ts';

const [PER_DAY = 0, MONTHS = 0, DAYS = 0] = process.argv.slice(2).map(Number);
const DAY_MS = 86_400_000;
const REAL_DAY_MS = 1100;
const GROWTH_MAX = 1.3;
const BURST_BYTES = 100_000;
const PATIENT = { timeoutMs: 120_000 };

const text = (length: number): string => randomBytes(length / 2).toString('hex');
const mib = (bytes: number): string => (bytes / 2 ** 20).toFixed(1).padStart(8);
/** The keys of acknowledged starts whose last step has not run. */
const open = new Set<unknown>();
let [day, accepted, refused, tallied] = [0, 0, 0, 0];

const job = defineJob({
  name: 'job',
  run({ partitionkey, data }) {
    open.delete(partitionkey);
    return text(data === 'large' ? BURST_BYTES : 200);
  },
});

const order = defineWorkflow({
  name: 'order',
  startOn: 'start',
  async run({ partitionkey }, { step, waitFor }) {
    await step('reserve', () => text(500));
    await step('charge', () => text(500));
    await waitFor('approved');
    await step('ship', () => void open.delete(partitionkey));
  },
});

const chat = defineWorkflow({
  name: 'chat',
  startOn: 'start',
  run: ({ partitionkey }, { step }) =>
    step('answer', async ({ write }) => {
      for (let count = 0; count < 20; count += 1) void write(text(100));
      open.delete(partitionkey);
    }),
});

/** State that has to survive every compaction. */
const tally = defineHandler({
  name: 'tally',
  state: true,
  create: () => ({ handle: (_, { state = 0 }) => ({ state: Number(state) + 1 }) }),
});

runInit('.');
const pipelines = ['job', 'order'].map((name) => ({ name, handler: { limits: { perTenant: { concurrent: 5 } } } }));
const settings = JSON.parse(readFileSync('.threadkeeperrc.json', 'utf8'));
writeFileSync('.threadkeeperrc.json', JSON.stringify({ ...settings, pipelines }));
const app = defineApp({ handlers: [job, order, chat, tally] });

/** @returns the keys that were acknowledged */
async function send(topic: string, type: string, keys: readonly string[], data = text(200)): Promise<string[]> {
  const taken: string[] = [];
  for (let at = 0; at < keys.length; at += 50) {
    const some = keys.slice(at, at + 50);
    if (type === 'start') for (const key of some) open.add(key);
    try {
      await app.publish(
        topic,
        some.map((partitionkey) => ({ type, partitionkey, data })),
      );
      taken.push(...some);
    } catch (error) {
      if (!hasCode(error, 'DISK_FULL')) throw error;
      if (type === 'start') for (const key of some) open.delete(key);
      refused += some.length;
    }
  }
  accepted += taken.length;
  return taken;
}

const isFull = async (): Promise<boolean> => (await app.status()).disk?.state === 'full';
const keysOf = (kind: string, count: number): string[] =>
  Array.from({ length: count }, (_, n) => `tenant-${day + (n % 20)}/${kind}-${day}-${n}`);
let unapproved: string[] = [];

async function untilOpen(count: number): Promise<void> {
  const untilMs = performance.now() + PATIENT.timeoutMs + 100 * PER_DAY;
  while (open.size > count && !(await isFull())) {
    assert.ok(
      performance.now() < untilMs,
      `day ${day}: ${open.size - count} runs do not end: ${[...open].slice(0, 5)}`,
    );
    await pause(100);
  }
}

async function liveDay(count: number): Promise<void> {
  day += 1;
  skip(DAY_MS);
  const evening = pause(REAL_DAY_MS);
  const approved = new Set(await send('order', 'approved', unapproved));
  const placed = await send('order', 'start', keysOf('order', count));
  unapproved = [...unapproved.filter((key) => !approved.has(key)), ...placed];
  await send('job', 'start', keysOf('job', count));
  const chats = keysOf('chat', Math.ceil(count / 10));
  const readers = chats.map((key) => app.stream('chat', key).subscribe());
  await send('chat', 'start', chats);
  tallied += (await send('tally', 'day', ['days'])).length;
  // An idle pipeline takes up to a real minute to notice that the clock was set.
  for (const { name } of [job, order, chat]) await app.resume(name);
  await Promise.all([untilOpen(unapproved.length), evening]);
  for (const reader of readers) reader.unsubscribe();
}

/** Small events with large results, so that accepted work is still waiting when the disk is full. */
async function burst(): Promise<void> {
  for (let round = 0; refused === 0; round += 1) {
    await send('job', 'start', keysOf(`burst-${round}`, 100), 'large');
    await untilOpen(unapproved.length + 100);
  }
  await pause(REAL_DAY_MS);
  console.log(`day ${day}: a burst has filled the volume, and ${open.size - unapproved.length} accepted jobs wait`);
}

/** The disk's figure is the period's highest. */
async function liveUntil(lastDay: number, period: string) {
  let disk = 0;
  const refusedBefore = refused;
  while (day < lastDay) {
    await liveDay(PER_DAY);
    disk = Math.max(disk, bytesIn('data'));
  }
  globalThis.gc?.();
  const { heapUsed: heap, rss } = process.memoryUsage();
  const sizes = `disk ${mib(disk)} (stores ${mib(bytesIn('data/stores')).trim()}), heap ${mib(heap)}, resident ${mib(rss)} (peak ${mib(1024 * process.resourceUsage().maxRSS).trim()}) MiB`;
  console.log(`${period}: ${sizes}, ${refused - refusedBefore} events refused`);
  return { disk, heap, refused: refused - refusedBefore };
}

await app.start();
while (day < DAYS) await liveUntil(day + 1, `day ${day + 1}`);
if (DAYS > 0) {
  await app.stop();
  process.exit();
}
const months = [];
for (let month = 1; month <= MONTHS; month += 1) {
  months.push(await liveUntil(Math.round((month * 365) / 12), `month ${String(month).padStart(2)}`));
  if (MONTHS >= 6 && month === Math.floor(MONTHS / 2)) await burst();
}
// On a busy machine, expiry and compaction take more than the real seconds of a few days.
const [busyDays, restBytes] = [day, (months.at(-1)?.disk ?? 0) / 4];
while (day < busyDays + 20 || bytesIn('data') > restBytes) {
  assert.ok(day < busyDays + 300, `a quiet app keeps ${mib(bytesIn('data'))} MiB`);
  await liveDay(0);
}
console.log(
  `after ${day - busyDays} quiet days: disk ${mib(bytesIn('data'))} MiB; ${accepted} events were acknowledged`,
);
assert.deepEqual([...open], [], 'acknowledged runs have not ended');
assert.equal(await app.stateOf('tally', 'days'), tallied);
assert.deepEqual(await app.deadLetters(), []);
await app.stop();
const [second, last] = [months[1], months.at(-1)];
if (second !== undefined && last !== undefined) {
  const [disk, heap] = [last.disk / second.disk, last.heap / second.heap];
  console.log(`the last month against the second: disk ${disk.toFixed(2)}×, heap ${heap.toFixed(2)}×`);
  assert.ok(last.refused === 0 && Math.max(disk, heap) <= GROWTH_MAX, 'the app has not come back to its size');
}
