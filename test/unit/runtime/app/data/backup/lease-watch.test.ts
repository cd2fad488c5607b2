/** When a standby may take a lease: only time in which the holder could have renewed it counts. */

import { type FoundHead, type Head, LeaseWatch } from '../../../../../../runtime/app/data/continuous-backup/lease.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { unchecked } from '../../../../../support/unchecked.ts';

const t = suite('backup/lease watch');
const STANDBY = { id: 'standby' };
const AT_ONCE = { pauseMs: 0, requestMs: 0 };

function found(more: Partial<Head> = {}, { tag = 'a', ageMs = 0 } = {}): FoundHead {
  return { head: unchecked({ holder: 'worker', validMs: 30_000, revision: 7, ...more }), tag, ageMs };
}

function watched(pauseMs: number, head = found()): LeaseWatch {
  const watch = new LeaseWatch();
  watch.look(head, STANDBY, AT_ONCE);
  watch.look(head, STANDBY, { pauseMs, requestMs: 0 });
  return watch;
}

t('a lease is free after a whole lease of silence, and a renewal begins the watch again', () => {
  assert.is(watched(29_000).look(found(), STANDBY, { pauseMs: 900, requestMs: 100 }), 0);
  assert.is(watched(29_000).look(found({}, { tag: 'b' }), STANDBY, { pauseMs: 2000, requestMs: 0 }), 30_000);
});

t("the head's age counts only after a clean stop, because the store may have been down", () => {
  const old = { ageMs: 3_600_000 };
  assert.is(new LeaseWatch().look(found({}, old), STANDBY, AT_ONCE), 30_000);
  assert.is(new LeaseWatch().look(found({ releasedAt: 7 }, old), STANDBY, AT_ONCE), 0);
});

t('after a failure or a request that has hung, the standby watches a whole lease again', () => {
  const failed = watched(29_000);
  failed.onFailure();
  assert.is(failed.look(found(), STANDBY, { pauseMs: 2000, requestMs: 0 }), 30_000);
  assert.is(failed.look(found(), STANDBY, { pauseMs: 2000, requestMs: 0 }), 28_000);
  assert.is(watched(29_000).look(found(), STANDBY, { pauseMs: 2000, requestMs: 9000 }), 30_000);
});

t(
  "with a short lease, a slow response hardly counts, and after an outage the watch outlasts the holder's hanging request",
  () => {
    const short = found({ validMs: 3000 });
    const watch = watched(1000, short);
    assert.is(watch.look(short, STANDBY, { pauseMs: 250, requestMs: 4000 }), 1450);
    watch.onFailure();
    assert.is(watch.look(short, STANDBY, AT_ONCE), 12_000);
  },
);

t('a store that is always slow has no outage, unless its requests time out', () => {
  const getsFree = (slowestMs: number): boolean => {
    const watch = new LeaseWatch();
    const since = { pauseMs: 2000, requestMs: 8 * slowestMs, slowestMs };
    return Array.from({ length: 10 }, () => watch.look(found(), STANDBY, since)).includes(0);
  };
  assert.equal([700, 7000, 10_000].map(getsFree), [true, true, false]);
});

t('a directory takes its own lease at once, also after an outage', () => {
  const watch = new LeaseWatch();
  watch.onFailure();
  assert.is(watch.look(found(), { id: 'worker' }, AT_ONCE), 0);
});

t.run();
