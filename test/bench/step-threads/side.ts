/** A process that works off backlogs with one number of threads, checks its totals, and prints its figures. */

import { monitorEventLoopDelay } from 'node:perf_hooks';
import { defineApp } from 'threadkeeper';
import { cpuMsByThread, rssMib } from '../process-cost.ts';
import { publish, timeAt, workOff } from '../streams/backlogs.ts';
import { add, bidAt, checkTotals, PARTITIONS } from '../streams/contracts.ts';
import { waitForTurn } from '../streams/turns.ts';
import { task, totals } from './definition.ts';

const { title, threads, bids, repeats, directory } = task;
const config = { ensemble: { dataDir: directory, clientPort: 0 }, topics: { bids: { partitions: PARTITIONS } } };
const app = defineApp({ cwd: directory, config, handlers: [totals] });
const figures: Record<string, number[]> = {};
let published = 0;

function note(row: string, figure: number): void {
  figures[`${title}: ${row}`] = [...(figures[`${title}: ${row}`] ?? []), figure];
}

async function publishBids(count: number): Promise<void> {
  await publish(app, 'bids', count, (at) => {
    const data = bidAt(published + at);
    return { type: 'bid', partitionkey: String(data.auction), time: timeAt(published + at), data };
  });
  published += count;
}

async function measureRound(): Promise<void> {
  const delays = monitorEventLoopDelay({ resolution: 1 });
  const before = cpuMsByThread();
  const startMs = performance.now();
  delays.enable();
  const micros = await workOff(app, ['totals']);
  delays.disable();
  note('events per second', (1000 * bids) / (performance.now() - startMs));
  note('µs of all threads for each event', micros / bids);
  noteThreads(before);
  note("the host's p99, ms", delays.percentile(99) / 1e6);
}

/** The threads of the steps are the busiest besides the app's. */
function noteThreads(before: ReadonlyMap<number, number>): void {
  const used = new Map(Array.from(cpuMsByThread(), ([id, ms]) => [id, (1000 * (ms - (before.get(id) ?? 0))) / bids]));
  note("µs of the app's thread", used.get(process.pid) ?? 0);
  used.delete(process.pid);
  const busiest = [...used.values()].sort((a, b) => b - a).slice(0, threads);
  for (const [at, micros] of busiest.entries()) note(`µs of thread ${at + 1}`, micros);
}

await app.start();
await publishBids(100);
await workOff(app, ['totals']);
note('MiB after the first events', rssMib([process.pid]));
await publishBids(bids);
await workOff(app, ['totals']);
for (let round = 0; round < repeats; round += 1) {
  await waitForTurn();
  await publishBids(bids);
  await measureRound();
}
note('peak MiB', process.resourceUsage().maxRSS / 1024);
const kept = { count: 0, price: 0 };
for await (const { state } of app.states(totals)) if (state !== undefined) add(kept, state);
checkTotals('scan', published, kept);
console.log(`\n${JSON.stringify(figures)}`);
process.exit(0);
