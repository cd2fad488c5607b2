/** A small project for tests of reprocessing: a handler that adds up each meter's readings, and a plugin that interrupts its process. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Two for each meter, which add up to 3. */
export function readingsOf(meters: number) {
  return [1, 2].flatMap((data) =>
    Array.from({ length: meters }, (_, meter) => ({ type: 'reading', partitionkey: `meter-${meter}`, data })),
  );
}

const TOTALS = `import { defineHandler, fields, number } from '${import.meta.resolve('threadkeeper/plugin')}';
export default defineHandler({ name: 'totals', state: true, options: fields({ factor: number({}) }), create: ({ factor }) => ({
  handle({ partitionkey, data }, { state = 0 }) {
    const total = state + factor * data;
    return { state: total, events: [{ topic: 'sums', event: { type: 'sum', partitionkey, data: total } }] };
  },
}) });`;

const INTERRUPTS = `export default { name: 'interrupts', apply({ app }) {
  let { SIGNAL, AT } = process.env;
  const interrupt = () => {
    if (SIGNAL) process.kill(process.pid, SIGNAL);
    SIGNAL = undefined;
  };
  if (AT === 'result') app.events('sums').subscribe(interrupt);
  if (AT === 'deletion') app.states$('totals').subscribe(({ state }) => state === undefined && interrupt());
} };`;

/** The variable `SIGNAL` makes the process send itself that signal, `AT` its first `deletion` or `result`. */
export function writeMeters(directory: string) {
  const [use, plugin] = [join(directory, 'totals.mjs'), join(directory, 'interrupts.mjs')];
  writeFileSync(use, TOTALS);
  writeFileSync(plugin, INTERRUPTS);
  const totals = (factor: number, threads = 0) => ({
    name: 'totals',
    topic: 'readings',
    handler: { use, threads, options: { factor } },
  });
  return { plugins: [plugin], totals };
}
