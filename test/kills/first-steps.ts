/** The first steps of a new application, for faults/power-cut: how each is taken, and how a later start shows that it was kept. */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineHandler, NonRetryableError } from '../../core/hooks/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';

export interface Setup {
  readonly root: string;
  readonly replicas: number;
  /** Default: true. */
  readonly hasSyncs?: boolean;
}

interface Step {
  /** Resolves once it is acknowledged. */
  take(runtime: Runtime): Promise<unknown>;
  isKept(runtime: Runtime, root: string): Promise<boolean>;
}

const ARCHIVE = 'archive/of/today.ndjson';
const PATIENT = { timeoutMs: 120_000 };

/** @param life  the second one's handler gives other results, so that it cannot replace lost ones by handling their events again */
export function configOf({ root, replicas, hasSyncs = true }: Setup, life: 'first' | 'second') {
  const handler = defineHandler({
    name: 'keep',
    state: true,
    create: () => ({
      handle({ type }, { state }) {
        if (type === 'poison' && life === 'first') throw new NonRetryableError('poison');
        return type === 'set' ? { state: life } : { reply: state ?? null };
      },
    }),
  });
  const propagator = (partitions: number) => ({ use: 'log', options: { partitions, fsync: hasSyncs } });
  const file = { use: 'file', options: { file: join(root, ARCHIVE) }, threads: 0 };
  // One server has ZooKeeper's own layout; an ensemble gets separate logs here.
  const dataLogDir = replicas === 1 ? null : join(root, 'logs');
  return {
    ensemble: { replicas, clientPort: 0, dataDir: join(root, 'var/data'), dataLogDir, forceSync: hasSyncs },
    pipelines: [
      { name: 'plain', topic: 'plain', propagator: propagator(2) },
      { name: 'keep', topic: 'in', propagator: propagator(1), handler: { use: handler, threads: 0 } },
      { name: 'archive', topic: 'lines', propagator: propagator(1), handler: file },
    ],
  };
}

async function countIn(runtime: Runtime, topic: string, text: string): Promise<number> {
  const opened = await (await runtime.eventLog()).findTopic(topic);
  if (opened === null) return 0;
  const propagator = await (await runtime.eventLog()).topic(topic, {}, { from: 'start', prefetchBytes: 1 << 20 });
  let count = 0;
  for await (const events of propagator.scan?.(new AbortController().signal) ?? []) {
    count += events.filter((event) => JSON.stringify(event).includes(text)).length;
  }
  return count;
}

/** One event for each partition. They share a sync of the journal. */
function eventStep(type: string): Step {
  const events = ['a', 'd'].map((partitionkey) => ({ type, partitionkey }));
  return {
    take: (runtime) => runtime.publish('plain', events),
    isKept: async (runtime) => (await countIn(runtime, 'plain', type)) === events.length,
  };
}

export const STEPS: Readonly<Record<string, Step>> = {
  znode: {
    take: (runtime) => runtime.client().create('/first'),
    isKept: async (runtime) => (await runtime.client().exists('/first')) !== null,
  },
  event: eventStep('first-event'),
  journal: eventStep('second-event'),
  state: {
    take: (runtime) => runtime.request('in', { type: 'set', partitionkey: 'ada' }, PATIENT),
    isKept: async (runtime) => (await runtime.request('in', { type: 'get', partitionkey: 'ada' }, PATIENT)) === 'first',
  },
  'dead letter': {
    async take(runtime) {
      await runtime.publish('in', [{ type: 'poison', partitionkey: 'bob' }]);
      await eventually(async () => runtime.pipelines.status().pipelines.some(({ deadLetters }) => deadLetters === 1));
    },
    isKept: async (runtime) => (await countIn(runtime, 'keep.dead-letters', 'poison')) === 1,
  },
  'line in a file': {
    take: (runtime) => runtime.request('lines', { type: 'first-line' }, PATIENT),
    isKept: async (_, root) =>
      existsSync(join(root, ARCHIVE)) && readFileSync(join(root, ARCHIVE), 'utf8').includes('first-line'),
  },
};
