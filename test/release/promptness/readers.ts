/** The pipelines that read the topic `shared`, which has live logins. Each program of feeders.ts runs them beside one feeder. */

import type { From } from 'threadkeeper/streams';
import { resultsOf, type Setup, type Stage } from './stage.ts';

export const ofType = (is: string) => ({ part: 'type', is });

const SECOND = { tumbling: { sizeMs: 1000 } };
const LOGINS = { use: 'filter', options: { where: ofType('login') } };
const window = (options: object) => ({ use: 'window', options });
const JOIN = { left: ofType('login'), right: ofType('logout'), withinMs: 700, unmatched: 'left' };

const OPERATORS = {
  tumbling: [window(SECOND)],
  patient: [window({ ...SECOND, outOfOrderMs: 500, idleMs: 1000 })],
  hopping: [window({ hopping: { sizeMs: 2000, everyMs: 1000 } })],
  session: [window({ session: { gapMs: 500 } })],
  join: [{ use: 'join', options: JOIN }],
  filtered: [LOGINS, window(SECOND)],
  'filtered-join': [LOGINS, { use: 'join', options: JOIN }],
  corrected: [window({ ...SECOND, lateMs: 500 })],
  'with-late-topic': [window({ ...SECOND, late: 'late' })],
  dedupe: [LOGINS, { use: 'dedupe', options: { by: ['data'], withinMs: 60_000 } }],
  lookup: [LOGINS, { use: 'lookup', options: { table: ofType('user') } }],
  early: [
    LOGINS,
    window({ tumbling: { sizeMs: 60_000 }, early: true }),
    { use: 'map', options: { data: { count: 'data.count' } } },
  ],
  unheld: [window({ ...SECOND, hold: false })],
};

const loginsIn = (from: From) => from('shared').filter((_, { event }) => event.type === 'login');
const DEFINITIONS = {
  'defined-window': (from: From) =>
    loginsIn(from)
      .window(SECOND)
      .aggregate({ count: { by: 'count' } }),
  'defined-total': (from: From) => loginsIn(from).scan((count) => count + 1, 0),
  'defined-timer': (from: From) =>
    loginsIn(from).process({
      handle: (beat) => ({ timers: { idle: { afterMs: 500, data: beat } } }),
      onTimer: ({ data }) => ({ emit: [data] }),
    }),
};

export type Reader = keyof typeof OPERATORS | keyof typeof DEFINITIONS;

/** Each reader costs time, so most feeders get only these. */
const MAIN_READERS: readonly Reader[] = ['tumbling', 'filtered', 'join', 'dedupe', 'defined-window'];

export async function readersOf(stage: Stage, which: 'main' | 'all'): Promise<Required<Omit<Setup, 'propagator'>>> {
  const isWanted = (name: string) => which === 'all' || MAIN_READERS.some((one) => one === name);
  const chains = Object.entries(OPERATORS).filter(([name]) => isWanted(name));
  const pipelines = chains.map(([name, operators]) => ({ name, topic: 'shared', operators, to: resultsOf(name) }));
  const handlers = (await definitionsOf(stage)).filter(({ name }) => isWanted(name));
  const topics = [...pipelines, ...handlers].map(({ name }) => [resultsOf(name), { partitions: 1 }]);
  return { pipelines, handlers, topics: Object.fromEntries(topics) };
}

async function definitionsOf(stage: Stage) {
  const { definePipeline } = await stage.streams();
  return Object.entries(DEFINITIONS).map(([name, build]) =>
    definePipeline(name, (from) => build(from).to(resultsOf(name))),
  );
}

/** Each user logs in about once per second, so each login has its own session. */
export function logIn({ topology }: Stage, beat: number): Promise<unknown> {
  return topology.publish('shared', { type: 'login', partitionkey: `user-${beat % 3}`, data: beat });
}
