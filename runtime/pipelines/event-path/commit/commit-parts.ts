/**
 * Calls all parts of a commit, in their order.
 *
 * A job makes about 80 of these calls. The loops use indexes, because `for…of` allocates at each step until V8 has optimized it.
 */

import type { Commit, CommitPart } from './commit.ts';
import type { Draft } from './draft.ts';

export class CommitParts implements CommitPart {
  readonly #parts: readonly CommitPart[];

  constructor(parts: readonly CommitPart[]) {
    this.#parts = parts;
  }

  countOf(commit: Commit, keys: Set<string>): number {
    let count = commit.type === 'records' ? commit.writer.countOf(commit, keys) : 0;
    for (let at = 0; at < this.#parts.length; at += 1) count += this.#parts[at]?.countOf(commit, keys) ?? 0;
    return count;
  }

  addRecords(commit: Commit, draft: Draft): void {
    if (commit.type === 'records') commit.writer.addRecords(commit, draft);
    for (let at = 0; at < this.#parts.length; at += 1) this.#parts[at]?.addRecords(commit, draft);
  }

  onAdded(commit: Commit): void {
    for (let at = 0; at < this.#parts.length; at += 1) this.#parts[at]?.onAdded?.(commit);
  }

  onCommitted(commit: Commit): void {
    for (let at = 0; at < this.#parts.length; at += 1) this.#parts[at]?.onCommitted?.(commit);
  }

  onUndone(commit: Commit): void {
    for (const part of this.#parts) part.onUndone?.(commit);
  }
}
