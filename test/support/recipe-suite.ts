/**
 * What users of the recipes may rely on, whatever ensemble stands at the other end: the same claims are checked against
 * our own and against Apache ZooKeeper. Each function takes a way to start servers, registers the tests and runs them.
 */

import {
  type AddTest,
  FAILOVER_SESSION_MS,
  type MortalServers,
  type SuiteContext,
  type SuiteServers,
  settle,
} from './client-suite/place.ts';
import { addBarrierTests } from './recipe-suite/barriers.ts';
import { addRecipeFailoverTests } from './recipe-suite/failover.ts';
import { addLeaderTests } from './recipe-suite/leaders.ts';
import { addLockTests } from './recipe-suite/locks.ts';
import { addNodeTests } from './recipe-suite/nodes.ts';
import { addSharingTests } from './recipe-suite/sharing.ts';
import { addValueTests } from './recipe-suite/values.ts';
import { suite } from './suite.ts';

export function recipeSuite(name: string, startServers: () => Promise<SuiteServers>): void {
  const t = suite(name);
  addRecipeTests(settle(t, startServers));
  t.run();
}

/** The same claims, for a suite that has others too. */
export function addRecipeTests(add: AddTest<SuiteContext>): void {
  addLockTests(add);
  addSharingTests(add);
  addLeaderTests(add);
  addBarrierTests(add);
  addValueTests(add);
  addNodeTests(add);
}

/** Against an ensemble whose servers are ended and started again, one at a time. */
export function recipeFailoverSuite(name: string, startServers: () => Promise<MortalServers>): void {
  const t = suite(name);
  addRecipeFailoverTests(settle(t, startServers, FAILOVER_SESSION_MS));
  t.run();
}
