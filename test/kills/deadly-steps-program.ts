/** `deadly-steps-program.js PIPELINE ORDER…` hides those orders among 300 harmless events, and prints what has become of all. */

import { defineApp } from 'threadkeeper';
import { propertiesOf } from '../../core/kit/properties.ts';
import * as definitions from './deadly-steps.ts';

const [name = '', ...orders] = process.argv.slice(2);
const handlers = Object.values(definitions).filter((one) => one.name === name || one.name === 'neighbour');
// Only a loop may meet the limit, however slow the machine is.
const pipelines = [{ name, stepTimeoutMs: orders.includes('loop') ? 1500 : 300_000 }];
const app = defineApp({
  handlers,
  config: { topics: { [name]: { partitions: 3 } }, pipelines },
  env: {},
  signals: false,
});
const time = '2020-01-01T00:00:00Z';
const events = Array.from({ length: 300 }, (_, at) => ({
  type: 'order',
  partitionkey: `k${at % 10}`,
  time,
  data: 'none',
}));
for (const [at, data] of orders.entries())
  events.splice(100 + 50 * at, 0, { type: 'order', partitionkey: data, time, data });

async function countsOf(pipeline: string): Promise<Record<string, unknown>> {
  const counts: Record<string, unknown> = {};
  await app.catchUp(pipeline);
  for await (const { key, state } of app.states(pipeline)) counts[key] = state;
  return counts;
}

await app.start();
await app.publish(name, events);
// The numbers of replaced threads that the app has answered with meanwhile.
const answers = new Set<number>();
const asking = setInterval(() => app.statusOf(name).then(({ threadRestarts }) => answers.add(threadRestarts)), 50);
await app.catchUp(name);
if (name === 'results') await app.advanceTime(name, Date.parse(time) + 5000);
clearInterval(asking);
const [counts, ofNeighbour] = [await countsOf(name), await countsOf('neighbour')];
const letters = (await app.deadLetters(name)).map(
  ({ event, cause }) => `${propertiesOf(event).partitionkey}: ${cause.message}`,
);
await app.stop();
console.log(JSON.stringify({ counts, ofNeighbour, letters: letters.sort(), answers: [...answers] }));
