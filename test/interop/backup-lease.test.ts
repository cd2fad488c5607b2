/** The continuous backup's lease against SeaweedFS (E140): of two machines, only one writes. */

import type { Bank } from '../kills/bank.ts';
import { assert, suite } from '../support/suite.ts';
import { BankSite } from './bank-site.ts';
import { CREDENTIALS } from './seaweedfs.ts';

const t = suite('interop/backup lease', { timeoutMs: 500_000 });
const site = new BankSite(t);

t(
  'a second machine waits for the lease, and takes over from one that is cut off, which then exits and is refused',
  async () => {
    const first = site.startBank('a', { leaseMs: 3_600_000 });
    await first.opens([]);
    await first.advances();
    const second = site.startBank('b', { endpoint: site.seaweed.endpoint });
    await second.until(() => second.stderr.includes('has the lease'));
    await first.advances();
    assert.is(second.stdout, '');

    // The same directory does not wait for that lease, and needs no bucket to start.
    await first.kill9();
    site.store.faultOf = () => 'down';
    const again = site.startBank('a');
    await again.opens(first.progress.at(-1)?.counts ?? []);
    assert.not.match(again.stderr, 'without a check');
    await second.kill9();
    site.store.faultOf = () => null;
    await again.advances();

    site.store.faultOf = () => 'down';
    await again.until(() => again.progress.at(-1)?.problem);
    const standby = site.startBank('b', { endpoint: site.seaweed.endpoint });
    await standby.opens(again.promised);
    await standby.advances();
    assert.not.ok(again.hasEnded);
    site.store.faultOf = () => null;
    assert.is(await again.ended, 1);
    assert.match(again.stderr, 'has taken over the backup');

    const stale = site.startBank('a');
    assert.is(await stale.ended, 1);
    assert.match(stale.stderr, /is older than the backup.*move the directory away/);
    await standby.advances();
  },
);

t('of two empty machines that start at once, exactly one runs', async () => {
  const both = ['a', 'b'].map((machine) => site.startBank(machine, { leaseMs: 3_600_000 }));
  const waiting = await both[0]?.until(() => both.find(({ stderr }) => stderr.includes('has the lease')));
  await both.find((bank) => bank !== waiting)?.advances();
  assert.is(waiting?.stdout, '');
});

t('a start on an empty disk fails with the cause: no conditional writes, a wrong secret, no such bucket', async () => {
  const fails = async (bank: Bank, cause: string): Promise<void> => {
    assert.is(await bank.ended, 1);
    assert.match(bank.stderr, cause);
  };
  site.store.faultOf = () => 'unconditional';
  await fails(site.startBank('a'), 'does not support conditional writes');
  site.store.faultOf = () => null;
  const env = { AWS_SECRET_ACCESS_KEY: `${CREDENTIALS.AWS_SECRET_ACCESS_KEY}-wrong` };
  await fails(site.startBank('a', {}, { env }), '403 SignatureDoesNotMatch');
  await fails(site.startBank('a', { to: 's3://absent/shop' }), '404 NoSuchBucket');
});

t.run();
