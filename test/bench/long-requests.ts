/** How long one long request keeps other clients waiting, on our replicas and on Apache ZooKeeper's. */

import { MessageChannel, Worker } from 'node:worker_threads';
import { connect, type ObservableClient } from '../../runtime/client/index.ts';
import { type ControlLink, openControl } from '../../runtime/kit/bus/control.ts';
import type { Bystanders, Waits } from './bystanders.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection, writeSamples } from './record.ts';
import { apacheZooKeeper } from './rivals/apache-zookeeper.ts';
import type { Side } from './sides/side.ts';
import { threadkeeper } from './sides/threadkeeper.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

/** As many creates as a reply of a megabyte has room for. */
const OPS = 11_500;
const PARENT = '/many';
const PATHS = Array.from({ length: OPS }, (_, index) => `${PARENT}/${index.toString(36)}`);
/** Not the parent: Apache ZooKeeper takes the digest of a parent's data again for each child. */
const LARGE = '/large';
const MEGABYTE = new Uint8Array(1_000_000);

const createAll = (client: ObservableClient, mode: 'persistent' | 'ephemeral') =>
  client.multi(PATHS.map((path) => ({ type: 'create', path, mode })));

/** One session sends these in this order, which leaves the tree as it was. */
const REQUESTS: Readonly<Record<string, (client: ObservableClient) => Promise<unknown>>> = {
  'setData of a megabyte': (client) => client.setData(LARGE, MEGABYTE),
  [`multi of ${OPS} creates`]: (client) => createAll(client, 'persistent'),
  [`getChildren of ${OPS}`]: (client) => client.getChildren(PARENT),
  [`multi of ${OPS} deletes`]: (client) => client.multi(PATHS.map((path) => ({ type: 'delete', path }))),
  [`multi of ${OPS} ephemeral creates`]: (client) => createAll(client, 'ephemeral'),
  'the end of their session': (client) => client.close(),
};

export async function longRequestsBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const ours = await measureSide(threadkeeper, options);
  const theirs = await measureSide(apacheZooKeeper, options);
  const show = (rounds: readonly Waits[][], row: number, kind: keyof Waits): string =>
    showSpread(spreadOf(rounds.flatMap((waits) => waits[row]?.[kind] ?? [])));
  const text = [
    '## How long a long request keeps others waiting',
    showConditions(taken),
    `- three durable servers; another thread reads and writes on each, one request at a time. Its longest wait in each of ${options.repeats} rounds, the first ones after the start included`,
    markdownTable([
      ['ms, during', 'a read', 'a write', 'a read, Apache', 'a write, Apache'],
      ...Object.keys(REQUESTS).map((name, row) => [
        name,
        ...[ours, theirs].flatMap((rounds) => [show(rounds, row, 'readMs'), show(rounds, row, 'writeMs')]),
      ]),
    ]),
  ].join('\n\n');
  process.stdout.write(`${text}\n`);
  writeSamples('long-requests', { conditions: taken, ours, theirs });
  if (options.record) recordSection('long-requests', text);
}

async function measureSide(side: Side, { directory, repeats }: BenchOptions): Promise<Waits[][]> {
  const running = await side.launch(directory);
  const { port1, port2 } = new MessageChannel();
  const worker = new Worker(new URL('./bystanders.js', import.meta.url), { workerData: port2, transferList: [port2] });
  try {
    await running.ready();
    const bystanders = openControl<Bystanders>(port1);
    await bystanders.call('start', running.servers, [PARENT, LARGE]);
    const rounds: Waits[][] = [];
    while (rounds.length < repeats) rounds.push(await measureRound(connect(running.servers.join()), bystanders));
    return rounds;
  } finally {
    await worker.terminate();
    await running.close();
  }
}

async function measureRound(client: ObservableClient, bystanders: ControlLink<Bystanders>): Promise<Waits[]> {
  const waits: Waits[] = [];
  await client.sync('/');
  for (const send of Object.values(REQUESTS)) {
    await bystanders.call('takeLongestWaits');
    await send(client);
    waits.push(await bystanders.call('takeLongestWaits'));
  }
  return waits;
}
