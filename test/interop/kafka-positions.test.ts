// timeout: 600s
/** Whose groups and offsets an app uses on Apache Kafka. Node.js 20 runs it with version 1 of the client, and later ones with version 2. */

import { testPositions } from '../scenario/kafka-position-claims.ts';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { useRecommendedKafkaClient } from '../support/kafka-client-version.ts';
import { suite } from '../support/suite.ts';

const t = suite(`interop/kafka positions, client ${useRecommendedKafkaClient()}`, { timeoutMs: 240_000 });
const broker = await startApacheKafka();

testPositions(t, broker.address);
t.after(() => broker.stop());

t.run();
