/**
 * The committed history as those see it who follow a place (I27): which commits concern it and with which changes, told
 * from the txns alone, without a tree. That the txns are what was asked for is the model's matter.
 */

import { FollowMode } from '../../core/ensemble/jute/follow.ts';
import { OpCode } from '../../core/ensemble/jute/op-code.ts';
import { EventType } from '../../core/ensemble/jute/request.ts';
import { readEntry, type SingleTxn, type Txn } from '../../core/ensemble/jute/txn.ts';
import type { FollowTarget } from '../../core/ensemble/tree/commit-followers.ts';
import type { LogEntry } from '../../core/ensemble/zab/peer.ts';
import { JuteReader } from '../../core/kit/jute-reader.ts';

/** A commit that changed something, as text: `1 /a "data" v0` for each znode. */
interface HistoricCommit {
  readonly zxid: number;
  readonly changes: readonly HistoricChange[];
}

interface HistoricChange {
  readonly type: number;
  readonly path: string;
  readonly content: string;
}

export class FollowedHistory {
  readonly #commits: HistoricCommit[] = [];
  readonly #reader = new JuteReader();
  #entryCount = 0;

  advance(committed: readonly LogEntry[]): void {
    for (; this.#entryCount < committed.length; this.#entryCount++) {
      const entry = committed[this.#entryCount];
      if (entry === undefined) return;
      const { txn } = readEntry(this.#reader.reset(entry.entry));
      this.#commits.push({ zxid: entry.zxid, changes: changesOf(txn) });
    }
  }

  at(index: number): HistoricCommit | undefined {
    return this.#commits[index];
  }
}

/** How far one follower of a place has come in the history; each commit is looked at once. */
export class HistoryCursor {
  readonly #history: FollowedHistory;
  readonly #place: FollowTarget;
  #index = 0;
  #passed = 0;

  constructor(history: FollowedHistory, place: FollowTarget) {
    this.#history = history;
    this.#place = place;
  }

  /** The first commit ahead that concerns the place; null if there is none yet. */
  next(): { readonly zxid: number; readonly text: string } | null {
    for (let commit = this.#history.at(this.#index); commit !== undefined; commit = this.#history.at(++this.#index)) {
      const changes = commit.zxid <= this.#passed ? [] : commit.changes.filter((change) => isAt(this.#place, change));
      if (changes.length > 0) return { zxid: commit.zxid, text: textOf(this.#place, changes) };
    }
    return null;
  }

  /** Everything up to this zxid lies behind, whether or not it is in the history already. */
  pass(zxid: number): void {
    this.#passed = zxid;
  }
}

/** In the words in which a follower notes what it was told. */
export function textOf({ mode }: FollowTarget, changes: readonly HistoricChange[]): string {
  return changes
    .map(({ type, path, content }) => (mode === FollowMode.children ? `${type} ${path}` : `${type} ${path} ${content}`))
    .join(', ');
}

export function contentOf(data: Uint8Array | null, version: number): string {
  return `${data === null ? 'null' : Buffer.from(data).toString('hex')} v${version}`;
}

function changesOf(txn: Txn): readonly HistoricChange[] {
  switch (txn.type) {
    case OpCode.createSession:
      return [];
    case OpCode.closeSession:
      return (txn.pathsToDelete ?? []).map(deletionOf);
    case OpCode.multi:
      return txn.txns.some(({ type }) => type === OpCode.error) ? [] : txn.txns.flatMap(singleChangesOf);
    default:
      return singleChangesOf(txn);
  }
}

function singleChangesOf(txn: SingleTxn): readonly HistoricChange[] {
  switch (txn.type) {
    case OpCode.create:
    case OpCode.create2:
    case OpCode.createContainer:
    case OpCode.createTTL:
      return [{ type: EventType.nodeCreated, path: txn.path, content: contentOf(txn.data, 0) }];
    case OpCode.setData:
    case OpCode.reconfig:
      return [{ type: EventType.nodeDataChanged, path: txn.path, content: contentOf(txn.data, txn.version) }];
    case OpCode.delete:
    case OpCode.deleteContainer:
      return [deletionOf(txn.path)];
    default:
      return [];
  }
}

function deletionOf(path: string): HistoricChange {
  return { type: EventType.nodeDeleted, path, content: contentOf(null, 0) };
}

/** Told once more by other means than in core/ensemble/tree/commit-followers.ts, so that a mistake there is not repeated by its judge. */
function isAt({ mode, path }: FollowTarget, change: HistoricChange): boolean {
  const names = change.path.split('/').slice(1);
  const place = path === '/' ? [] : path.split('/').slice(1);
  const isSame = change.path === path;
  const isBelow = !isSame && place.every((name, at) => names[at] === name);
  if (mode === FollowMode.data) return isSame;
  if (mode === FollowMode.tree) return isSame || isBelow;
  const isChild = isBelow && names.length === place.length + 1;
  return change.type !== EventType.nodeDataChanged && (isSame || isChild);
}
