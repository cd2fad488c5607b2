/** For a process with a small heap: three pipelines in memory store large values, between small ones, until they are refused. */

import { start } from 'threadkeeper';
import { defineOperator } from 'threadkeeper/plugin';
import { eventually } from './eventually.ts';

const NAMES = ['one', 'two', 'three'];

/** How many numbers a value has. */
const LENGTH = Number(process.argv[2]);

const hoard = defineOperator({
  name: 'hoard',
  create: () => ({
    apply({ id, type }, { state }) {
      state.put('!last', id);
      if (type === 'clear') for (const [name] of state.range('big', 'bih')) state.delete(name);
      state.put(`big${id}`, Array(LENGTH).fill(1));
      return [];
    },
  }),
});

const pipelines = NAMES.map((name) => ({ name, topic: 'in', operators: [{ use: hoard }], to: 'out' }));
const ensemble = { inMemory: true, replicas: 1, clientPort: null };
const runtime = await start({ config: { ensemble, propagator: 'memory', pipelines }, env: {}, log() {} });

let published = 0;

async function lettersAfter(type: string, count: number): Promise<number> {
  await runtime.publish('in', Array(count).fill({ type, partitionkey: 'k' }));
  published += count;
  const flowsOf = async () => (await runtime.status()).pipelines.pipelines;
  const isDone = async () => (await flowsOf()).every(({ handled, deadLetters }) => handled + deadLetters === published);
  await eventually(isDone, { withinMs: 200_000 });
  return (await flowsOf()).reduce((sum, { deadLetters }) => sum + deadLetters, 0);
}

// With a heap of 128 MiB, the first events take just over half of it, and the next would take more than the rest.
const half = await lettersAfter('add', Math.round(2_750_000 / LENGTH));
const full = await lettersAfter('add', Math.round(3_500_000 / LENGTH));
await lettersAfter('clear', 1);
const later = (await lettersAfter('add', 20)) - full;
console.log(JSON.stringify({ half, isRefused: full > 0, later }));
await runtime.close();
