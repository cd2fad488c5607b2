/**
 * Time travel over a replica's files: the tree at a zxid, the zxid at a time, the difference between two states, and
 * who last changed a znode. It blocks while it reads, so it runs in a thread of its own or in a command.
 *
 * `end` is always the last txn to show. A replica passes the last one that it has applied, because its log may also
 * contain uncommitted txns. Errors: CompactedError for a state before the oldest snapshot, EnsembleError BAD_ARGUMENTS
 * for one after `end`, LogCorruptionError for damaged files.
 */

import { BlameScan } from '../../../core/ensemble/history/blame-scan.ts';
import type { DiffRow, HistoryAnswer } from '../../../core/ensemble/history/past-records.ts';
import { RangeDiff } from '../../../core/ensemble/history/range-diff.ts';
import { baseFor, oldestReadable } from '../../../core/ensemble/history/reach.ts';
import { changesOf } from '../../../core/ensemble/history/txn-changes.ts';
import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import type { Stat } from '../../../core/ensemble/jute/stat.ts';
import type { DataTree } from '../../../core/ensemble/tree/data-tree.ts';
import type { TreeOptions } from '../../../core/ensemble/tree/tree-state.ts';
import { CompactedError, EnsembleError } from '../../../core/kit/errors.ts';
import { counterOf, formatZxid, ZXID_ZERO, type Zxid } from '../../../core/kit/zxid.ts';
import type { FileSystem } from '../../kit/files/file-system.ts';
import { DataDirectoryError } from '../../kit/files/storage-errors.ts';
import { HistoryFiles } from './history-files.ts';
import type { HistoryDirectories } from './replica-place.ts';

interface HistoryReaderOptions {
  readonly fileSystem: FileSystem;
  readonly place: HistoryDirectories;
  readonly tree?: TreeOptions;
  /** Default: `PAST_TREES`. */
  readonly trees?: Partial<PastTreesLimits>;
}

/** The states that can be read. */
export interface HistorySpan {
  readonly oldestZxid: Zxid;
  /** Milliseconds since 1970; null if the log no longer has that txn. */
  readonly oldestTime: number | null;
  readonly lastZxid: Zxid;
}

export interface DiffQuestion {
  readonly from: Zxid;
  readonly to: Zxid;
  /** Only this znode and its descendants. */
  readonly path: string;
}

export class HistoryReader {
  readonly #files: HistoryFiles;
  readonly #trees: PastTrees;
  readonly #directory: string;

  constructor({ fileSystem, place, tree, trees }: HistoryReaderOptions) {
    this.#files = new HistoryFiles(fileSystem, place, tree);
    this.#trees = new PastTrees(trees);
    this.#directory = place.snapshots;
  }

  /** The last txn, committed or not. */
  lastZxid(): Zxid {
    return this.#files.retryIfPurged(() => this.#files.lastZxid());
  }

