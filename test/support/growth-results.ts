/** Pipelines from the topic `in` to `out`: how to grow their topic, and what they have to give. */

import { join } from 'node:path';
import { testTopology } from 'threadkeeper/testing';
import type { CloudEvent, EventInit } from '../../core/events/envelope/envelope.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { eventually } from './eventually.ts';
import { OPERATORS } from './growing-operators.ts';
import { assert } from './suite.ts';
import { unchecked } from './unchecked.ts';

export const END = '2025-01-01T00:00:00Z';

export function pipelineOf(name: string, ...operators: readonly object[]) {
  return { name, topic: 'in', operators, to: 'out' };
}

export function pipelinesOf(...names: readonly (keyof typeof OPERATORS)[]) {
  return names.map((name) => pipelineOf(name, OPERATORS[name]));
}

export const SITE_PIPELINES = pipelinesOf('panes', 'pieces');

/** @param kafkaPort  with one, the topics are on Kafka, which a second runtime serves. Both have their data in the root */
export async function startSite(root: string, kafkaPort: number | null) {
  const ensembleIn = (folder: string) => ({ replicas: 1, clientPort: 0, dataDir: join(root, folder) });
  const run = (config: object) => start({ config: unchecked(config), log: () => undefined });
  const broker =
    kafkaPort === null
      ? null
      : await run({ ensemble: { ...ensembleIn('broker'), kafkaPort, kafkaInitialRebalanceDelayMs: 0 } });
  const runtime = await run({
    ensemble: ensembleIn('app'),
    propagator: broker === null ? 'log' : { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}` } },
    topics: { in: { partitions: 2 }, out: { partitions: 1 } },
    pipelines: SITE_PIPELINES,
  });
  return { runtime, close: () => runtime.close().finally(() => broker?.close()) };
}

/** As `events grow` does. */
export async function grow(runtime: Runtime, partitions: number, topic = 'in'): Promise<void> {
  const { pipelines, places, allProcesses } = runtime;
  if (pipelines.externalTopic(topic) === undefined)
    return await (await runtime.eventLog()).growTopic(topic, partitions);
  const others = async (name: string) => (await allProcesses?.gather('readOffsets', name)) ?? [];
  await places.growExternal(pipelines, { topic, partitions, others });
}

function textOf({ partitionkey, time, data }: EventInit): string {
  return JSON.stringify([partitionkey, time, data]);
}

/** A pipeline without windows refuses. */
async function closeAll(host: Pick<Runtime, 'advanceTime'>, pipelines: readonly { readonly name: string }[]) {
  for (const { name } of pipelines)
    await host
      .advanceTime(name, END)
      .catch((error: unknown) => assert.match(String(error), 'no operator that acts on time'));
}

export async function resultsInOnePartition(
  pipelines: readonly { readonly name: string }[],
  events: readonly EventInit[],
): Promise<string[]> {
  const topology = await testTopology({ propagator: 'log', topics: { in: { partitions: 1 }, out: {} }, pipelines });
  await topology.publish('in', unchecked(events));
  await closeAll(topology, pipelines);
  const results = topology.events('out').map(({ event }) => textOf(event));
  await topology.close();
  return results.sort();
}

/** Closes the windows. On Kafka, readers see a commit a moment later, so it waits for so many results. */
export async function finalResults(runtime: Runtime, count: number, isReprocessed = false): Promise<string[]> {
  const { propagator } = runtime.pipelines.services.topics.named('out');
  const read = async (): Promise<string[]> => {
    const stored: CloudEvent[] = [];
    for await (const events of propagator.scan(new AbortController().signal)) stored.push(...events);
    return stored.filter(({ id }) => id.includes('~p') === isReprocessed).map(textOf);
  };
  await closeAll(runtime, runtime.pipelines.status().pipelines);
  await eventually(async () => (await read()).length >= count).catch(() => {}); // the caller shows what is missing
  return (await read()).sort();
}
