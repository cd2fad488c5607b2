/** An app's values and sessions on Apache ZooKeeper. */

import { type ApacheEnsemble, startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { storedValueTests } from '../support/stored-values.ts';
import { suite } from '../support/suite.ts';

const t = suite('interop/stored values');
let servers: ApacheEnsemble;

t.before(async () => {
  const config = { minSessionTimeout: 4000, maxSessionTimeout: 40_000 };
  servers = await startApacheZooKeeper({ config, systemProperties: { 'znode.container.checkIntervalMs': 100 } });
});
t.after(() => servers.stop());
storedValueTests(t, () => servers.connectString);

t.run();
