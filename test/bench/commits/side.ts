/** A process that measures one row of the `commits` benchmark on one side, and prints its cost. */

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { entryFile } from '../../support/releases.ts';
import { openWorkflowCall } from '../rivals/openworkflow.ts';
import { counted } from './counters.ts';
import { type Call, type Cost, resultBytesOf, type Side, type Work } from './works.ts';

const { work, side, dataDir }: { work: Work; side: Side; dataDir: string } = JSON.parse(process.argv[2] ?? '');

async function checkoutCall({ steps, emits, isInline }: Work): Promise<Call> {
  const urlOf = (path: string): string => pathToFileURL(join(side.path, 'dist', path)).href;
  const { defineApp }: typeof import('threadkeeper') = await import(pathToFileURL(entryFile(side.path, '.')).href);
  // Each checkout has these files, and they import its own plugins.
  const name = steps === undefined ? 'counter' : 'long-run';
  const file = urlOf(`test/bench/keys/${name}.js`);
  const config = { ensemble: { dataDir }, pipelines: emits ? [{ name: 'commands', topic: 'commands' }] : [] };
  const app = defineApp({ handlers: [isInline ? (await import(file)).default : new URL(file)], config });
  return async (number) => {
    const key = String(steps === undefined ? (number * 7919) % 10_000 : number);
    const bytes = resultBytesOf(steps ?? 0);
    const data = steps === undefined ? { key, add: 1, ...(emits && { forward: [{ key }] }) } : { steps, bytes };
    const reply = await app.request(name, { type: 'start', partitionkey: key, data }, { timeoutMs: 600_000 });
    if (steps !== undefined && reply !== steps * bytes) throw new Error(`run ${key} has the result ${reply}`);
  };
}

async function load(call: Call, first: number): Promise<void> {
  let next = first;
  const caller = async (): Promise<void> => {
    while (next < first + work.calls) await call(next++);
  };
  await Promise.all(Array.from({ length: work.callers }, caller));
}

function totals(): Omit<Cost, 'rssMiB'> {
  const { user, system } = process.cpuUsage();
  return { ...counted(), cpuMs: (user + system) / 1000, ms: performance.now() };
}

const call = await (side.kind === 'checkout' ? checkoutCall(work) : openWorkflowCall(side.path, dataDir, work));
await load(call, 0);
const before = totals();
await load(call, work.calls);
const count = work.calls * (work.steps ?? 1);
const costs = Object.entries(totals()).map(([name, total]) => [name, (total - Reflect.get(before, name)) / count]);
console.log(JSON.stringify({ ...Object.fromEntries(costs), rssMiB: process.memoryUsage.rss() / 2 ** 20 }));
process.exit(0);
