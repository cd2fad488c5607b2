/** One measurement of `stream-kinds`, in its folder: `side.js KIND EVENTS [BROKERS]`. It prints the processor time for each event, in µs. */

import { strictEqual } from 'node:assert';
import { randomUUID } from 'node:crypto';
import type * as Product from 'threadkeeper';
import type * as Testing from 'threadkeeper/testing';
import { importEntry } from '../../support/releases.ts';
import { CHECKOUT, type Kind, streamOf, threads, tripsOf, warmThreads } from './kinds.ts';

const PUBLISH_MAX = 500;
const TOPICS = { trips: { partitions: 4 }, results: { partitions: 4 } };
/** Two equal streams read the same events. The first compiles the code. */
const NAMES = ['warm', 'measured'];

const [kind, count, brokers] = [process.argv[2] as Kind, Number(process.argv[3]), process.argv[4]];
const trips = tripsOf(count, kind === 'late' ? 0.1 : 0);

async function microsOf(work: () => Promise<unknown>): Promise<number> {
  const before = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
}

async function publishTo(app: { publish(topic: string, events: typeof trips): Promise<unknown> }): Promise<void> {
  for (let at = 0; at < count; at += PUBLISH_MAX) await app.publish('trips', trips.slice(at, at + PUBLISH_MAX));
}

/** With the publishes, because a topology handles each at once. */
async function inKit(name: string): Promise<number> {
  const { testTopology } = await importEntry<typeof Testing>(CHECKOUT, './testing');
  const topology = await testTopology({ handlers: [streamOf(kind, name)], topics: TOPICS });
  const micros = await microsOf(() => publishTo(topology));
  await topology.close();
  return micros;
}

async function inApp(): Promise<number> {
  const { defineApp } = await importEntry<typeof Product>(CHECKOUT, '.');
  const streams =
    kind === 'threads' ? [warmThreads, threads].flatMap((one) => one ?? []) : NAMES.map((name) => streamOf(kind, name));
  const onKafka = brokers && { propagator: { use: 'kafka', options: { brokers, prefix: `${randomUUID()}.` } } };
  const config = { ensemble: { dataDir: 'data', clientPort: null }, topics: TOPICS, ...onKafka };
  const app = defineApp({ handlers: streams, config, env: {}, log: () => {} });
  await app.start();
  for (const name of NAMES) await app.pause(name);
  await publishTo(app);
  let micros = 0;
  for (const name of NAMES) {
    micros = await microsOf(() => app.resume(name).then(() => app.catchUp(name)));
    if (kind === 'backfill') micros = await microsOf(() => app.backfill(name));
    if (kind === 'reprocess') micros = await microsOf(() => app.reprocess(name).then(() => app.catchUp(name)));
    strictEqual((await app.deadLetters(name)).length, 0);
  }
  await app.close();
  return micros;
}

if (kind === 'kit') await inKit('warm');
process.stdout.write(`${kind === 'kit' ? await inKit('measured') : await inApp()}\n`);
