/** For a process with a small heap: state in memory grows fast and leaves little garbage. Then every pipeline clears its state at once. */

import { start } from 'threadkeeper';
import { defineOperator } from 'threadkeeper/plugin';
import { eventually } from './eventually.ts';

const PIPELINES = Number(process.argv[2]);

/** Of all pipelines. Each stores 1.8 MB. With the gaps of V8's pages, 25 take half of a heap of 128 MiB. */
const EVENTS = { half: 25, all: 144 };

const hoard = defineOperator({
  name: 'hoard',
  create: () => ({
    apply({ id, type }, { state }) {
      if (type === 'clear') for (const [name] of state.range('big', 'bih')) state.delete(name);
      else for (let index = 0; index < 20; index++) state.put(`big${id}/${index}`, Array(11_500).fill(1));
      return [];
    },
  }),
});

const pipeline = { topic: 'in', operators: [{ use: hoard }], to: 'out' };
const pipelines = Array.from({ length: PIPELINES }, (_, index) => ({ name: `hoard-${index}`, ...pipeline }));
const ensemble = { inMemory: true, replicas: 1, clientPort: null };
const runtime = await start({ config: { ensemble, propagator: 'memory', pipelines }, env: {}, log() {} });

let published = 0;

async function handledAfter(type: string, count: number): Promise<number> {
  await runtime.publish('in', Array(count).fill({ type, partitionkey: 'k' }));
  published += count;
  const flowsOf = async () => (await runtime.status()).pipelines.pipelines;
  const isDone = async () => (await flowsOf()).every(({ handled, deadLetters }) => handled + deadLetters === published);
  await eventually(isDone, { withinMs: 200_000 });
  return (await flowsOf()).reduce((sum, { handled }) => sum + handled, 0);
}

const stored = await handledAfter('add', EVENTS.all / PIPELINES);
const cleared = (await handledAfter('clear', 1)) - stored;
console.log(JSON.stringify({ isHalfStored: stored >= EVENTS.half, isRefused: stored < EVENTS.all, cleared }));
await runtime.close();
