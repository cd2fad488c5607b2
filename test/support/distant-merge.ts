/** A merge whose Kafka and ensemble are behind a slow link. One more runtime serves both. */

import type { App, defineApp } from 'threadkeeper';
import { findFreePorts } from './free-ports.ts';
import { SlowLink } from './slow-link.ts';
import { start } from './start-runtime.ts';
import { makeTemporaryDirectory } from './temporary-directory.ts';

const MERGE = { use: 'merge', options: { inputs: [{ topic: 'in', key: 'data.bidder' }] } };
const AT_ONCE = 1000;

export type DistantMerge = Awaited<ReturnType<typeof openDistantMerge>>;

/** The pipeline `m` gives the events of the topic `in` a new key, in the topic `out`. It begins paused. */
export async function openDistantMerge(define: typeof defineApp, partitions: number) {
  const directory = makeTemporaryDirectory('distant-merge');
  const [kafkaPort = 0] = await findFreePorts(1);
  const link = new SlowLink();
  const brokers = `127.0.0.1:${await link.open(kafkaPort)}`;
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaAdvertised: brokers };
  const server = await start({ config: { ensemble }, log() {} });
  const flow: object = { topics: { in: {} }, pipelines: [{ name: 'm', topic: 'out', generator: MERGE }] };
  const config = {
    ensemble: { connect: `127.0.0.1:${await link.open(server.clientPorts[0] ?? 0)}/app`, name: 'merging' },
    propagator: { use: 'kafka', options: { brokers, partitions } },
    ...flow,
  };
  const app: App = define({ config, cwd: directory.path, env: {}, signals: false, log() {} });
  await app.pause('m');
  return {
    app,
    server,
    link,
    /** The bids have the numbers from 0 on, one in each millisecond. */
    async publish(count: number): Promise<void> {
      for (let from = 0; from < count; from += AT_ONCE) {
        const bids = Array.from({ length: AT_ONCE }, (_, at) => bidOf(from + at));
        await server.eventLog().then((log) => log.publish('in', bids));
      }
    },
    async close(): Promise<void> {
      link.delayMs = 0;
      await app.stop();
      await link.close();
      await server.close();
      directory.remove();
    },
  };
}

function bidOf(number: number) {
  const time = new Date(Date.UTC(2020, 0, 1) + number).toISOString();
  return { type: 'bid', partitionkey: `auction-${number % 100}`, time, data: { number, bidder: number % 1000 } };
}
