/**
 * Commits as observables: everything that happens to a path after a zxid, each commit once and in order, even after
 * lost connections and changes of leader. Threadkeeper's replicas report each commit. Servers of Apache ZooKeeper do
 * not, so with them the commits are computed from the states that can be read.
 *
 * Cold: each subscription starts at its own `since`. They complete when the client is closed. They error with COMPACTED
 * if the servers no longer have all commits after `since`, and with SESSION_EXPIRED when the session is lost. To continue
 * without a gap, subscribe on a new client with the zxid of the last commit.
 */

import type { Subscriber } from 'rxjs';
import type { EnsembleError } from '../../../core/kit/errors.ts';
import { Observable } from '../../kit/rxjs.ts';
import type { Client } from '../client.ts';
import { checkSince, type FollowedPlace, type ZnodeCommit } from '../operations/following.ts';
import { checkPath } from '../requests/path.ts';
import { isClosing } from '../session/session-states.ts';
import { childrenStep, type StepZxids, znodeStep } from './commit-steps.ts';
import { watchChildren, watchZnode } from './observe.ts';
import { TreeMirror } from './tree-mirror.ts';

/** @throws EnsembleError BAD_ARGUMENTS at once, not at the subscription */
export function watchCommits(client: Client, place: CommitSelection): Observable<ZnodeCommit> {
  checkPath(place.path);
  checkSince(place.path, place.since);
  return new Observable((subscriber) => {
    const connecting = new AbortController();
    subscriber.add(() => connecting.abort());
    begin(client, place, subscriber, connecting.signal).catch((error: unknown) => {
      if (subscriber.closed) return;
      if (isClosing(client, error)) subscriber.complete();
      else subscriber.error(error);
    });
  });
}

/** Which of the two ways applies depends on the server. */
async function begin(
  client: Client,
  place: CommitSelection,
  subscriber: Subscriber<ZnodeCommit>,
  signal: AbortSignal,
): Promise<void> {
  // The connection may be lost again before this continues.
  do await client.connected({ signal });
  while (client.server === null && !subscriber.closed);
  if (subscriber.closed) return;
  if (client.supports('follow')) subscriber.add(follow(client, place, subscriber));
  else subscriber.add(coalescedCommits(client, place).subscribe(subscriber));
}

function follow(
  client: Client,
  { path, place, since }: CommitSelection,
  subscriber: Subscriber<ZnodeCommit>,
): () => void {
  const listener = {
    onCommit: (commit: ZnodeCommit) => subscriber.next(commit),
    onEnd: (error: EnsembleError | null) => (error === null ? subscriber.complete() : subscriber.error(error)),
  };
  return client.followCommits(path, listener, { place, since });
}

interface CommitSelection {
  readonly place: FollowedPlace;
  readonly path: string;
  /** undefined: from now on. */
  readonly since: number | undefined;
}

/**
 * For servers that only report that something has changed: the differences between the states that are read, marked if
 * commits may have been skipped. The last state is never skipped. The first difference contains everything that exists,
 * unless `since` shows that it is already known.
 */
function coalescedCommits(client: Client, { place, path, since }: CommitSelection): Observable<ZnodeCommit> {
  switch (place) {
    case 'data':
      return steps(client, since, watchZnode(client, path), znodeStep);
    case 'children':
      return steps(client, since, watchChildren(client, path), childrenStep);
    case 'tree':
      return new Observable((subscriber) => mirrorTree(client, { path, since }, subscriber));
  }
}

function steps<State>(
  client: Client,
  since: number | undefined,
  states: Observable<State>,
  stepTo: (before: State | null, state: State, zxids: StepZxids) => ZnodeCommit | null,
): Observable<ZnodeCommit> {
  return new Observable((subscriber) => {
    let before: State | null = null;
    return states.subscribe({
      next: (state) => {
        const commit = stepTo(before, state, { since, lastZxid: client.lastZxid });
        before = state;
        if (commit !== null) subscriber.next(commit);
      },
      error: (error: unknown) => subscriber.error(error),
      complete: () => subscriber.complete(),
    });
  });
}

/** Without `since` the first walk is only what later steps start from. */
function mirrorTree(
  client: Client,
  { path, since }: { readonly path: string; readonly since: number | undefined },
  subscriber: Subscriber<ZnodeCommit>,
): () => void {
  let isFirst = true;
  const mirror = new TreeMirror(client, path, {
    onCommit: (commit) => {
      if (!isFirst || since !== undefined) subscriber.next(commit);
      isFirst = false;
    },
    onEnd: (error) => {
      if (error === null || isClosing(client, error)) subscriber.complete();
      else subscriber.error(error);
    },
  });
  return () => mirror.stop();
}
