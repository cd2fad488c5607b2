/** Prints what each load does to a server with a heap of 256 MB: `main.js [NAME[=SIZE]]…`. It fails if a load keeps crashing. */

import type { LoadName } from './loads.ts';
import { runLoad } from './run-load.ts';

const SIZES: Readonly<Record<LoadName, number>> = {
  waiting: 2000,
  results: 100,
  hungry: 100,
  burst: 200_000,
  tokens: 500,
  readers: 2000,
  replay: 20_000,
  keys: 11_000,
  blocked: 6000,
};

const names = Object.keys(SIZES) as LoadName[];
for (const argument of process.argv.length > 2 ? process.argv.slice(2) : names) {
  const [wanted, given] = argument.split('=');
  const name = names.find((one) => one === wanted);
  if (name === undefined) throw new RangeError(`there is no load ${wanted}: choose from ${names.join(', ')}`);
  const size = Number(given ?? SIZES[name]);
  const { figures, log } = await runLoad(name, size);
  process.stdout.write(`${log}${name}=${size} ${JSON.stringify(figures)}\n`);
}
