/** Prints how jobs end in a test topology, if they await what Node.js does not list. No test runner's timer may be in this process. */

import { once } from 'node:events';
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

const job = defineJob({
  name: 'render',
  timeoutMs: 60_000,
  retry: { attempts: 1 },
  async run({ data }) {
    if (data === 'thread') thread.postMessage(1);
    await new Promise<void>((resolve) => waiting.set(data, resolve));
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

await play('thread', 'thread', 0);
await play('timer', 'timer', 3_600_000);
await play('hung', 'nothing', 3_600_000);
await play('after a hang', 'thread', 3_600_000);
await topology.close();
console.log(JSON.stringify(phases));
