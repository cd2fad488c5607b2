/**
 * The `kafka` propagator: topics of Apache Kafka, or of any broker that speaks its protocol.
 *
 *     { "use": "kafka", "options": { "brokers": "kafka-1:9092,kafka-2:9092", "partitions": 8 } }
 *
 * Install its client beside Threadkeeper: `npm install @platformatic/kafka@2` on Node.js 22.22, 24.6 or newer, and version 1 on
 * Node.js 20.19.4 or newer.
 *
 * Events are Kafka records by the CloudEvents binding, so other programs read and write the same topics, and equal keys meet in one
 * partition. A record without CloudEvents headers becomes an event whose type is the topic's name. Consumer groups are Kafka's: its
 * tools show members and lag, and reset the offsets of a group that has stopped. How far a group has come is in ZooKeeper, so a
 * handler's znodes, the events that it emits and its offsets are one transaction, as with `log`.
 *
 * With a password and TLS:
 *
 *     { "brokers": "kafka:9093", "tls": {}, "sasl": { "username": "ada", "passwordFile": "kafka-password" } }
 */

import { definePropagator, type Propagator, type StepContext } from 'threadkeeper/plugin';
import { type KafkaOptions, options } from './options.ts';

const CLIENT = '@platformatic/kafka';
const VERSION = Number.parseInt(process.versions.node, 10) < 22 ? 1 : 2;

async function open(chosen: KafkaOptions, context: StepContext): Promise<Propagator> {
  if (context.brokerGroups === undefined)
    throw new Error('the kafka propagator needs the runtime with its ensemble: use memory here');
  const { openKafkaTopic } = await import('./topic.ts').catch((error: unknown) => {
    const isMissing = error instanceof Error && 'code' in error && error.code === 'ERR_MODULE_NOT_FOUND';
    if (!isMissing || !error.message.includes(CLIENT)) throw error;
    throw new Error(`the kafka propagator needs the package ${CLIENT}: npm install ${CLIENT}@${VERSION}`, {
      cause: error,
    });
  });
  const groups = await context.brokerGroups();
  (await import('./client.ts')).readAllCodecs(groups.decompress);
  return await openKafkaTopic(chosen, context, groups);
}

export default definePropagator({ name: 'kafka', options, create: open });
