/** `npm run bench -- hashing`: a job that only computes, on the main thread and on one and two worker threads of a web server. */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import type { BenchOptions } from './options.ts';
import { showSpread, spreadOf } from './spread.ts';

const THREADS = [0, 1, 2];
const REQUEST_EVERY_MS = 20;

interface Sample {
  readonly jobsPerSecond: number;
  readonly latencyMsP99: number;
}

export async function hashingBench(options: BenchOptions): Promise<void> {
  const rows = THREADS.map((threads) => ({ threads, samples: [] as Sample[] }));
  // The rows take turns, because the machine's speed drifts.
  for (let run = 0; run < options.repeats; run += 1)
    for (const { threads, samples } of rows) samples.push(await measure(threads, options));
  const ofOne = rows.find(({ threads }) => threads === 1)?.samples ?? [];
  console.log("| threads | jobs per second | % of one thread's | 99th percentile of requests, ms |\n|--:|--:|--:|--:|");
  for (const { threads, samples } of rows) {
    const show = (read: (sample: Sample, run: number) => number): string => showSpread(spreadOf(samples.map(read)));
    const share = show(({ jobsPerSecond }, run) => (100 * jobsPerSecond) / (ofOne[run]?.jobsPerSecond ?? Number.NaN));
    console.log(`| ${threads} | ${show((one) => one.jobsPerSecond)} | ${share} | ${show((one) => one.latencyMsP99)} |`);
  }
}

async function measure(threads: number, { directory, seconds, warmup }: BenchOptions): Promise<Sample> {
  mkdirSync(directory, { recursive: true });
  const dataDir = mkdtempSync(join(directory, 'hashing-'));
  const server = fork(new URL('./hashing/server.js', import.meta.url), [String(threads), dataDir]);
  const exit = once(server, 'exit');
  try {
    const [address] = await Promise.race([once(server, 'message'), exit]);
    if (typeof address?.port !== 'number') throw new Error(`the server has exited with ${address}`);
    await requestFor(address.port, warmup);
    const responses = await requestFor(address.port, seconds);
    const [first, last] = [responses[0], responses.at(-1)];
    if (first === undefined || last === undefined) throw new Error('--seconds is too short');
    const latencies = responses.map(({ latencyMs }) => latencyMs).sort((a, b) => a - b);
    return {
      jobsPerSecond: (1000 * (last.done - first.done)) / (last.atMs - first.atMs),
      latencyMsP99: latencies[Math.floor(0.99 * (latencies.length - 1))] ?? Number.NaN,
    };
  } finally {
    server.kill('SIGKILL');
    await exit;
    rmSync(dataDir, { recursive: true });
  }
}

/** Sends at a steady pace, also while responses are missing. Otherwise a long block would count as one slow request. */
async function requestFor(port: number, seconds: number) {
  const ask = async () => {
    const startMs = performance.now();
    const [response] = await once(get({ host: '127.0.0.1', port }), 'response');
    const [done, atMs] = [Number(await text(response)), performance.now()];
    return { done, atMs, latencyMs: atMs - startMs };
  };
  const asked = [];
  for (const endMs = performance.now() + 1000 * seconds; performance.now() < endMs; await pause(REQUEST_EVERY_MS))
    asked.push(ask());
  return await Promise.all(asked);
}