  span(end: Zxid): HistorySpan {
    return this.#files.retryIfPurged(() => {
      const oldestZxid = oldestReadable(this.#files.snapshots(end));
      if (oldestZxid === null) throw new DataDirectoryError(this.#directory, 'it has no usable snapshot');
      return { oldestZxid, oldestTime: this.#timeOf(oldestZxid), lastZxid: end };
    });
  }

  /**
   * The last txn with a time up to `time`. Leaders' clocks may differ, so a later txn can have an earlier time; it
   * still counts.
   */
  zxidAt(time: number, end: Zxid): Zxid {
    return this.#files.retryIfPurged(() => {
      const span = this.span(end);
      let found: Zxid | null = span.oldestZxid === ZXID_ZERO ? ZXID_ZERO : null;
      this.#files.readHeaders(span.oldestZxid, end, (header) => {
        if (header.time <= time) found = header.zxid;
      });
      if (found === null) throw new CompactedError(null, span);
      return found;
    });
  }

  /** The tree at `zxid`. It is valid until the next call, and must not be changed. */
  treeAt(zxid: Zxid, end: Zxid): DataTree {
    return this.#files.retryIfPurged(() => {
      const target = this.#lastTxnAt(zxid, end);
      const tree = this.#rewind(target, end);
      this.#advance(tree, target);
      this.#trees.keep(tree);
      return tree;
    });
  }

  /** Sorted by path. */
  diff(question: DiffQuestion, end: Zxid): readonly DiffRow[] {
    const { from: first, to: last, path } = question;
    if (first > last)
      throw new EnsembleError('BAD_ARGUMENTS', null, `${formatZxid(first)} comes after ${formatZxid(last)}`);
    return this.#files.retryIfPurged(() => {
      const from = this.#lastTxnAt(first, end);
      const to = this.#lastTxnAt(last, end);
      const tree = this.#rewind(from, end);
      this.#advance(tree, from);
      const diff = new RangeDiff(path);
      this.#files.readTxns({ after: from, upTo: to }, ({ header, txn }) => {
        diff.take(
          header,
          changesOf(header, txn, (session) => tree.ephemeralsOf(session)),
          (each) => aclAt(tree, each),
        );
        tree.apply(header, txn, false);
      });
      tree.lastProcessedZxid = to;
      this.#trees.keep(tree);
      return diff.rows().map(({ lastAcl, ...change }) => ({
        change,
        acl: change.type === 'deleted' ? lastAcl : aclAt(tree, change.path),
      }));
    });
  }

  /** @param present  the znode's Stat at `end`; null: it does not exist */
  blame(path: string, present: Stat | null, end: Zxid): HistoryAnswer & { readonly type: 'blame' } {
    return this.#files.retryIfPurged(() => {
      const scan = new BlameScan(path);
      this.#files.readAll(end, ({ header, txn }) => scan.take(header, txn));
      return { type: 'blame', blame: scan.result(present), lastAcl: present === null ? scan.lastAcl : null };
    });
  }

  /** A consistent tree at `zxid` or earlier: a cached one, or that of the nearest snapshot. */
  #rewind(zxid: Zxid, end: Zxid): DataTree {
    for (;;) {
      const snapshots = this.#files.snapshots(end);
      const base = baseFor(snapshots, zxid);
      if (base === undefined) {
        const span = this.span(end);
        throw new CompactedError(null, span);
      }
      const kept = this.#trees.take(zxid, base.consistentFrom);
      if (kept !== undefined) return kept;
      const loaded = this.#files.load(base);
      if (loaded !== null) return loaded;
    }
  }

  #advance(tree: DataTree, zxid: Zxid): void {
    const after = tree.lastProcessedZxid;
    if (after === zxid) return;
    this.#files.readTxns({ after, upTo: zxid }, ({ header, txn }) => void tree.apply(header, txn, false));
    tree.lastProcessedZxid = zxid;
  }

  #timeOf(zxid: Zxid): number | null {
    let time: number | null = null;
    this.#files.readHeaders(zxid, zxid, (header) => {
      time = header.time;
    });
    return time;
  }

  /**
   * The zxid of the last txn at that state. It is lower than `end` right after an election, when the new epoch has no
   * txn yet.
   */
  #lastTxnAt(zxid: Zxid, end: Zxid): Zxid {
    if (zxid > end) {
      const detail = `zxid ${formatZxid(zxid)} is in the future, the last one is ${formatZxid(end)}`;
      throw new EnsembleError('BAD_ARGUMENTS', null, detail);
    }
    if (counterOf(end) !== 0) return zxid;
    const last = this.#files.lastZxid(end);
    return zxid < last ? zxid : last;
  }
}

function aclAt(tree: DataTree, path: string): readonly Acl[] | null {
  const row = tree.find(path);
  return row < 0 ? null : tree.acl(row);
}

interface PastTreesLimits {
  readonly treesMax: number;
  readonly bytesMax: number;
}

const PAST_TREES: PastTreesLimits = Object.freeze({ treesMax: 4, bytesMax: 256 << 20 });

/**
 * A cache of past trees, because clients usually read many znodes of the same moment, or of a slightly later one. The
 * least recently used tree goes first. The newest one stays even if it exceeds the limits alone.
 */
export class PastTrees {
  readonly #limits: PastTreesLimits;
  /** Least recently used first. Each is consistent at its `lastProcessedZxid`. */
  readonly #trees: DataTree[] = [];

  constructor(limits: Partial<PastTreesLimits> = {}) {
    this.#limits = { ...PAST_TREES, ...limits };
  }

  get size(): number {
    return this.#trees.length;
  }

  /** Removes and returns the newest tree from `base` to `zxid`; undefined if none is kept. */
  take(zxid: Zxid, base: Zxid): DataTree | undefined {
    let best: DataTree | undefined;
    for (const tree of this.#trees) {
      const at = tree.lastProcessedZxid;
      if (at <= zxid && at >= base && (best === undefined || at > best.lastProcessedZxid)) best = tree;
    }
    if (best !== undefined) this.#trees.splice(this.#trees.indexOf(best), 1);
    return best;
  }

  /** Adds a tree, and drops others if necessary. */
  keep(tree: DataTree): void {
    this.#trees.push(tree);
    while (this.#trees.length > 1 && this.#isOver()) this.#trees.shift();
  }

  #isOver(): boolean {
    const bytes = this.#trees.reduce((sum, tree) => sum + tree.bytesHeld, 0);
    return this.#trees.length > this.#limits.treesMax || bytes > this.#limits.bytesMax;
  }
}
