/** A process that measures one side of the benchmark `live-event` in the folder of its second argument, and prints its cost. */

import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { MessagePort } from 'node:worker_threads';
import { filter, firstValueFrom, share } from 'rxjs';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { importEntry } from '../../support/releases.ts';
import { spreadOf } from '../spread.ts';
import type { LiveCost, LiveLoad } from './live-event.ts';

const EVERY_MS = 100;
const SITES = 5;
const [json = '', folder = ''] = process.argv.slice(2);
const load: LiveLoad = JSON.parse(json);
const { start } = await importEntry<typeof import('threadkeeper')>(load.root, '.');
const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(load.root, './streams');

let posted = 0;
const { postMessage } = MessagePort.prototype;
MessagePort.prototype.postMessage = function (this: MessagePort, ...args: unknown[]) {
  posted += 1;
  Reflect.apply(postMessage, this, args);
};

const counts = definePipeline('counts', (from) => {
  const hits = from('hits');
  const keyed = load.merges ? hits.keyBy((hit) => String(propertiesOf(hit).site)) : hits;
  return keyed.scan((count) => count + 1, 0).keep();
});
const ensemble = { dataDir: join(folder, 'data'), replicas: 1, clientPort: 0 };
const config: object = { ensemble, propagator: 'log', topics: { hits: { partitions: 4 } }, pipelines: [counts] };
const runtime = await start({ config, cwd: folder, env: {}, log() {} });
const changes = runtime.states$('counts').pipe(share());
changes.subscribe();
let sent = 0;

async function send(): Promise<void> {
  const [site, count] = [`s${sent % SITES}`, Math.floor(sent / SITES) + 1];
  const isOfEvent = (change: unknown) => propertiesOf(change).key === site && propertiesOf(change).state === count;
  sent += 1;
  const arriving = firstValueFrom(changes.pipe(filter(isOfEvent)));
  await Promise.all([runtime.publish('hits', { type: 'hit', partitionkey: site, data: { site } }), arriving]);
}

while (sent < load.warmUp) await send();
const messages: number[] = [];
const before = process.cpuUsage();
while (messages.length < load.singles) {
  const postedBefore = posted;
  await Promise.all([send(), pause(EVERY_MS)]);
  messages.push(posted - postedBefore);
}
const { user, system } = process.cpuUsage(before);
const cost: LiveCost = { messages: spreadOf(messages)?.median ?? 0, cpuMs: (user + system) / 1000 / load.singles };
await runtime.stop();
console.log(JSON.stringify(cost));
process.exit(0);
