/** `keyBy().scan().keep()` on `log`, beside a handler with state that keeps the same count. It fails if a count misses its floor. */

import { resolve } from 'node:path';
import { THIS_CHECKOUT } from '../support/releases.ts';
import { conditions, showConditions } from './conditions.ts';
import { type Cost, costOf, FIGURES, type Load, missedFloors } from './one-pipeline/costs.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showNumber, showSpread, spreadOf } from './spread.ts';

const NAMES = Object.keys(FIGURES) as readonly (keyof Cost)[];

export async function onePipelineBench(options: BenchOptions): Promise<void> {
  const { directory, isQuick, repeats, baseline, record } = options;
  const taken = conditions(directory);
  const size = { singles: isQuick ? 60 : 200, backlog: 2000, countsBytes: true };
  const sides = new Map<string, Pick<Load, 'root' | 'side'>>([
    ['definition', { root: THIS_CHECKOUT, side: 'definition' }],
    ['handler', { root: THIS_CHECKOUT, side: 'handler' }],
  ]);
  if (baseline !== undefined) sides.set("the baseline's definition", { root: resolve(baseline), side: 'definition' });
  const results = Array.from(sides.values(), (side) => ({ side, costs: [] as Cost[] }));
  for (let run = 0; run < repeats; run += 1)
    for (const { side, costs } of results) costs.push(await costOf({ ...side, ...size }, directory));

  const [definition, handler] = results.map(({ costs }) => medianOf(costs)) as [Cost, Cost];
  const rows = NAMES.map((name) => {
    const { title, floor, aim = '' } = FIGURES[name];
    const cells = results.map(({ costs }) => showSpread(spreadIn(costs, name)));
    return [title, ...cells, floor === undefined ? '' : showNumber(floor(handler[name] ?? 0)), aim];
  });
  const table = markdownTable([['', ...sides.keys(), 'floor', 'aim'], ...rows]);
  const text = ['## One pipeline', showConditions(taken), table].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (record) recordSection('one-pipeline', text);
  const missed = missedFloors(definition, handler);
  if (missed.length > 0) throw new Error(`the definition misses a floor:\n${missed.join('\n')}`);
}

function spreadIn(costs: readonly Cost[], name: keyof Cost) {
  return spreadOf(costs.flatMap((cost) => cost[name] ?? []));
}

function medianOf(costs: readonly Cost[]): Cost {
  return Object.fromEntries(NAMES.map((name) => [name, spreadIn(costs, name)?.median ?? null])) as unknown as Cost;
}
