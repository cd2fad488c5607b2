/** `npm run soak -- keyed-state` and `keyed-state-kafka`: the run of faults/keyed-state.test.ts with as many events as asked for. */

import { keyedStateRun } from '../kills/keyed-state-run.ts';
import type { SoakOptions } from './options.ts';

/** Each kind of kill comes at least once for so many events. */
const EVENTS_PER_ROUND = 20_000;
const KEYS = 500;

export async function keyedStateSoak(over: 'log' | 'kafka', { events, seed }: SoakOptions): Promise<string | null> {
  const rounds = Math.ceil(events / EVENTS_PER_ROUND);
  const ofLog = over === 'log' ? rounds : 0;
  const often = { process: 2 * rounds, handler: 3 * rounds };
  const ofStore = { grow: rounds, deleteStore: rounds, flipBits: rounds, restore: rounds };
  const { faults, kills, seconds, fired, cancelled, delayed, replies } = await keyedStateRun({
    over,
    seed,
    events,
    keys: KEYS,
    kills: { ...often, ...ofStore, start: rounds, leader: rounds, replica: rounds, majority: ofLog, freeze: rounds },
    onKill: (kind, jobs) => process.stdout.write(`${jobs} of ${events} events, kill: ${kind}\n`),
  });
  process.stdout.write(
    `${kills} kills in ${seconds} s; ${delayed} events were delayed, ${fired} timers fired, ${cancelled} were cancelled or replaced, ${replies} requests got a reply\n`,
  );
  if (faults.length > 0) return faults.join('\n');
  process.stdout.write(
    `exact: ${events} events took effect once each, and every key's state and timeline are the model's\n`,
  );
  return null;
}
