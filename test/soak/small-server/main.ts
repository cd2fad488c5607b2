/**
 * Prints what each load does to a server with a heap of 256 MB, or in a container: `main.js [--container MIB] [NAME[=SIZE]]…`. It fails
 * if a load keeps crashing.
 */

import { parseArgs } from 'node:util';
import type { LoadName } from './loads.ts';
import { runLoad } from './run-load.ts';

const SIZES: Readonly<Record<LoadName, number>> = {
  waiting: 2000,
  results: 100,
  hungry: 100,
  ambush: 8,
  cached: 1000,
  burst: 200_000,
  backlogs: 50,
  queues: 50,
  tokens: 500,
  readers: 2000,
  replay: 20_000,
  keys: 11_000,
  blocked: 6000,
};

const { values, positionals } = parseArgs({ options: { container: { type: 'string' } }, allowPositionals: true });
const limit = values.container === undefined ? { heapMiB: 256 } : { containerMiB: Number(values.container) };
const names = Object.keys(SIZES) as LoadName[];
for (const argument of positionals.length > 0 ? positionals : names) {
  const [wanted, given] = argument.split('=');
  const name = names.find((one) => one === wanted);
  if (name === undefined) throw new RangeError(`there is no load ${wanted}: choose from ${names.join(', ')}`);
  const size = Number(given ?? SIZES[name]);
  const { figures, log } = await runLoad(name, size, limit);
  process.stdout.write(`${log}${name}=${size} ${JSON.stringify(figures)}\n`);
}
