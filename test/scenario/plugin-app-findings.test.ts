/** What the log and `status` say about the subscriptions of a plugin's `app`. */

import { defineHandler, definePlugin, type PluginApp } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite("scenario/findings of a plugin's app");
let app: PluginApp;
const idle = defineHandler({ name: 'orders', create: () => ({ handle() {} }) });

function observer(topics: readonly string[], next = (): void => {}) {
  return definePlugin({
    name: 'orders',
    apply(host) {
      idle.apply(host);
      app = host.app;
      for (const topic of topics) host.app.events(topic).subscribe(next);
    },
  });
}

for (const [what, topic, cause, lasts] of [
  ['a subscriber that has thrown once is a finding for a while', 'orders', /topic orders has failed: no screen/, false],
  ['a subscription that keeps failing stays a finding', 'typo', /topic typo has failed/, true],
] as const)
  t(what, async () => {
    const show = (): void => {
      throw new Error('no screen');
    };
    const topology = await testTopology({ handlers: [observer([topic], show)] });
    const findings = async () => (await app.status()).findings?.filter(({ code }) => code === 'plugin-degraded');
    try {
      await topology.publish('orders', { type: 'order' });
      assert.match(JSON.stringify(await findings()), cause);
      await topology.advance(301_000);
      assert.is((await findings())?.length, lasts ? 1 : 0);
    } finally {
      await topology.close();
    }
  });

t('a reload names the topics of which a replaced plugin may miss events', async () => {
  const lines: string[] = [];
  const configOf = () => ({
    ensemble: { inMemory: true, replicas: 1, clientPort: 0 },
    topics: { stored: { propagator: { use: 'log', options: { dedupeMs: 1000 } } } },
    pipelines: [{ name: 'orders', topic: 'orders', handler: observer(['orders', 'stored']) }],
  });
  const runtime = await start({ config: configOf(), log: (_, text) => void lines.push(text) });
  const loss = /replaced plugin orders, so its subscribers miss any events of topic stored that/;
  try {
    await runtime.liveConfig.apply({ content: configOf() });
    assert.match(JSON.stringify((await runtime.status()).findings), loss);
  } finally {
    await runtime.close();
  }
  assert.is(lines.filter((line) => loss.test(line)).length, 1);
});

t.run();
