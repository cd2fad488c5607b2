/** Kafka Streams with a broker of its own, as a side of the `streams` benchmark. Its figures include that broker. */

import { execFile } from 'node:child_process';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { fetchKafkaJars, startApacheKafka } from '../../support/apache-kafka.ts';
import {
  checkTotals,
  costFigures,
  expectedTotals,
  type Figures,
  isQuery,
  PARTITIONS,
  QUERIES,
  type Task,
  WINDOW_MS,
} from '../streams/contracts.ts';
import { type NextTurn, runSide } from '../streams/turns.ts';

const SOURCE = resolve(import.meta.dirname, '../../../../test/bench/rivals/WindowCounts.java');
const WARM_UP_ROUNDS = 5;
/** The bids have old times, so retention would delete them. */
const BROKER_CONFIG = { 'log.initial.task.delay.ms': 3_600_000 };
const run = promisify(execFile);

export async function measureKafkaStreams(
  { load, directory, bids, rounds }: Task,
  nextTurn: NextTurn,
): Promise<Figures> {
  if (!isQuery(load)) return {};
  const { title, everyMs, by } = QUERIES[load];
  const classPath = ['-cp', `${join(fetchKafkaJars(), '*')}:${directory}`];
  // In a process of its own, so that the compiler's memory does not count.
  await run('javac', [...classPath, '-proc:none', '-d', directory, SOURCE]);
  const broker = await startApacheKafka({ java: ['-Xmx1g'], config: BROKER_CONFIG });
  try {
    const allRounds = WARM_UP_ROUNDS + rounds;
    const flags = ['-Xmx1g', '-Dorg.slf4j.simpleLogger.defaultLogLevel=error', ...classPath];
    const args = [
      broker.address,
      broker.pid,
      directory,
      WINDOW_MS,
      everyMs,
      bids,
      allRounds,
      PARTITIONS,
      by,
      WARM_UP_ROUNDS,
    ];
    const stdout = await runSide('java', [...flags, 'WindowCounts', ...args.map(String)], nextTurn);
    const { micros, peakMib, ...totals } = JSON.parse(stdout);
    const figures = costFigures(title, micros.slice(WARM_UP_ROUNDS), peakMib);
    // Its new partitions mix the times of the old ones, so it drops many bids as late.
    if (by !== 'auction') {
      const share = totals.count / expectedTotals(load, allRounds * bids).count;
      return { ...figures, [`${title}: bids dropped as late, %`]: [100 * (1 - share)] };
    }
    checkTotals(load, allRounds * bids, totals);
    return figures;
  } finally {
    await broker.stop();
  }
}
