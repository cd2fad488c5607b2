/**
 * The `kafka` propagator: stores topics in Apache Kafka, or in any broker that speaks its protocol.
 *
 *     { "use": "kafka", "options": { "brokers": "kafka-1:9092,kafka-2:9092", "partitions": 8 } }
 *
 * Install the Kafka client in your project: `npm install @platformatic/kafka@2` on Node.js 22.22, 24.6 or newer, and version 1 on
 * Node.js 20.19.4 or newer.
 *
 * Events are stored as Kafka records using the CloudEvents binding, so other programs can read and write the same topics, and equal keys go
 * to the same partition. A record without CloudEvents headers becomes an event whose type is the topic's name. Pipelines use Kafka's
 * consumer groups, so Kafka's tools show their members and lag, and can reset the offsets of a stopped group. A group's progress is stored
 * in ZooKeeper, so a handler's znode changes, emitted events and offsets are committed in one transaction, as with `log`.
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
  return await openKafkaTopic(chosen, context, await context.brokerGroups());
}

export default definePropagator({ name: 'kafka', options, create: open });
