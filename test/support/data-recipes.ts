/**
 * The claims about recipes that keep data: caches, queue, partitions, services, configuration, migrations. The same are
 * checked against our own ensemble and against Apache ZooKeeper, whose servers die one after the other.
 */

import { type AddTest, type FailoverContext, settle } from './client-suite/place.ts';
import type { MortalServers } from './client-suite.ts';
import { addCacheTests } from './data-recipes/caches.ts';
import { addConfigTests } from './data-recipes/config.ts';
import { addMigrationTests } from './data-recipes/migrations.ts';
import { addPartitionTests } from './data-recipes/partitions.ts';
import { addQueueTests } from './data-recipes/queue.ts';
import { addServiceTests } from './data-recipes/services.ts';
import { suite } from './suite.ts';

export function dataRecipeSuite(name: string, startServers: () => Promise<MortalServers>): void {
  const t = suite(name);
  addDataRecipeTests(settle(t, startServers));
  t.run();
}

/** The same claims, for a suite that has others too. */
export function addDataRecipeTests(add: AddTest<FailoverContext>): void {
  addCacheTests(add);
  addConfigTests(add);
  addMigrationTests(add);
  addPartitionTests(add);
  addQueueTests(add);
  addServiceTests(add);
}
