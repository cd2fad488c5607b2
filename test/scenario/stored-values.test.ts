/** An app's values and sessions on our own ensemble. */

import type { Runtime } from '../../runtime/app/index.ts';
import { start } from '../support/start-runtime.ts';
import { storedValueTests } from '../support/stored-values.ts';
import { suite } from '../support/suite.ts';

const t = suite('scenario/stored values');
let servers: Runtime;

t.before(async () => {
  const ensemble = { replicas: 1, inMemory: true, clientPort: 0, containerCheckIntervalMs: 100 };
  servers = await start({ config: { ensemble }, log() {} });
});
t.after(() => servers.close());
storedValueTests(t, () => servers.connectString);

t.run();
