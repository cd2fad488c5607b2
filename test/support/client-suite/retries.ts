/** The claims about calls that are repeated by a retry policy. */

import { eventually } from '../eventually.ts';
import { assert } from '../suite.ts';
import { type AddTest, codeOf, rejectsWith, type SuiteContext } from './place.ts';

const CUTS = 5;

export function addRetryTests(t: AddTest<SuiteContext>): void {
  t(
    'with a retry policy, reads and writes by version go on over lost connections, and each version is made once',
    async ({ openThroughProxy, root, proxy }) => {
      const client = openThroughProxy({ retry: { type: 'forever', firstDelayMs: 5, delayMsMax: 50 } });
      const attempts: string[] = [];
      client.onRetry(({ operation, path, error }) => attempts.push(`${operation} ${path} ${error.code}`));
      let cuts = 0;
      let version = 0;
      const cutting = (async () => {
        while (cuts < CUTS) {
          const before = version;
          await eventually(() => version > before + 2 && client.server !== null);
          proxy.cut();
          cuts += 1;
        }
      })();
      while (cuts < CUTS || client.server === null) {
        const { stat } = await client.getData(root);
        // A write in doubt was made, or was not; the next read tells.
        assert.ok(stat.version === version || stat.version === version + 1, `${stat.version} after ${version}`);
        version = stat.version;
        try {
          version = (await client.setData(root, 'x', { version })).version;
        } catch (error) {
          assert.is(codeOf(error), 'BAD_VERSION');
          assert.is(error instanceof Error && 'applied' in error && error.applied, 'unknown');
        }
      }
      await cutting;
      for (const attempt of attempts) assert.match(attempt, new RegExp(`^[gs]etData ${root} CONNECTION_LOSS$`));
    },
  );

  t('a create in doubt is not repeated', async ({ openThroughProxy, root, proxy }) => {
    const client = openThroughProxy({ retry: { type: 'forever', firstDelayMs: 5 } });
    await client.connected();
    proxy.freeze();
    const lost = rejectsWith(client.create(`${root}/a`), 'CONNECTION_LOSS');
    const read = client.getData(root);
    await new Promise((resolve) => setImmediate(resolve));
    proxy.refuse();
    await lost;
    proxy.restore();
    // Asked again by itself.
    assert.ok(await read);
  });
}
