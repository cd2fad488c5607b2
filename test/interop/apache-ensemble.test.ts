/**
 * Our client and our recipes on three servers of Apache ZooKeeper, which are killed meanwhile. They are of version 3.9: the
 * servers of 3.8 come to hold different trees when their leader dies under writes (ZOOKEEPER-4712, ZOOKEEPER-4785), and a lock
 * whose removal one of them has lost stops its whole line.
 */

import { apache39ClassPath } from '../support/apache-39.ts';
import { startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { addFailoverTests } from '../support/client-suite/failover.ts';
import { settle } from '../support/client-suite/place.ts';
import { addDataRecipeTests } from '../support/data-recipes.ts';
import { eventually } from '../support/eventually.ts';
import { IS_LONG_RUN } from '../support/long-run.ts';
import { addRecipeFailoverTests } from '../support/recipe-suite/failover.ts';
import { assert, suite } from '../support/suite.ts';

/** No test waits for it; on a busy machine the death of Apache's leader takes long. */
const SESSION_MS = 60_000;

async function startServers() {
  const config = { maxSessionTimeout: SESSION_MS };
  const ensemble = await startApacheZooKeeper({
    classPath: apache39ClassPath(),
    serverCount: 3,
    tickTimeMs: 1000,
    config,
  });
  const modes = () => Promise.all(ensemble.servers.map((_, index) => ensemble.mode(index)));
  return {
    connectString: ensemble.connectString,
    modes,
    // The leader's death ends the connections of all clients. Each further death costs the start of a Java process.
    victims: async () => (IS_LONG_RUN ? [0, 1, 2] : [await leaderBy(modes)]),
    kill: (index: number) => ensemble.kill9(index),
    restart: (index: number) => ensemble.restart(index),
    revive: () => ensemble.revive(),
    stop: () => ensemble.stop(),
  };
}

async function leaderBy(modes: () => Promise<readonly (string | undefined)[]>): Promise<number> {
  return (await eventually(async () => (await modes()).indexOf('leader') + 1, { everyMs: 100 })) - 1;
}

const t = suite('interop/three servers of Apache ZooKeeper');
const add = settle(t, startServers, SESSION_MS);

add('they elect one leader, survive its SIGKILL and take it back', async ({ servers }) => {
  const before = await servers.modes();
  assert.equal(before.toSorted(), ['follower', 'follower', 'leader']);
  const leader = before.indexOf('leader');
  await servers.kill(leader);
  await eventually(async () => (await servers.modes()).includes('leader'), { everyMs: 100 });
  await servers.restart(leader);
  assert.equal((await servers.modes()).sort(), ['follower', 'follower', 'leader']);
});

addFailoverTests(add);
addRecipeFailoverTests(add);
addDataRecipeTests(add);
t.run();
