/** The entry to Kafka's port of the event log. */

export { type ApiName, apis } from '../../core/events/kafka/apis.ts';
export { changeTopicConfigs, topicConfigFault } from '../../core/events/kafka/connection/configs.ts';
export { KafkaErrorCode } from '../../core/events/kafka/error-code.ts';
export { KafkaController } from './kafka-api/controller/kafka-controller.ts';
export { openKafka } from './kafka-api/open-kafka.ts';
