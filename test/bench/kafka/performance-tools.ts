/** Apache Kafka's own performance tools, and what they print. */

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { fetchKafkaJars } from '../../support/apache-kafka.ts';

const WITHIN_MS = 180_000;

export interface ProducerRun {
  readonly topic: string;
  readonly records: number;
  readonly bytes: number;
  /** Records per second; null: as many as go. */
  readonly rate: number | null;
}

/** Of the second half: until then compilers are at work on both ends. */
export async function runProducer(
  addresses: string,
  { topic, records, bytes, rate }: ProducerRun,
): Promise<{ readonly perSecond: number; readonly p99Ms: number }> {
  const output = await run('ProducerPerformance', [
    ...['--bootstrap-server', addresses, '--topic', topic, '--record-size', `${bytes}`],
    ...['--num-records', `${records}`, '--warmup-records', `${records / 2}`, '--throughput', `${rate ?? -1}`],
    // At a given rate the latency counts: the producer must not add the 5 ms for which it gathers records.
    ...['--command-property', 'acks=all', ...(rate === null ? [] : ['linger.ms=0'])],
  ]);
  const lines = output.split('\n').filter((line) => line.includes('99th'));
  const [, perSecond, p99Ms] = /([\d.]+) records\/sec.* ([\d.]+) ms 99th/.exec(lines.at(-1) ?? '') ?? [];
  if (perSecond === undefined) throw new Error(`ProducerPerformance printed no result:\n${output}`);
  return { perSecond: Number(perSecond), p99Ms: Number(p99Ms) };
}

/** Reads a topic from its beginning. @returns records per second, without the time that joining the group took */
export async function runConsumer(addresses: string, topic: string, records: number): Promise<number> {
  const output = await run('ConsumerPerformance', [
    ...['--bootstrap-server', addresses, '--topic', topic, '--num-records', `${records}`],
    ...['--hide-header', '--timeout', '60000'],
  ]);
  // The last of ten columns is fetch.nMsg.sec.
  const columns = output.split('\n').flatMap((line) => (line.split(',').length === 10 ? [line.split(',')] : []));
  const perSecond = Number(columns.at(-1)?.at(-1));
  if (!(perSecond > 0)) throw new Error(`ConsumerPerformance printed no result:\n${output}`);
  return perSecond;
}

async function run(tool: string, options: readonly string[]): Promise<string> {
  const flags = ['-Xmx512m', '-Dorg.slf4j.simpleLogger.defaultLogLevel=error', '-cp', join(fetchKafkaJars(), '*')];
  const { stdout } = await promisify(execFile)('java', [...flags, `org.apache.kafka.tools.${tool}`, ...options], {
    timeout: WITHIN_MS,
  });
  return stdout;
}
