/** Whose groups and offsets an app uses on Kafka. Our port is the broker. */

import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { suite } from '../support/suite.ts';
import { testPositions } from './kafka-position-claims.ts';

const t = suite('scenario/kafka positions', { timeoutMs: 180_000 });
const [kafkaPort = 0] = await findFreePorts(1);
const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
const server = await start({ config: { ensemble }, log() {} });

testPositions(t, `127.0.0.1:${kafkaPort}`);
t.after(() => server.close());

t.run();
