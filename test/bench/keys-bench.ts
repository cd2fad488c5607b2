/** Requests to keys with state, beside Restate and another checkout. All sides run in a network namespace with nothing but loopback. */

import { resolve } from 'node:path';
import { canIsolate, hasOnlyLoopback, rerunIsolated } from '../support/loopback-only.ts';
import { conditions, showConditions } from './conditions.ts';
import { type Figures, scenariosFor } from './keys/scenarios.ts';
import { checkoutSide, type KeysSide } from './keys/sides.ts';
import type { BenchOptions } from './options.ts';
import { recordSection, writeSamples } from './record.ts';
import { installRestate, restateSide } from './rivals/restate.ts';
import { markdownTable, showNumber, showSpread, spreadOf } from './spread.ts';

const REQUESTS = "- A request adds to its key's counter and gets the sum. Our handler runs on a pool thread";
const SIDES =
  '- Callers use HTTP with keep-alive, and all sides sync to disk. Ours has its defaults. Restate 1.8 has 4 partitions; its CPU time and memory include the process with its handlers';

export async function keysBench(options: BenchOptions): Promise<void> {
  if (!hasOnlyLoopback() && canIsolate()) {
    if (options.sides !== 'ours') installRestate(options.directory);
    process.exit(rerunIsolated());
  }
  const taken = conditions(options.directory);
  const results = sidesFor(options).map((side) => ({ side, samples: [] as Figures[] }));
  const table: string[][] = [];
  for (const scenario of scenariosFor(options)) {
    const parts = options.only.split('|');
    const rows = Object.entries(scenario.rows).filter(([, title]) => parts.some((part) => title.includes(part)));
    if (rows.length === 0) continue;
    const measure = async ({ side, samples }: (typeof results)[number]): Promise<void> => {
      const measured = await scenario.run(side, options, new Set(rows.map(([figure]) => figure)));
      samples.push(...measured);
      process.stderr.write(`${side.name}: ${JSON.stringify(measured, rounded)}\n`);
    };
    for (let run = 0; run < (scenario.runsOnce ? 1 : options.repeats); run += 1) {
      if (scenario.takesTurns) await Promise.all(results.map(measure));
      else for (const result of results) await measure(result);
    }
    for (const [figure, title] of rows) table.push([title, ...cellsOf(figure, results)]);
  }
  const names = results.map(({ side }) => side.name);
  const head = ['work', ...names, ...names.slice(1).map((name) => `${names[0]} ÷ ${name}`)];
  const hasRequests = table.some(([title = '']) => !title.includes('workflow'));
  const method = hasRequests ? `${REQUESTS}\n${SIDES}` : SIDES;
  const text = ['## Keys beside Restate', showConditions(taken), method, markdownTable([head, ...table])].join('\n\n');
  process.stdout.write(`${text}\n`);
  writeSamples('keys', {
    conditions: taken,
    results: results.map(({ side, samples }) => ({ side: side.name, samples })),
  });
  if (options.record) recordSection('keys', text);
}

function sidesFor({ sides, baseline, directory }: BenchOptions): readonly KeysSide[] {
  const all: KeysSide[] = [];
  if (sides !== 'theirs') all.push(checkoutSide('ours', resolve(import.meta.dirname, '../../..')));
  if (baseline !== undefined) all.push(checkoutSide('baseline', resolve(baseline)));
  if (sides === 'ours') return all;
  if (hasOnlyLoopback()) return [...all, restateSide(directory)];
  process.stderr.write('Restate is left out: it needs a network namespace, and `unshare` and `ip` cannot create one\n');
  return all;
}

/** Each side's figure, then the ratios of the first side's to the others'. */
function cellsOf(figure: string, results: readonly { readonly samples: readonly Figures[] }[]): readonly string[] {
  const spreads = results.map(({ samples }) => spreadOf(samples.flatMap((sample) => sample[figure] ?? [])));
  const [first, ...others] = spreads;
  const ratios = others.map((other) => (first && other?.median ? showNumber(first.median / other.median) : '–'));
  return [...spreads.map((spread) => showSpread(spread)), ...ratios];
}

function rounded(_: string, value: unknown): unknown {
  return typeof value === 'number' ? Number(value.toPrecision(3)) : value;
}
