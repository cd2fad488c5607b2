/** How the runs per second grow with the processes that share a workflow on Apache Kafka, if its steps wait and `concurrency` is fixed. */

import { GrowingFleet, tickOf } from '../kills/growing-fleet.ts';
import { eventually } from '../support/eventually.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showNumber } from './spread.ts';

const [PARTITIONS, CONCURRENCY, STEPS, STEP_MS] = [12, 20, 2, 500];
const PATIENCE = { withinMs: 120_000, everyMs: 100 };

export async function processesBench({ directory, isQuick, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const runsEach = isQuick ? 40 : 400;
  const rates: number[] = [];
  const options = { partitions: PARTITIONS, handler: { concurrency: CONCURRENCY } };
  await GrowingFleet.use({ ...options, servers: 'apache' }, async (fleet) => {
    for (const count of [1, 2, 3]) {
      const added = await fleet.add();
      for (let round = 0; added.steps.length < 100; round += 1) await runAll(fleet, `warm ${count} ${round}/`, 100, 0);
      const startedMs = performance.now();
      await runAll(fleet, `with ${count}/`, count * runsEach, STEP_MS);
      rates.push((1000 * count * runsEach) / (performance.now() - startedMs));
    }
  });
  const text = [
    '## Several processes',
    showConditions(taken),
    `Runs with ${STEPS} steps that wait ${STEP_MS} ms, with a \`concurrency\` of ${CONCURRENCY}, in ${PARTITIONS} partitions. Apache Kafka and ZooKeeper share the machine. Each row is one burst of ${runsEach} runs per process, from its publish to its last result.`,
    markdownTable([
      ['processes', 'runs per second', 'against one process'],
      ...rates.map((rate, at) => [String(at + 1), showNumber(rate), `${(rate / (rates[0] ?? rate)).toFixed(2)}×`]),
    ]),
  ].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (record) recordSection('processes', text);
}

async function runAll(fleet: GrowingFleet, prefix: string, runs: number, stepMs: number): Promise<void> {
  const ticks = Array.from({ length: runs * STEPS }, (_, at) => {
    const number = at % STEPS;
    return tickOf(prefix + Math.floor(at / STEPS), { number, stepMs, isLast: number === STEPS - 1 });
  });
  await fleet.oldest.call('publish', 'count', ticks);
  // A count makes its process read what the others have committed, so it waits until the last step has started.
  const started = () => fleet.all.flatMap(({ steps }) => steps).filter((step) => step.startsWith(prefix)).length;
  await eventually(async () => started() >= ticks.length && (await fleet.countDone(prefix)) === runs, PATIENCE);
}
