/** A program that consumes a topic over `connectRuntime`, and appends each event's data to a file before it acknowledges it. */

import { appendFileSync } from 'node:fs';
import { connectRuntime } from 'threadkeeper/client';

const [address = '', topic = '', file = ''] = process.argv.slice(2);
const remote = await connectRuntime(address, { connectTimeoutMs: 120_000, log: () => {} });
for await (const { event, ack } of await remote.consumer(topic, { group: 'saver', ack: 'manual', unackedMax: 16 })) {
  appendFileSync(file, `${event.data}\n`);
  void ack();
}
