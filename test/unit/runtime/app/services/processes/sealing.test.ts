/** The messages between processes stay in the ensemble's logs, so only their receiver must be able to read them. */

import { Sealer } from '../../../../../../runtime/app/services/processes/sealing.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/app/services/processes/sealing');

t('the receiver opens a message, and a later session cannot', () => {
  const [sender, receiver] = [new Sealer(), new Sealer()];
  const stored = sender.seal({ key: 'ada' }, receiver.publicKey);
  assert.equal(receiver.open(stored), { message: { key: 'ada' }, sender: sender.publicKey });
  assert.throws(() => new Sealer().open(stored), /unable to authenticate/);
});

t.run();
