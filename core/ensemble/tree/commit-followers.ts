/**
 * Tracks which clients follow which paths. As each commit is applied, every affected follower gets one call with all
 * changes that affect it (a multi is one commit).
 *
 *     mode      reports
 *     data      the znode: created, changed, deleted
 *     children  the znode: created, deleted; its children: created, deleted
 *     tree      the znode and every descendant: created, changed, deleted
 *
 * Deletions are reported whatever their cause: a client, the end of a session, or the removal of an empty container.
 * Changes of an ACL are not reported, as with watches. The follower checks itself which changes its client may see.
 */

import { parentOf } from '../../kit/path.ts';
import { FollowMode } from '../jute/follow.ts';
import { EventType } from '../jute/request.ts';
import type { Commit, CommittedChange } from './commit-history.ts';

export interface FollowTarget {
  readonly mode: FollowMode;
  readonly path: string;
}

/** A path that a client's connection follows. `onCommit` must not change the tree. */
export interface CommitFollower {
  readonly place: FollowTarget;
  onCommit(commit: Commit, changes: readonly CommittedChange[]): void;
}

type Registry = Map<string, Set<CommitFollower>>;

export class CommitFollowers {
  readonly #registries: Readonly<Record<FollowMode, Registry>> = {
    [FollowMode.data]: new Map(),
    [FollowMode.children]: new Map(),
    [FollowMode.tree]: new Map(),
  };
  #count = 0;

  get count(): number {
    return this.#count;
  }

  /** Each follower is added once. */
  add(follower: CommitFollower): void {
    const { mode, path } = follower.place;
    const registry = this.#registries[mode];
    const others = registry.get(path);
    if (others === undefined) registry.set(path, new Set([follower]));
    else others.add(follower);
    this.#count += 1;
  }

  /** Does nothing if it was not added. */
  remove(follower: CommitFollower): void {
    const { mode, path } = follower.place;
    const registry = this.#registries[mode];
    const followers = registry.get(path);
    if (followers?.delete(follower) !== true) return;
    this.#count -= 1;
    if (followers.size === 0) registry.delete(path);
  }

  notify(commit: Commit): void {
    const notified = new Map<CommitFollower, CommittedChange[]>();
    for (const change of commit.changes) this.#collect(change, notified);
    for (const [follower, changes] of notified) follower.onCommit(commit, changes);
  }

  #collect(change: CommittedChange, notified: Map<CommitFollower, CommittedChange[]>): void {
    const { path } = change;
    const { [FollowMode.data]: data, [FollowMode.children]: children, [FollowMode.tree]: tree } = this.#registries;
    addAll(data.get(path), change, notified);
    if (change.type !== EventType.nodeDataChanged && children.size > 0) {
      addAll(children.get(path), change, notified);
      if (path !== '/') addAll(children.get(parentOf(path)), change, notified);
    }
    if (tree.size === 0) return;
    for (let at = path; ; at = parentOf(at)) {
      addAll(tree.get(at), change, notified);
      if (at.length <= 1) return;
    }
  }
}

/**
 * Whether a change affects a followed path. Must agree with `CommitFollowers.notify`, which does this for many paths at
 * once.
 */
export function concerns({ mode, path }: FollowTarget, change: CommittedChange): boolean {
  switch (mode) {
    case FollowMode.data:
      return change.path === path;
    case FollowMode.children:
      if (change.type === EventType.nodeDataChanged) return false;
      return change.path === path || (change.path !== '/' && parentOf(change.path) === path);
    case FollowMode.tree:
      return path === '/' || change.path === path || change.path.startsWith(`${path}/`);
  }
}

function addAll(
  followers: ReadonlySet<CommitFollower> | undefined,
  change: CommittedChange,
  notified: Map<CommitFollower, CommittedChange[]>,
): void {
  if (followers === undefined) return;
  for (const follower of followers) {
    const changes = notified.get(follower);
    if (changes === undefined) notified.set(follower, [change]);
    else changes.push(change);
  }
}
