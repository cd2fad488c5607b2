/** The loads of the `streams` benchmark that have one event at a time. */

import type { HeapProfiler } from 'node:inspector';
import { Session } from 'node:inspector/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { firstValueFrom, Subject } from 'rxjs';
import type { App, EventInit } from 'threadkeeper';
import { defineGenerator } from 'threadkeeper/plugin';
import { counted } from '../commits/counters.ts';
import { MERGE, type StartApp } from './backlogs.ts';
import type { Figures, Task } from './contracts.ts';

const GAP_MS = 50;
const SAMPLING = {
  samplingInterval: 1 << 12,
  includeObjectsCollectedByMinorGC: true,
  includeObjectsCollectedByMajorGC: true,
};

/** Subscribes once. @returns a function that waits for the next event */
function follow(app: App, topic: string): () => Promise<unknown> {
  const events = new Subject<unknown>();
  app.events(topic).subscribe(events);
  return () => firstValueFrom(events);
}

function bytesUnder({ selfSize, children }: HeapProfiler.SamplingHeapProfileNode): number {
  return children.reduce((bytes, child) => bytes + bytesUnder(child), selfSize);
}

/** On this thread, with the objects that are collected meanwhile. */
export async function allocatedBytesOf(work: () => Promise<unknown>): Promise<number> {
  const session = new Session();
  session.connect();
  await session.post('HeapProfiler.startSampling', SAMPLING);
  await work();
  return bytesUnder((await session.post('HeapProfiler.stopSampling')).profile.head);
}

/** A generator, a handler with state on a thread, and an observable, at 20 events per second. */
export async function trickle(startApp: StartApp, { bids }: Task): Promise<Figures> {
  const count = Math.ceil(bids / 2000);
  const readings = new Subject<EventInit>();
  const generator = { use: defineGenerator({ name: 'readings', generate: () => readings }) };
  const handler = { use: fileURLToPath(new URL('./tally.js', import.meta.url)), threads: 1 };
  const app = await startApp({
    topics: { tallies: {} },
    pipelines: [{ name: 'tally', topic: 'readings', generator, handler }],
  });
  const nextTally = follow(app, 'tallies');
  const send = async (events: number, gapMs: number): Promise<void> => {
    for (let at = 0; at < events; at += 1) {
      readings.next({ type: 'reading', partitionkey: `device ${at % 10}`, data: at });
      await Promise.all([nextTally(), pause(gapMs)]);
    }
  };
  await send(3 * count, 0);
  const before = counted();
  const bytes = await allocatedBytesOf(() => send(count, GAP_MS));
  return {
    'a trickle: syncs for each event': [(counted().syncs - before.syncs) / count],
    'a trickle: KB allocated on the main thread for each event': [bytes / 1024 / count],
  };
}

/** The other input is quiet, and has a feeder that the merge has to ask. */
export async function mergeDelay(startApp: StartApp, { bids }: Task): Promise<Figures> {
  const count = Math.ceil(bids / 1000);
  const feeder = { name: 'feeder', topic: 'raw', operators: [{ use: 'map' }], to: 'b' };
  const app = await startApp({ topics: { a: {} }, pipelines: [feeder, MERGE] });
  const topics = [follow(app, 'a'), follow(app, 'merged')];
  const delays: number[] = [];
  while (delays.length < 1.25 * count) {
    const arrivals = Promise.all(topics.map((next) => next().then(() => performance.now())));
    await app.publish('a', { type: 't' });
    const [storedMs = 0, mergedMs = 0] = await arrivals;
    delays.push(mergedMs - storedMs);
    await pause(GAP_MS / 2);
  }
  return { 'merge: time added to a live event, ms': delays.slice(-count) };
}
