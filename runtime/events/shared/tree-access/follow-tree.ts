/**
 * Pulls every commit in a subtree. Commits gather in a bounded buffer. If it fills up, the session expires or the
 * connection drops, the rest is fetched from the replica's history. So a slow or late consumer misses nothing that some
 * replica still has, and gets a CompactedError otherwise.
 */

import type { Clock } from '../../../../core/hooks/steps.ts';
import type { FollowedPlace, TreeCommit } from '../../../../core/hooks/tree-access.ts';
import { EnsembleError } from '../../../../core/kit/errors.ts';
import type { Client } from '../../../client/client.ts';
import type { ZnodeCommit } from '../../../client/operations/following.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import { checkTreePath, isSystemPath, type TreeSessions } from './tree-sessions.ts';

/** How often the place that was reached is reported while nothing changes. */
export const PROGRESS_MS = 5000;
export const COMMITS_MAX = 1024;
/** The approximate size limit for their changes. A single commit may be larger. */
export const COMMIT_BYTES_MAX = 8 << 20;
/** About what a change takes in addition to its path and data. */
const CHANGE_BYTES = 100;

export async function* followTree(
  sessions: TreeSessions,
  { path, since }: FollowedPlace,
  signal: AbortSignal,
): AsyncGenerator<readonly TreeCommit[]> {
  checkTreePath(path);
  let from = since;
  while (!signal.aborted) {
    const following = await sessions.with((client) => new CommitStream(client, { path, since: from }), signal);
    try {
      for (;;) {
        const commits = await following.take(sessions.clock, signal);
        if (commits === null) break;
        from = commits.at(-1)?.zxid ?? from;
        yield commits;
      }
    } finally {
      following.stop();
    }
  }
}

/** One stretch of commits: from a zxid until the buffer is full, the session ends, or the consumer stops. */
class CommitStream {
  readonly #buffer = new CommitBuffer();
  readonly #stop: () => void;
  #reached = (): number => -1;
  #reported: number;
  #end: { readonly error: EnsembleError | null } | null = null;
  #wake: () => void = () => undefined;

  constructor(client: Pick<Client, 'followCommits'>, { path, since }: FollowedPlace) {
    this.#reported = since;
    const listener = {
      onBegin: (reached: () => number) => {
        this.#reached = reached;
      },
      onCommit: (commit: ZnodeCommit) => this.#onCommit(commit),
      onEnd: (error: EnsembleError | null) => {
        this.#end = { error };
        this.#wake();
      },
    };
    this.#stop = client.followCommits(path, listener, { place: 'tree', since });
  }

  /** At least one commit. Null: continue with a new `CommitStream`, or the signal was aborted. @throws CompactedError and others */
  async take(clock: Clock, signal: AbortSignal): Promise<readonly TreeCommit[] | null> {
    while (!signal.aborted) {
      const commits = this.#buffer.take();
      if (commits.length > 0) return this.#report(commits);
      if (this.#buffer.isFull) return null;
      if (this.#end !== null) return this.#atEnd(this.#end.error);
      const reached = await this.#untilCommits((late) => clock.wait(PROGRESS_MS, late), signal);
      if (reached > this.#reported) return this.#report([{ zxid: reached, timeMs: null, changes: [] }]);
    }
    return null;
  }

  /** Idempotent. */
  stop(): void {
    this.#stop();
  }

  #report(commits: readonly TreeCommit[]): readonly TreeCommit[] {
    this.#reported = commits.at(-1)?.zxid ?? this.#reported;
    return commits;
  }

  /** An expired session ends this stretch only. */
  #atEnd(error: EnsembleError | null): null {
    if (error === null) throw new EnsembleError('SESSION_EXPIRED', null, 'the client was closed');
    if (error.code === 'SESSION_EXPIRED') return null;
    throw error;
  }

  #onCommit({ zxid, timeMs, changes }: ZnodeCommit): void {
    const shown = changes.filter(({ path }) => !isSystemPath(path));
    if (shown.length === 0) return;
    this.#buffer.push({ zxid, timeMs, changes: shown });
    if (this.#buffer.isFull) this.#stop();
    this.#wake();
  }

  /** @returns up to which zxid everything was reported if the time is over first; -1 for new commits */
  async #untilCommits(timeOver: (signal: AbortSignal) => Promise<void>, signal: AbortSignal): Promise<number> {
    const over = new AbortController();
    const arrival = new Promise<false>((resolve) => {
      this.#wake = () => resolve(false);
    });
    const late = withAnySignal([signal, over.signal], (until) => timeOver(until)).then(
      () => true,
      () => false,
    );
    const isLate = await Promise.race([late, arrival]);
    over.abort();
    return isLate && this.#buffer.isEmpty && this.#end === null ? this.#reached() : -1;
  }
}

/**
 * Commits that wait for the consumer. Once it is full it takes no more: following stops, and continues from where the buffer ends
 * when that is taken. So a slow consumer costs neither memory nor commits.
 */
export class CommitBuffer {
  #commits: TreeCommit[] = [];
  #bytes = 0;
  #isFull = false;

  /** True from the commit that reached a bound until the end: a new buffer continues from its zxid. */
  get isFull(): boolean {
    return this.#isFull;
  }

  get isEmpty(): boolean {
    return this.#commits.length === 0;
  }

  /** Commits that arrive after the buffer fills up are dropped. */
  push(commit: TreeCommit): void {
    if (this.#isFull) return;
    this.#commits.push(commit);
    for (const { path, data } of commit.changes) this.#bytes += CHANGE_BYTES + path.length + (data?.length ?? 0);
    this.#isFull = this.#commits.length >= COMMITS_MAX || this.#bytes >= COMMIT_BYTES_MAX;
  }

  /** All that wait, in order. */
  take(): readonly TreeCommit[] {
    const taken = this.#commits;
    this.#commits = [];
    this.#bytes = 0;
    return taken;
  }
}
