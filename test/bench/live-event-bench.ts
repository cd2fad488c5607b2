/** One live event in `keyBy().scan().keep()`, which merges, and in `scan().keep()`, which does not. It fails if a count misses its floor. */

import { resolve } from 'node:path';
import { THIS_CHECKOUT } from '../support/releases.ts';
import { conditions, showConditions } from './conditions.ts';
import { CPU_AIM, type LiveCost, liveCostOf, MORE_MESSAGES_MAX, WARM_UP } from './one-pipeline/live-event.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showNumber, showSpread, spreadOf } from './spread.ts';

export async function liveEventBench({ directory, isQuick, repeats, baseline, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const size = isQuick ? { warmUp: WARM_UP / 10, singles: 30 } : { warmUp: WARM_UP, singles: 200 };
  const sides = new Map([
    ['merges', { root: THIS_CHECKOUT, merges: true }],
    ['does not merge', { root: THIS_CHECKOUT, merges: false }],
  ]);
  if (baseline !== undefined) sides.set('the baseline, merging', { root: resolve(baseline), merges: true });
  const results = Array.from(sides.values(), (side) => ({ side, costs: [] as LiveCost[] }));
  for (let run = 0; run < repeats; run += 1)
    for (const { side, costs } of results) costs.push(await liveCostOf({ ...side, ...size }, directory));

  const spreadsOf = (name: keyof LiveCost) => results.map(({ costs }) => spreadOf(costs.map((cost) => cost[name])));
  const [messages, cpuMs] = [spreadsOf('messages'), spreadsOf('cpuMs')];
  const floor = (messages[1]?.median ?? 0) + MORE_MESSAGES_MAX;
  const table = markdownTable([
    ['for each event, at ten per second', ...sides.keys(), 'floor', 'aim'],
    ['messages to other threads', ...messages.map((one) => showSpread(one)), showNumber(floor), ''],
    ['ms of processor time', ...cpuMs.map((one) => showSpread(one)), '', showNumber(CPU_AIM * (cpuMs[1]?.median ?? 0))],
  ]);
  const text = ['## One live event', showConditions(taken), table].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (record) recordSection('live-event', text);
  if ((messages[0]?.median ?? 0) > floor) throw new Error(`a definition that merges sends more than ${floor} messages`);
}
