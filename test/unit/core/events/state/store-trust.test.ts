/** When a store of keys is trusted, case by case. */

import {
  firstUnreadOf,
  NEW_STORE,
  reasonToRebuild,
  startOffsetOf,
  type TopicFindings,
  type TopicRead,
} from '../../../../../core/events/state/store-trust.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/state/store trust');
const DAY_MS = 86_400_000;
const anchor = { offset: 9, id: 'a' };
const from = { anchor, next: 10, atMs: 0, unreadId: null, losses: '' };
const READ: TopicRead = { purpose: 'load', from, nowMs: 1000, isRetry: false };
const FOUND: TopicFindings = {
  first: anchor,
  end: 20,
  losses: '',
  isGapless: false,
  hasLastCommit: true,
  isComplete: true,
};

const CASES: readonly [string, Partial<TopicRead>, Partial<TopicFindings>, RegExp | null][] = [
  ['the topic has its anchor', {}, {}, null],
  ['an erase has removed what it had not read', {}, { hasRemovals: true }, /erase/],
  ['it has read what a restore has lost', { from: { ...from, anchor: null } }, { end: 0 }, /restore/],
  ['it is new', { from: NEW_STORE, nowMs: DAY_MS }, { first: null, losses: '3-4' }, null],
  ['another record has the offset of its anchor', {}, { first: { offset: 9, id: 'b' } }, /last commit/],
  ['its anchor has moved', { purpose: 'rescan' }, { first: { offset: 10, id: 'a' } }, /last commit/],
  ['the topic ends before its anchor', {}, { first: null }, /last commit/],
  ['the read has found nothing yet', {}, { first: null, hasLastCommit: false, isComplete: false }, null],
  ['the topic lacks its last commit', {}, { hasLastCommit: false }, /last commit/],
  ['it commits during a read', { purpose: 'follow' }, { first: null, hasLastCommit: false }, null],
  ['the topic has a new loss', {}, { losses: '3-4' }, /lost records/],
  ['it was built after the loss', { from: { ...from, losses: '3-4' } }, { losses: '3-4' }, null],
  ['records are lost while it runs', { purpose: 'follow' }, { losses: '3-4' }, null],
  ['it has waited for a loss to be accepted', { purpose: 'follow', isRetry: true }, { losses: '3-4' }, /lost records/],
  ['it is a day behind a topic with gaps', { nowMs: DAY_MS }, {}, /compaction/],
  ['it is a day behind a topic without gaps', { nowMs: DAY_MS }, { isGapless: true }, null],
  ['nothing was written for a day', { nowMs: DAY_MS }, { end: 10 }, null],
  ['it has written every record itself', { purpose: 'anchor', nowMs: DAY_MS }, {}, null],
];

for (const [title, read, found, expected] of CASES) {
  t(`a store is ${expected === null ? 'trusted' : 'rebuilt'} if ${title}`, () => {
    assert.match(reasonToRebuild({ ...READ, ...read }, { ...FOUND, ...found }) ?? 'trusted', expected ?? /^trusted$/);
  });
}

t('a load continues after its anchor, or at the start without one, because a move changes the other offsets', () => {
  const offsetsOf = (read: Partial<TopicRead>) => [startOffsetOf, firstUnreadOf].map((of) => of({ ...READ, ...read }));
  assert.equal(offsetsOf({ from: { ...from, next: 12 } }), [9, 10]);
  assert.equal(offsetsOf({ from: { ...from, anchor: null } }), [0, 0]);
  assert.equal(offsetsOf({ from: { ...from, anchor: null }, firstOffset: 5 }), [4, 5]);
  assert.equal(offsetsOf({ from: { ...from, next: 12 }, purpose: 'follow' }), [12, 12]);
});

t.run();
