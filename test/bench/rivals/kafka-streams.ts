/** Kafka Streams with a broker of its own, as a side of the `streams` benchmark. Its figures include that broker. */

import { execFile } from 'node:child_process';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { fetchKafkaJars, startApacheKafka } from '../../support/apache-kafka.ts';
import { checkCounted, EVERY_MS, type Figures, type Task, WINDOW_MS, windowFigures } from '../streams/contracts.ts';

const SOURCE = resolve(import.meta.dirname, '../../../../test/bench/rivals/WindowCounts.java');
const WARM_UP_ROUNDS = 5;
/** The bids have old times, so retention would delete them. */
const BROKER_CONFIG = { 'log.initial.task.delay.ms': 3_600_000 };
const run = promisify(execFile);

export async function measureKafkaStreams({ load, directory, bids, rounds }: Task): Promise<Figures> {
  if (load !== 'tumbling' && load !== 'hopping') return {};
  const classPath = ['-cp', `${join(fetchKafkaJars(), '*')}:${directory}`];
  // In a process of its own, so that the compiler's memory does not count.
  await run('javac', [...classPath, '-proc:none', '-d', directory, SOURCE]);
  const broker = await startApacheKafka({ java: ['-Xmx1g'], config: BROKER_CONFIG });
  try {
    const allRounds = WARM_UP_ROUNDS + rounds;
    const flags = ['-Xmx1g', '-Dorg.slf4j.simpleLogger.defaultLogLevel=error', ...classPath];
    const args = [broker.address, broker.pid, directory, WINDOW_MS, EVERY_MS[load], bids, allRounds];
    const { stdout } = await run('java', [...flags, 'WindowCounts', ...args.map(String)]);
    const { micros, peakMib, counted } = JSON.parse(stdout);
    checkCounted(load, allRounds * bids, counted);
    return windowFigures(load, micros.slice(WARM_UP_ROUNDS), peakMib);
  } finally {
    await broker.stop();
  }
}
