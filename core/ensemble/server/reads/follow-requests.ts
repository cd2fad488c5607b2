/**
 * Requests of the extension `follow`: a client gets every commit that concerns a path, from a zxid on. First come the
 * commits since that zxid, from the tree's history, in portions between which others are served; then the reply. The
 * client's next requests wait for the reply. So a client that has seen a reply with a zxid has all commits up to there.
 */

import type { JuteReader } from '../../../kit/jute-reader.ts';
import type { Zxid } from '../../../kit/zxid.ts';
import { Permission } from '../../jute/acl.ts';
import {
  beginFollowedCommit,
  checkedZxid,
  FollowMode,
  FollowOutcome,
  type FollowRequest,
  readFollowRequest,
  readUnfollowRequest,
  SINCE_NOW,
  writeFollowedChange,
  writeFollowResponse,
} from '../../jute/follow.ts';
import { type CommitFollower, concerns, type FollowTarget } from '../../tree/commit-followers.ts';
import type { Commit, CommittedChange } from '../../tree/commit-history.ts';
import type { DataTree } from '../../tree/data-tree.ts';
import type { CatchUp, Connection } from '../connections/connection.ts';
import { beginReply, refuse } from './read-replies.ts';

/** A frame ends at this size, and the commit continues in the next one. A single change is never split. */
const FRAME_BYTES = 512 * 1024;

/**
 * A place that one connection follows. Checks each change against the client's identities, and writes the allowed ones
 * into the connection's output, in frames that all our clients accept. A commit is written when it is applied: after
 * its watch events, and before any reply that shows it.
 */
class ConnectionFollower implements CommitFollower {
  readonly id: number;
  readonly place: FollowTarget;
  readonly #connection: Connection;
  readonly #since: Zxid;

  /** @param since  the last zxid that the client knows; may be ahead of this replica */
  constructor(connection: Connection, { id, mode, path }: FollowRequest, since: Zxid) {
    this.#connection = connection;
    this.#since = since;
    this.id = id;
    this.place = { mode, path };
  }

  onCommit(commit: Commit, changes: readonly CommittedChange[]): void {
    if (this.#connection.phase !== 'established' || commit.zxid <= this.#since) return;
    const allowed = changes.filter((change) => this.#mayRead(change));
    for (let from = 0; from < allowed.length;) from = this.#writeFrame(commit, allowed, from);
  }

  // The parent's ACL protects the names of its children, as with watches.
  #mayRead({ path, acl, parentAcl }: CommittedChange): boolean {
    const isChild = this.place.mode === FollowMode.children && path !== this.place.path;
    return this.#connection.isAllowed(isChild ? parentAcl : acl, Permission.read);
  }

  /** @returns the index at which the next frame begins */
  #writeFrame({ zxid, timeMs }: Commit, changes: readonly CommittedChange[], from: number): number {
    const to = this.#endOfFrame(changes, from);
    const { output } = this.#connection;
    const start = this.#connection.beginFrame();
    const countAt = beginFollowedCommit(output, { id: this.id, zxid, timeMs, more: to < changes.length });
    output.patchInt(countAt, to - from);
    for (const change of changes.slice(from, to)) this.#writeChange(change);
    this.#connection.endFrame(start);
    return to;
  }

  #endOfFrame(changes: readonly CommittedChange[], from: number): number {
    let bytes = 0;
    for (let at = from; at < changes.length; at++) {
      const change = changes[at];
      bytes += change === undefined ? 0 : change.end - change.start;
      if (bytes > FRAME_BYTES) return Math.max(at, from + 1);
    }
    return changes.length;
  }

  /** In mode `children`, only names are sent: the client may not be allowed to read the data. */
  #writeChange({ type, path, bytes, start, end }: CommittedChange): void {
    const { output } = this.#connection;
    if (this.place.mode !== FollowMode.children) return output.writeSlice(bytes, start, end);
    writeFollowedChange(output, { type, path, version: 0, data: null });
  }
}

/** About a millisecond's work. */
const PORTION_COMMITS = 1000;
/** Per connection; more are refused with THROTTLED_OP. */
const FOLLOWED_MAX = 1000;

/** If it takes more than one portion, the connection keeps the rest. @throws JuteError */
export function answerFollow(tree: DataTree, connection: Connection, xid: number, body: JuteReader): void {
  const request = readFollowRequest(body);
  const since = request.since === SINCE_NOW ? tree.lastProcessedZxid : checkedZxid(request.since);
  stopFollowing(tree, connection, request.id);
  if (connection.followedPlaces.size >= FOLLOWED_MAX) return refuse(tree, connection, xid, 'THROTTLED_OP');
  const followed = new ConnectionFollower(connection, request, since);
  const catchUp = new FollowCatchUp({ tree, connection, xid, followed, since });
  if (!catchUp.advance()) connection.catchUp = catchUp;
}

/** Unknown ids are not an error: the place may already be gone. */
export function answerUnfollow(tree: DataTree, connection: Connection, xid: number, body: JuteReader): void {
  stopFollowing(tree, connection, readUnfollowRequest(body));
  connection.reply(xid, tree.lastProcessedZxid, 0);
}

/** The connection was closed. */
export function stopAllFollowing(tree: DataTree, connection: Connection): void {
  for (const followed of connection.followedPlaces.values()) tree.commitFollowers.remove(followed);
  connection.followedPlaces.clear();
}

function stopFollowing(tree: DataTree, connection: Connection, id: number): void {
  const followed = connection.followedPlaces.get(id);
  if (followed === undefined) return;
  tree.commitFollowers.remove(followed);
  connection.followedPlaces.delete(id);
}

interface FollowCatchUpParts {
  readonly tree: DataTree;
  readonly connection: Connection;
  readonly xid: number;
  readonly followed: ConnectionFollower;
  /** The last commit that was sent, or that the client knew. */
  readonly since: Zxid;
}

class FollowCatchUp implements CatchUp {
  readonly #parts: FollowCatchUpParts;
  #sentTo: Zxid;

  constructor(parts: FollowCatchUpParts) {
    this.#parts = parts;
    this.#sentTo = parts.since;
  }

  /** Handles one portion. @returns whether it was the last, and the reply has been written */
  advance(): boolean {
    const { tree, connection, followed } = this.#parts;
    let left = PORTION_COMMITS;
    const sentTo = tree.history.read(this.#sentTo, PORTION_COMMITS, (commit) => {
      left -= 1;
      this.#send(commit);
    });
    // The history does not reach back that far, or has dropped commits between two portions.
    if (sentTo === null) return this.#reply(FollowOutcome.compacted, tree.history.oldest);
    this.#sentTo = sentTo;
    if (left === 0) return false;
    // Nothing was applied in between, so from here on commits are sent as they come.
    tree.commitFollowers.add(followed);
    connection.followedPlaces.set(followed.id, followed);
    return this.#reply(FollowOutcome.following, tree.lastProcessedZxid);
  }

  #send(commit: Commit): void {
    const { followed } = this.#parts;
    const changes = commit.changes.filter((change) => concerns(followed.place, change));
    if (changes.length > 0) followed.onCommit(commit, changes);
  }

  #reply(outcome: number, zxid: Zxid): true {
    const { tree, connection, xid } = this.#parts;
    const start = beginReply(tree, connection, xid);
    writeFollowResponse(connection.output, { outcome, zxid });
    connection.endFrame(start);
    return true;
  }
}
