/** The last commits to the znodes of a test topology, numbered like zxids. Leaves out the runtime's own znodes. */

import type { TreeChange, TreeCommit } from '../../core/hooks/tree-access.ts';
import { CompactedError } from '../../core/kit/errors.ts';
import { Fifo } from '../../core/kit/fifo.ts';

const COMMITS_MAX = 10_000;
/** Under `/model` are the high watermarks and offsets of the topology's log. */
const OWN = /^\/(zookeeper|threadkeeper|model\/topics|model\/groups)(\/|$)|^\/model$/;

export function isOwnPath(path: string): boolean {
  return OWN.test(path);
}

export function parentOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/')) || '/';
}

export class MapHistory {
  /** Of the last commit. */
  zxid = 0;
  /** The time of commits. A topology sets its own clock. */
  now = (): number => 0;
  /** By path: the commit that created the znode, the last that wrote it, and the last that changed its list of children. */
  readonly czxids = new Map<string, number>();
  readonly mzxids = new Map<string, number>();
  readonly pzxids = new Map<string, number>();
  readonly listeners = new Set<() => void>();
  readonly #commits = new Fifo<TreeCommit>();

  add(all: readonly TreeChange[]): void {
    const changes = all.filter(({ path }) => !isOwnPath(path));
    if (changes.length === 0) return;
    this.zxid += 1;
    const { zxid } = this;
    for (const { type, path } of changes) {
      if (type === 'deleted') for (const zxids of [this.czxids, this.mzxids, this.pzxids]) zxids.delete(path);
      else this.mzxids.set(path, zxid);
      if (type === 'created') for (const zxids of [this.czxids, this.pzxids]) zxids.set(path, zxid);
      if (type !== 'changed') this.pzxids.set(parentOf(path), zxid);
    }
    this.#commits.push({ zxid, timeMs: this.now(), changes });
    if (this.#commits.size > COMMITS_MAX) this.#commits.shift();
    for (const listener of this.listeners) listener();
  }

  /** The remembered changes of a znode, from its last creation on. */
  lifeOf(path: string): readonly TreeChange[] {
    const createdZxid = this.czxids.get(path);
    if (createdZxid === undefined) return [];
    const commits = this.after(Math.max(createdZxid - 1, this.zxid - this.#commits.size), path);
    return commits.flatMap(({ changes }) => changes.filter((change) => change.path === path));
  }

  /** @throws CompactedError if some are forgotten */
  after(since: number, path: string): readonly TreeCommit[] {
    const { size } = this.#commits;
    const oldestZxid = this.zxid - size;
    if (since < oldestZxid) throw new CompactedError(path, { since, oldestZxid });
    return Array.from(
      { length: this.zxid - since },
      (_, at) => this.#commits.peek(since - oldestZxid + at) ?? [],
    ).flat();
  }
}

const histories = new WeakMap<object, MapHistory>();

/** It is no member of `MapZnodes`, because users have no need of it. */
export function historyOf(znodes: object): MapHistory {
  const history = histories.getOrInsertComputed(znodes, () => new MapHistory());
  return history;
}
