// timeout: 600s
/** examples/service, installed from the packed package, as two processes on Apache ZooKeeper and Apache Kafka. */

import { sharedApacheKafka } from '../support/apache-kafka.ts';
import { startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { eventually } from '../support/eventually.ts';
import { COMPILED, checkService, makeService } from '../support/notary-service.ts';
import { KAFKA_CLIENT } from '../support/packages.ts';
import { suite } from '../support/suite.ts';

const t = suite('interop/service', { timeoutMs: 500_000 });

const { run, install, add, start, killAll, remove } = makeService();
const servers: { stop(): Promise<unknown> }[] = [];
t.after(async () => {
  await killAll();
  await Promise.all([remove(), ...servers.map((server) => server.stop())]);
});

t('two processes share its settings, jobs, lock and leadership, and one outlives the other', async () => {
  await install();
  await add(KAFKA_CLIENT);
  await run('npm', 'run', 'build');
  const zookeeper = await startApacheZooKeeper();
  servers.push(zookeeper);
  const kafka = await sharedApacheKafka();
  const env = { THREADKEEPER_CONFIG: 'cluster.json', ZOOKEEPER: zookeeper.connectString, KAFKA: kafka.address };
  const first = await start(COMPILED, env);
  await eventually(() => first.polls > 0);
  await checkService([first, await start(COMPILED, env)]);
});

t.run();
