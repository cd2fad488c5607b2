/**
 * What a client of ours may rely on, whatever stands at the other end: the same claims are checked against Apache
 * ZooKeeper and against our own ensemble. Each function takes a way to start servers, registers the tests and runs them.
 */

import { addAccessTests } from './client-suite/access.ts';
import { addBulkTests } from './client-suite/bulk.ts';
import { addCommitTests } from './client-suite/commits.ts';
import { addFailoverTests } from './client-suite/failover.ts';
import { addLastingWatchTests } from './client-suite/lasting-watches.ts';
import { addLinearizableTests } from './client-suite/linearizable.ts';
import { addOperationTests } from './client-suite/operations.ts';
import {
  type AddTest,
  FAILOVER_SESSION_MS,
  type MortalServers,
  type SuiteContext,
  type SuiteServers,
  settle,
} from './client-suite/place.ts';
import { addRetryTests } from './client-suite/retries.ts';
import { addSessionTests } from './client-suite/sessions.ts';
import { addWatchTests } from './client-suite/watches.ts';
import { suite } from './suite.ts';

export type { MortalServers, SuiteServers } from './client-suite/place.ts';

/** Against one server, or an ensemble that stays whole. */
export function clientSuite(name: string, startServers: () => Promise<SuiteServers>): void {
  const t = suite(name);
  addClientTests(settle(t, startServers));
  t.run();
}

/** The same claims, for a suite that has others too. */
export function addClientTests(add: AddTest<SuiteContext>): void {
  addOperationTests(add);
  addLinearizableTests(add);
  addWatchTests(add);
  addSessionTests(add);
  addRetryTests(add);
  addBulkTests(add);
  addAccessTests(add);
  addLastingWatchTests(add);
  addCommitTests(add);
}

/** Against an ensemble whose servers are ended and started again, one at a time. */
export function clientFailoverSuite(name: string, startServers: () => Promise<MortalServers>): void {
  const t = suite(name);
  addFailoverTests(settle(t, startServers, FAILOVER_SESSION_MS));
  t.run();
}
