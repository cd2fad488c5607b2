/**
 * Redis Streams as the other side of durable events: `redis-server` of Debian's package with an append-only file that is synced
 * before each answer, one stream, and a group that acknowledges, by npm's ioredis. Producers and consumer are in this process, with a
 * connection each; events are JSON, as long as ours.
 */

import { EventEmitter, once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { LatencyHistogram } from '../../../runtime/kit/latency-histogram.ts';
import { beginSample, type EventsSample } from '../events-sample.ts';
import type { BenchOptions } from '../options.ts';
import { cpuSeconds } from '../process-cost.ts';
import { startRedis } from './redis-server.ts';

const STREAM = 'bench';
const GROUP = 'bench';
const READ_EVENTS = 500;
/** Publishers wait while more are unread. Otherwise they starve the consumer, and Redis works for events that are never counted. */
const BACKLOG_EVENTS = 4 * READ_EVENTS;
/** What is older goes, or the stream would fill the memory. */
const KEPT_EVENTS = 100_000;

/** What `XREADGROUP` answers: for each stream its entries, each with its fields. */
type Entries = readonly [stream: string, entries: readonly (readonly [id: string, fields: readonly string[]])[]][];

/** @param batch  one publish: events as they are sent, with the time in `data.sent` */
export async function measureRedis(
  batch: (turn: number) => readonly { readonly data?: unknown }[],
  options: BenchOptions,
): Promise<EventsSample> {
  const { port, pid, close } = await startRedis(options.directory);
  const [producer, consumer] = [new Redis(port), new Redis(port)];
  // Until the server listens; ioredis tries again by itself.
  for (const client of [producer, consumer]) client.on('error', () => undefined);
  try {
    await consumer.xgroup('CREATE', STREAM, GROUP, '0', 'MKSTREAM');
    return await load({ producer, consumer, pid }, batch, options);
  } finally {
    producer.disconnect();
    consumer.disconnect();
    await close();
  }
}

async function load(
  { producer, consumer, pid }: { readonly producer: Redis; readonly consumer: Redis; readonly pid: number },
  batch: Parameters<typeof measureRedis>[0],
  { connections, warmup, seconds }: BenchOptions,
): Promise<EventsSample> {
  let histogram = new LatencyHistogram();
  let isOver = false;
  let backlog = 0;
  const progress = new EventEmitter().setMaxListeners(connections);
  const publishers = Array.from({ length: connections }, async (_, publisher) => {
    for (let turn = publisher; !isOver; turn += connections) {
      while (backlog > BACKLOG_EVENTS && !isOver) await once(progress, 'handled');
      const adding = producer.pipeline();
      for (const event of batch(turn)) {
        adding.xadd(STREAM, 'MAXLEN', '~', KEPT_EVENTS, '*', 'event', JSON.stringify(event));
      }
      const added = await adding.exec();
      backlog += added?.length ?? 0;
    }
  });
  const reading = (async () => {
    while (!isOver) {
      const sentMs = await handleSome(consumer);
      const now = performance.now();
      for (const ms of sentMs) histogram.add(now - ms);
      backlog -= sentMs.length;
      progress.emit('handled');
    }
  })();
  await delay(warmup * 1000);
  histogram = new LatencyHistogram();
  const end = beginSample();
  const cpuBefore = cpuSeconds([pid]);
  await delay(seconds * 1000);
  const sample = end(histogram);
  const serverUs = ((cpuSeconds([pid]) - cpuBefore) * 1e6) / Math.max(1, histogram.count);
  isOver = true;
  await Promise.all([...publishers, reading]);
  return { ...sample, cpuUs: sample.cpuUs + serverUs };
}

/** Reads, decodes and acknowledges. @returns when each event was sent */
async function handleSome(consumer: Redis): Promise<readonly number[]> {
  const answer = await consumer.xreadgroup(
    ...(['GROUP', GROUP, 'one', 'COUNT', READ_EVENTS, 'BLOCK', 100, 'STREAMS', STREAM, '>'] as const),
  );
  const [, entries = []] = ((answer ?? []) as Entries)[0] ?? [];
  if (entries.length === 0) return [];
  const events = entries.map(([, [, text = '{}']]) => JSON.parse(text) as { data: { sent: number } });
  await consumer.xack(STREAM, GROUP, ...entries.map(([id]) => id));
  return events.map(({ data }) => data.sent);
}
