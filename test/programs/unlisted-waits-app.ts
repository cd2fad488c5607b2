/** Prints how jobs end in a test topology, if they await what Node.js does not list. No test runner's timer may be in this process. */

import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { testTopology } from 'threadkeeper/testing';
import { defineJob, runsOf } from 'threadkeeper/workflow';

const ECHO = `const { parentPort } = require('node:worker_threads');
  parentPort.on('message', () => setTimeout(() => parentPort.postMessage(1), 100)).postMessage(0);`;
const waiting = new Map<unknown, () => void>();
const thread = new Worker(ECHO, { eval: true });
await once(thread, 'message');
thread.on('message', () => waiting.get('thread')?.()).unref();
const timer = setTimeout(() => waiting.get('timer')?.(), 100).unref();

const wait = (name: string) => new Promise<void>((resolve) => waiting.set(name, resolve));
let rest = async (): Promise<void> => {};

const job = defineJob({
  name: 'render',
  timeoutMs: 60_000,
  retry: { attempts: 1 },
  async run({ data }) {
    if (data === 'gate') return await wait('gate').then(() => rest());
    if (data === 'thread') thread.postMessage(1);
    await wait(String(data));
  },
});
const topology = await testTopology({ handlers: [job] });
const jobs = runsOf(topology, job);
const phases: Record<string, unknown> = {};

async function play(key: string, awaited: string, ms: number): Promise<void> {
  await jobs.start(awaited, { key });
  if (awaited === 'timer') timer.refresh();
  await topology.advance(ms);
  phases[key] = (await jobs.get(key))?.phase;
}

async function holdAndRelease(key: string, work: typeof rest): Promise<void> {
  await play(key, 'gate', 0);
  rest = work;
  waiting.get('gate')?.();
  await topology.advance(0);
  phases[key] = `${phases[key]}, then ${(await jobs.get(key))?.phase}`;
}

await play('thread', 'thread', 0);
await play('timer', 'timer', 3_600_000);
await play('hung', 'nothing', 3_600_000);
await play('after a hang', 'thread', 3_600_000);
await holdAndRelease('released to a thread', () => {
  thread.postMessage(1);
  return wait('thread');
});
await holdAndRelease('released to a timer', () => pause(50));
// After that timer, the process no longer seems quiet, so this job counts as hanging.
await holdAndRelease('released after its second', () => pause(50));
await topology.close();
console.log(JSON.stringify(phases));
