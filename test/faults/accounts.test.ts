/** The short form of `npm run soak -- accounts`. */

import { accountsRun } from '../support/accounts-run.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/accounts');

t('events in = handled + dead letters + discarded + waiting, in every pipeline and through a kill', async () => {
  const { accounts, faults } = await accountsRun({ events: 2000, seed: 1, rounds: 2 });
  assert.equal(faults, []);
  const causes = (name: string) => Object.keys(accounts.get(name)?.discarded ?? {}).sort();
  assert.equal(causes('window'), ['late', 'too-early']);
  assert.equal(causes('join'), ['late', 'no-key', 'too-early']);
  assert.ok((accounts.get('handler')?.deadLetters ?? 0) > 0);
});

t.run();
