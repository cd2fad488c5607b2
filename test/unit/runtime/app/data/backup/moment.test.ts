import { makeZxid, toEpoch, type Zxid } from '../../../../../../core/kit/zxid.ts';
import { committedZxid } from '../../../../../../runtime/app/data/backup/moment.ts';
import type { ReplicaPosition } from '../../../../../../runtime/ensemble/replica/thread-messages.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('app/data/backup/moment');

function at(state: 'leading' | 'following' | 'looking', epoch: number | null, zxid: Zxid): ReplicaPosition {
  const role = {
    state,
    active: epoch !== null,
    leader: null,
    epoch: epoch === null ? null : toEpoch(epoch),
    syncedBy: null,
  };
  return { role, appliedZxid: zxid, durableZxid: zxid };
}

const OLD = makeZxid(1, 3);
const EARLIER = makeZxid(2, 7);
const LATEST = makeZxid(2, 9);

t('the moment has the zxid of a leader that a quorum follows, whatever the others have applied', () => {
  const ahead = at('looking', null, makeZxid(2, 12));
  assert.is(committedZxid([at('following', 2, EARLIER), at('leading', 2, LATEST), ahead], 3), LATEST);
  assert.is(committedZxid([at('leading', 1, OLD), at('leading', 2, LATEST), at('following', 2, LATEST)], 3), LATEST);
  assert.is(committedZxid([at('leading', 1, OLD)], 1), OLD);
});

t('until a new leader commits a txn, the zxid is the first of its epoch', () => {
  assert.is(committedZxid([at('leading', 2, OLD), at('following', 2, OLD)], 3), makeZxid(2, 0));
});

t('there is no moment without the leader, or with one that no quorum follows', () => {
  assert.is(committedZxid([at('following', 2, EARLIER), at('following', 2, EARLIER)], 3), null);
  assert.is(committedZxid([at('leading', 1, OLD), at('following', 2, LATEST)], 3), null);
});

t.run();
