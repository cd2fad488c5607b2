// timeout: 600s
/** Whose groups and offsets an app uses on Apache Kafka. */

import { testPositions } from '../scenario/kafka-position-claims.ts';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { suite } from '../support/suite.ts';

const t = suite('interop/kafka positions', { timeoutMs: 240_000 });
const broker = await startApacheKafka();

testPositions(t, broker.address);
t.after(() => broker.stop());

t.run();
