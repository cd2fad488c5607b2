/** Our side of the `host` benchmark, and the two counts that need its backlog. */

import { setTimeout as pause } from 'node:timers/promises';
import { observeJson } from '../jobs/observe-json.ts';
import { app, KEEP_MS, mails } from './app.ts';
import { dataOf, type HostQueue, PAGE_JOBS } from './contracts.ts';

const PHASES = ['waiting', 'running', 'delayed', 'done', 'failed'] as const;
const POLL_MS = 25;
/** The first one may get ahead of the clean-up. */
const NEW_JOBS = 3;

export async function openOurs(): Promise<HostQueue> {
  const done = async (): Promise<number> => (await mails.counts()).done;
  await app.start();
  return {
    pids: [process.pid],
    add: (data) => mails.start(data),
    addAndAwait,
    pause: () => mails.pause(),
    resume: () => mails.resume(),
    empty: () => mails.cancel({ keepRunning: true }),
    untilQueued: () => app.catchUp('mail'),
    done,
    async untilDone(count) {
      while ((await done()) < count) await pause(POLL_MS);
    },
    poll: () => Promise.all([mails.counts(), ...PHASES.map(listPage)]),
    close: () => app.close(),
  };
}

async function addAndAwait(data: unknown): Promise<unknown> {
  const { key } = await mails.start(data);
  return await mails.result(key);
}

/** @returns how many jobs it has */
async function listPage(phase: (typeof PHASES)[number]): Promise<number> {
  let count = 0;
  for await (const _ of mails.list({ phase })) if (++count === PAGE_JOBS) break;
  return count;
}

/** The most for any phase. A run counts as read if its record is parsed, which the address in its data shows. */
export async function countRunsRead(): Promise<number> {
  let most = 0;
  for (const phase of PHASES) {
    const addresses = new Set<string>();
    const stop = observeJson((text) => {
      for (const [address] of text.matchAll(/user-\d+@/g)) addresses.add(address);
    });
    const listed = await listPage(phase).finally(stop);
    if (addresses.size < listed) throw new Error(`the count has missed some of the ${listed} ${phase} jobs`);
    most = Math.max(most, addresses.size);
  }
  return most;
}

/** Lets all ended jobs expire during a downtime. @returns the most that are deleted while one new job waits */
export async function countDeleted(): Promise<number> {
  const storedKeys = async (): Promise<number> => (await app.statusOf('mail')).keys;
  const { now } = Date;
  await app.stop();
  Date.now = () => now() + 2 * KEEP_MS;
  await app.start();
  let most = 0;
  for (let number = 0; number < NEW_JOBS; number += 1) {
    const before = await storedKeys();
    await addAndAwait(dataOf(number));
    most = Math.max(most, before + 1 - (await storedKeys()));
  }
  return most;
}
