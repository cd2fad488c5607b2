import { toEpoch, toZxid } from '../../../../../core/kit/zxid.ts';
import { committedZxid } from '../../../../../runtime/app/backup/moment.ts';
import type { ReplicaPosition } from '../../../../../runtime/ensemble/replica/thread-messages.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('app/backup/moment');

function at(state: 'leading' | 'following' | 'looking', epoch: number | null, zxid: number): ReplicaPosition {
  const role = {
    state,
    active: epoch !== null,
    leader: null,
    epoch: epoch === null ? null : toEpoch(epoch),
    syncedBy: null,
  };
  return { role, appliedZxid: toZxid(zxid), durableZxid: toZxid(zxid) };
}

t('the moment has the zxid of a leader that a quorum follows, whatever the others have applied', () => {
  assert.is(committedZxid([at('following', 2, 7), at('leading', 2, 9), at('looking', null, 12)], 3), 9);
  assert.is(committedZxid([at('leading', 1, 3), at('leading', 2, 9), at('following', 2, 9)], 3), 9);
  assert.is(committedZxid([at('leading', 1, 4)], 1), 4);
});

t('there is no moment without the leader, or with one that no quorum follows', () => {
  assert.is(committedZxid([at('following', 2, 7), at('following', 2, 7)], 3), null);
  assert.is(committedZxid([at('leading', 1, 7), at('following', 2, 9)], 3), null);
});

t.run();
