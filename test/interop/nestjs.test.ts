/** The handler and the configuration of docs/kafka-clients.md answer NestJS's own Kafka client. */

import 'reflect-metadata';
import { join } from 'node:path';
import { ClientKafka } from '@nestjs/microservices';
import { lastValueFrom } from 'rxjs';
import { findFreePorts } from '../support/free-ports.ts';
import { makePageProject, readPage } from '../support/page-files.ts';
import { assert, suite } from '../support/suite.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('interop/nestjs');

t('two clients that share the reply topic each get the replies to their own requests', async () => {
  const project = makePageProject(readPage('docs/kafka-clients.md'));
  const [port] = await findFreePorts(1);
  const flags = ['--in-memory', '--replicas', '1', '--client-port', '0', '--kafka-port', String(port)];
  const running = await startThreadkeeper([join(project.path, 'threadkeeper.config.json'), ...flags]);
  const clients = ['a', 'b'].map((name) => {
    const client = { clientId: name, brokers: [`127.0.0.1:${port}`], logLevel: 0 };
    return new ClientKafka({ client, consumer: { groupId: `shop-${name}`, maxWaitTimeInMs: 100 } });
  });
  try {
    for (const client of clients) client.subscribeToResponseOf('price');
    await Promise.all(clients.map((client) => client.connect()));
    const counts = [1, 2, 3, 4, 5, 6];
    // `lastValueFrom` also waits until NestJS knows that no more replies come.
    const replies = counts.map((count) => lastValueFrom((clients[count % 2] as ClientKafka).send('price', { count })));
    assert.equal(
      await Promise.all(replies),
      counts.map((count) => ({ total: count * 4 })),
    );
  } finally {
    await Promise.all(clients.map((client) => client.close()));
    await running.signal('SIGTERM');
    project.remove();
  }
});

t.run();
