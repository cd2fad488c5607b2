/** All processes share one ZooKeeper and one Kafka. That makes them one app. */

import { hostname } from 'node:os';

const { ZOOKEEPER, KAFKA, NAME = hostname() } = process.env;
if (!ZOOKEEPER || !KAFKA) throw new Error('set ZOOKEEPER and KAFKA to their addresses, as host:port');

export const name = NAME;

export const config = {
  ensemble: { name, connect: `${ZOOKEEPER}/videos`, storeDir: `data/${name}` },
  // Each pool can have up to one working process for each partition.
  propagator: { use: 'kafka', options: { brokers: KAFKA, prefix: 'videos.', partitions: 4 } },
};
