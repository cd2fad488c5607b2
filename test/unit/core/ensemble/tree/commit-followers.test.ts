import { OPEN_ACL } from '../../../../../core/ensemble/jute/acl.ts';
import { FollowMode } from '../../../../../core/ensemble/jute/follow.ts';
import { EventType } from '../../../../../core/ensemble/jute/request.ts';
import {
  type CommitFollower,
  CommitFollowers,
  concerns,
  type FollowTarget,
} from '../../../../../core/ensemble/tree/commit-followers.ts';
import type { Commit, CommittedChange } from '../../../../../core/ensemble/tree/commit-history.ts';
import { toZxid } from '../../../../../core/kit/zxid.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('tree/commit-followers');

const NAMES: Readonly<Record<number, string>> = {
  [EventType.nodeCreated]: 'created',
  [EventType.nodeDeleted]: 'deleted',
  [EventType.nodeDataChanged]: 'changed',
};

function change(type: number, path: string): CommittedChange {
  return { type, path, acl: OPEN_ACL, parentAcl: OPEN_ACL, bytes: new Uint8Array(0), start: 0, end: 0 };
}

function commit(...changes: CommittedChange[]): Commit {
  return { zxid: toZxid(1), timeMs: 0, changes };
}

function follower(place: FollowTarget): CommitFollower & { readonly log: string[] } {
  const log: string[] = [];
  const onCommit = (_: Commit, changes: readonly CommittedChange[]): void => {
    log.push(changes.map(({ type, path }) => `${NAMES[type]} ${path}`).join(', '));
  };
  return { place, log, onCommit };
}

const EVERYTHING = ['/', '/a', '/a/b', '/a/b/c', '/ab', '/z'].flatMap((path) =>
  [EventType.nodeCreated, EventType.nodeDeleted, EventType.nodeDataChanged].map((type) => change(type, path)),
);

t('each mode reports the changes that concern it, and no others', () => {
  const table = new CommitFollowers();
  const data = follower({ mode: FollowMode.data, path: '/a' });
  const children = follower({ mode: FollowMode.children, path: '/a' });
  const tree = follower({ mode: FollowMode.tree, path: '/a' });
  for (const each of [data, children, tree]) table.add(each);
  for (const each of EVERYTHING) table.notify(commit(each));
  assert.equal(data.log, ['created /a', 'deleted /a', 'changed /a']);
  assert.equal(children.log, ['created /a', 'deleted /a', 'created /a/b', 'deleted /a/b']);
  assert.equal(tree.log, [
    ...data.log,
    'created /a/b',
    'deleted /a/b',
    'changed /a/b',
    'created /a/b/c',
    'deleted /a/b/c',
    'changed /a/b/c',
  ]);
});

t('a commit is reported once, with all changes that concern the follower, in order', () => {
  const table = new CommitFollowers();
  const root = follower({ mode: FollowMode.tree, path: '/' });
  const children = follower({ mode: FollowMode.children, path: '/' });
  table.add(root);
  table.add(children);
  table.notify(
    commit(
      change(EventType.nodeCreated, '/a'),
      change(EventType.nodeDataChanged, '/a'),
      change(EventType.nodeDeleted, '/z'),
    ),
  );
  assert.equal(root.log, ['created /a, changed /a, deleted /z']);
  assert.equal(children.log, ['created /a, deleted /z']);
});

t('`concerns` and `notify` agree on every change', () => {
  for (const mode of Object.values(FollowMode)) {
    for (const path of ['/', '/a', '/a/b', '/ab', '/none']) {
      const table = new CommitFollowers();
      const each = follower({ mode, path });
      table.add(each);
      for (const one of EVERYTHING) {
        const before = each.log.length;
        table.notify(commit(one));
        assert.is(each.log.length > before, concerns(each.place, one), `${mode} ${path} ${one.type} ${one.path}`);
      }
    }
  }
});

t('a removed follower gets nothing more, and the others are unaffected', () => {
  const table = new CommitFollowers();
  const first = follower({ mode: FollowMode.data, path: '/a' });
  const second = follower({ mode: FollowMode.data, path: '/a' });
  table.add(first);
  table.add(second);
  table.remove(first);
  table.remove(first);
  assert.is(table.count, 1);
  table.notify(commit(change(EventType.nodeDataChanged, '/a')));
  assert.equal([first.log.length, second.log.length], [0, 1]);
});

t.run();
