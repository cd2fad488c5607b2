/** Runs two definitions that merge, with the build in the first argument and the options in the second. shop-process.ts calls it. */

import { writeSync } from 'node:fs';
import type { Plugin, TopicDefinition } from 'threadkeeper/plugin';
import { messageOf } from '../../../core/kit/errors.ts';
import { tableMemory } from '../../../runtime/streams/tables/table-memory.ts';
import { importEntry } from '../../support/releases.ts';

const [root = '', json = ''] = process.argv.slice(2);
const { killedAt, cwd, config } = JSON.parse(json);
const { start } = await importEntry<typeof import('threadkeeper')>(root, '.');
const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(root, './streams');
const [left, right] = ['left', 'right'] as unknown as [TopicDefinition<number>, TopicDefinition<number>];

function killIf(text: string): void {
  if (killedAt === undefined || !text.includes(killedAt)) return;
  writeSync(1, `killed at ${text}\n`);
  process.kill(process.pid, 'SIGKILL');
}

// The move of the state logs nothing between its commits, but it makes room after each.
const makeRoom = tableMemory.makeRoom.bind(tableMemory);
tableMemory.makeRoom = () => {
  if (new Error().stack?.includes('move-state')) killIf('a part of the state has moved');
  return makeRoom();
};

function add(total: number, value: number): number {
  killIf(`it adds ${value}.`);
  return total + value;
}

const totals = definePipeline(process.env.DEFINITION ?? 'totals', (from) => {
  const both = from(left).merge(from(right));
  both.scan(add, 0).keep();
  return both
    .window({ tumbling: { sizeMs: 10_000 } })
    .aggregate({ count: { by: 'count' } })
    .keep({ name: 'windows', historyMs: 1e12 });
});
/** Up to release 0.1.4, such a tap made a definition store a copy of its inputs. */
const spy: Plugin = { name: 'spy', apply: ({ hooks }) => hooks.generated.tap((events) => events) };

function log(level: string, text: string): void {
  console.log(`${level} ${text}`);
  killIf(text);
}

const plugins = process.env.SPY === undefined ? [] : [spy];
const starting = start({ config: { propagator: 'log', ...config, pipelines: [totals], plugins }, cwd, env: {}, log });
starting.catch(() => {}); // each call gets the error

/** Calls that no runtime has. */
const CALLS: Record<string, (...args: never[]) => Promise<unknown>> = {
  async start() {},
  /** A pause would stop the merge too. */
  async pauseSteps() {
    for (const sink of (await starting).pipelines.services.requests.sinks()) sink.pause();
  },
  async consumeOne(topic: string, group: string) {
    const consumer = await (await starting).consumer(topic, { group, ack: 'manual' });
    for await (const _ of consumer) break;
    await consumer.close();
  },
};

process.on('message', ({ id, call, args }: { id: number; call: string; args: never[] }) => {
  starting
    .then((runtime) => (CALLS[call] ?? Reflect.get(runtime, call)).apply(runtime, args))
    .then(
      (result) => process.send?.({ id, result }),
      (error: unknown) => process.send?.({ id, error: messageOf(error) }),
    );
});
process.on('disconnect', () => process.exit());
process.send?.({ id: 0 });
