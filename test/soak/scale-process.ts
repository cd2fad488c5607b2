/**
 * One life of the scale soak's process: `node scale-process.js DIR delayed|keys fill|look|due COUNT`. Prints its report as a line
 * of JSON. In the life `due` its clock is a day ahead, and it prints its progress until the soak ends it.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { defineHandler, type HandlerResult } from 'threadkeeper/plugin';
import { start } from '../../runtime/app/index.ts';

const DAY_MS = 86_400_000;
const AT_ONCE = 2000;
const PADDING = 'x'.repeat(175);
const [dataDir = '', kind, life, written] = process.argv.slice(2);
const count = Number(written);

if (life === 'due') {
  const now = Date.now;
  Date.now = () => now() + DAY_MS + 3_600_000;
}

/** The sums show a loss or a duplicate, and also one of each. */
function tally(number: number): HandlerResult {
  const sums = Object.entries({ count: 1, sum: number, squares: (number * number) % 1_000_003 });
  const fields = Object.fromEntries(sums.map(([name, value]) => [name, { by: 'sum', value } as const]));
  return { znodes: [{ type: 'combine', path: '/tally', fields }] };
}

/** A state, or the data of a delayed event: about 200 B of JSON. */
interface Payload {
  readonly number: number;
  readonly pad: string;
}

const use = defineHandler<undefined, Payload>({
  name: 'scale',
  ...(kind === 'keys' && { state: true }),
  create: () => ({
    handle({ type, data }, { state }) {
      if (type === 'probe') return { reply: state?.number ?? null };
      const payload = data as Payload;
      return kind === 'keys' ? { state: payload, timers: { due: { afterMs: DAY_MS } } } : tally(payload.number);
    },
    onTimer: (_, { state }) => ({ ...tally(state?.number ?? Number.NaN), state: null }),
  }),
});

const pipelines = [{ name: 'scale', topic: 'scale', propagator: { use: 'log' }, handler: { use } }];
const runtime = await start({ config: { ensemble: { clientPort: 0, dataDir }, pipelines } });
const held = (): number => {
  const { keys = 0, stored = 0 } = runtime.pipelines.status().pipelines[0] ?? {};
  return keys + stored;
};

if (life === 'fill') {
  const delayed = kind === 'keys' ? {} : { notbefore: new Date(Date.now() + DAY_MS).toISOString() };
  for (let from = 0; from < count; from += AT_ONCE) {
    const numbers = Array.from({ length: Math.min(AT_ONCE, count - from) }, (_, at) => from + at);
    await runtime.publish(
      'scale',
      numbers.map((number) => ({
        type: 'job',
        partitionkey: `key-${number}`,
        data: { number, pad: PADDING },
        ...delayed,
      })),
    );
    while (held() < from - 4 * AT_ONCE) await delay(1);
  }
  while (held() < count) await delay(10);
} else if (life === 'look') {
  const reply = await runtime.request(
    'scale',
    { type: 'probe', partitionkey: kind === 'keys' ? 'key-7' : 'probe' },
    { timeoutMs: 600_000 },
  );
  if (reply !== (kind === 'keys' ? 7 : null)) throw new Error(`the first reply was ${JSON.stringify(reply)}`);
}
const seconds = process.uptime();
const client = runtime.client();
for (;;) {
  const tallied = life === 'due' ? await client.getData('/tally').catch(() => null) : null;
  const sums = tallied?.data ? JSON.parse(String(tallied.data)) : null;
  console.log(JSON.stringify({ seconds, held: held(), sums }));
  await delay(200);
}
