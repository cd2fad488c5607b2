import type { Stat } from '../../../../../core/ensemble/jute/stat.ts';
import type { ZnodeCommit } from '../../../../../runtime/client/operations/following.ts';
import { childrenStep, znodeStep } from '../../../../../runtime/client/watches/commit-steps.ts';
import type { ChildrenState, ZnodeState } from '../../../../../runtime/client/watches/observe.ts';
import { makeStat } from '../../../../support/scripted-servers.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('client/commit steps');

const ABSENT: ZnodeState = { type: 'absent', path: '/a', data: null, stat: null };
const MOMENT = { since: 10, lastZxid: 99 };

function present(stat: Partial<Stat>): ZnodeState {
  return { type: 'present', path: '/a', data: Buffer.from('x'), stat: makeStat(stat) };
}

function named(names: readonly string[], stat: Partial<Stat>): ChildrenState {
  return { type: 'present', path: '/p', children: names, stat: makeStat(stat) };
}

function told(commit: ZnodeCommit | null): string {
  if (commit === null) return 'nothing';
  const { zxid, coalesced, changes } = commit;
  return `${zxid}${coalesced ? ' coalesced' : ''} ${changes.map(({ type, path }) => `${type} ${path}`).join(', ')}`;
}

t('the first state is reported if it is newer than since, and never as the next commit', () => {
  assert.is(told(znodeStep(null, present({ czxid: 3, mzxid: 10 }), MOMENT)), 'nothing');
  assert.is(told(znodeStep(null, present({ czxid: 3, mzxid: 11 }), MOMENT)), '11 coalesced changed /a');
  assert.is(told(znodeStep(null, present({ czxid: 11, mzxid: 12 }), MOMENT)), '12 coalesced created /a');
  assert.is(told(znodeStep(null, ABSENT, MOMENT)), '99 coalesced deleted /a');
  assert.is(told(znodeStep(null, ABSENT, { ...MOMENT, since: undefined })), 'nothing');
});

t('a version that is the next one is a single commit; every other step may be more', () => {
  const before = present({ czxid: 3, mzxid: 11, version: 4 });
  assert.is(told(znodeStep(before, present({ czxid: 3, mzxid: 15, version: 5 }), MOMENT)), '15 changed /a');
  assert.is(told(znodeStep(before, present({ czxid: 3, mzxid: 15, version: 6 }), MOMENT)), '15 coalesced changed /a');
  assert.is(told(znodeStep(before, present({ czxid: 15, mzxid: 15, version: 5 }), MOMENT)), '15 coalesced created /a');
  assert.is(told(znodeStep(before, ABSENT, MOMENT)), '99 coalesced deleted /a');
  assert.is(told(znodeStep(ABSENT, present({ czxid: 15, mzxid: 15 }), MOMENT)), '15 coalesced created /a');
  assert.is(told(znodeStep(before, before, MOMENT)), 'nothing');
  assert.is(told(znodeStep(ABSENT, ABSENT, MOMENT)), 'nothing');
});

t('the first step lists all names, later ones the difference; it is one commit only if cversion says so', () => {
  const before = named(['a', 'b'], { pzxid: 12, cversion: 2 });
  assert.is(told(childrenStep(null, named(['a'], { pzxid: 10 }), MOMENT)), 'nothing');
  assert.is(told(childrenStep(null, before, MOMENT)), '12 coalesced created /p/a, created /p/b');
  assert.is(told(childrenStep(before, named(['a', 'b', 'c'], { pzxid: 13, cversion: 3 }), MOMENT)), '13 created /p/c');
  assert.is(told(childrenStep(before, named(['b'], { pzxid: 15, cversion: 5 }), MOMENT)), '15 coalesced deleted /p/a');
  assert.is(
    told(childrenStep(before, named(['b', 'c'], { pzxid: 14, cversion: 4 }), MOMENT)),
    '14 coalesced deleted /p/a, created /p/c',
  );
  const gone: ChildrenState = { type: 'absent', path: '/p', children: null, stat: null };
  assert.is(told(childrenStep(before, gone, MOMENT)), '99 coalesced deleted /p, deleted /p/a, deleted /p/b');
  assert.is(told(childrenStep(gone, named(['a'], { pzxid: 20 }), MOMENT)), '20 coalesced created /p, created /p/a');
});

t.run();
