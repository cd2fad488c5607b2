/**
 * The `kafka` propagator: stores topics in Apache Kafka, or in any broker that speaks its protocol.
 *
 *     { "use": "kafka", "options": { "brokers": "kafka-1:9092,kafka-2:9092", "partitions": 8 } }
 *
 * [Topics on Apache Kafka](apache-kafka.md) names the client that you must install.
 */

import { definePropagator, hasCode, messageOf, type Propagator, type StepContext } from 'threadkeeper/plugin';
import { type KafkaOptions, options } from './options.ts';

const CLIENT = '@platformatic/kafka';

async function open(chosen: KafkaOptions, context: StepContext): Promise<Propagator> {
  if (context.brokerGroups === undefined)
    throw new Error('the kafka propagator needs the runtime with its ensemble: use memory here');
  const { openKafkaTopic } = await import('./topic.ts').catch((error: unknown) => {
    const isMissing = hasCode(error, 'ERR_MODULE_NOT_FOUND');
    if (!isMissing || !messageOf(error).includes(CLIENT)) throw error;
    throw new Error(`the kafka propagator needs the package ${CLIENT}: npm install ${CLIENT}@2`, {
      cause: error,
    });
  });
  return await openKafkaTopic(chosen, context, await context.brokerGroups());
}

export default definePropagator({ name: 'kafka', options, create: open });
