/** Kafka Streams with a broker of its own, as a side of the `streams` benchmark. Its figures include that broker. */

import { execFile } from 'node:child_process';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { fetchKafkaJars, startApacheKafka } from '../../support/apache-kafka.ts';
import {
  checkTotals,
  costFigures,
  type Figures,
  HOP_MS,
  isQuery,
  PARTITIONS,
  QUERIES,
  type Task,
  WINDOW_MS,
} from '../streams/contracts.ts';
import { type NextTurn, runSide } from '../streams/turns.ts';

const SOURCE = resolve(import.meta.dirname, '../../../../test/bench/rivals/BidQueries.java');
const WARM_UP_ROUNDS = 5;
/** The bids have old times, so retention would delete them. */
const BROKER_CONFIG = { 'log.initial.task.delay.ms': 3_600_000 };
const run = promisify(execFile);

export async function measureKafkaStreams(
  { load, tenfold, directory, bids, rounds }: Task,
  nextTurn: NextTurn,
): Promise<Figures> {
  if (!isQuery(load) || tenfold !== undefined) return {};
  const classPath = ['-cp', `${join(fetchKafkaJars(), '*')}:${directory}`];
  // In a process of its own, so that the compiler's memory does not count.
  await run('javac', [...classPath, '-proc:none', '-d', directory, SOURCE]);
  const broker = await startApacheKafka({ java: ['-Xmx1g'], config: BROKER_CONFIG });
  try {
    const allRounds = WARM_UP_ROUNDS + rounds;
    const flags = [
      '-Xmx1g',
      '--enable-native-access=ALL-UNNAMED',
      '-Dorg.slf4j.simpleLogger.defaultLogLevel=error',
      ...classPath,
    ];
    // A new key mixes the times of the old partitions, and a join may read one input ahead. With a grace of one round, no bid is late.
    const graceMs = ['rekeyed', 'early', 'join'].includes(load) ? bids : 0;
    const settings = {
      ...{ query: load, address: broker.address, brokerPid: broker.pid, directory, partitions: PARTITIONS },
      ...{ windowMs: WINDOW_MS, hopMs: HOP_MS, graceMs, bids, rounds: allRounds, warmUpRounds: WARM_UP_ROUNDS },
    };
    const stdout = await runSide('java', [...flags, 'BidQueries', JSON.stringify(settings)], nextTurn);
    const { micros, peakMib, ...totals } = JSON.parse(stdout);
    // Its final results come that much later.
    checkTotals(load, allRounds * bids - (load === 'rekeyed' ? graceMs : 0), totals);
    return costFigures(QUERIES[load].title, micros.slice(WARM_UP_ROUNDS), peakMib);
  } finally {
    await broker.stop();
  }
}
