/**
 * The commits that wait for a transaction, in their order. One can be set aside for a while. The later commits of its keys then wait
 * behind it, and those of other keys pass.
 */

import { Fifo } from '../../../../core/kit/fifo.ts';
import type { Commit } from './commit.ts';

export class CommitQueue {
  readonly #keysOf: (commit: Commit) => readonly unknown[];
  readonly #new = new Fifo<Commit>();
  /** They were set aside, and go before the new ones. */
  readonly #returned = new Fifo<Commit>();
  /** Those that were set aside, and those behind them. */
  readonly #aside = new Set<Commit>();
  readonly #notReady = new Set<Commit>();
  /** By key: the rank of its first commit in `#aside`. */
  readonly #barred = new Map<unknown, number>();
  /** A commit gets its rank when it is first compared, which happens in the queue's order. */
  readonly #ranks = new WeakMap<Commit, number>();
  #nextRank = 0;
  #mayReturn = false;

  /** @param keysOf  commits that share one of these keep their order */
  constructor(keysOf: (commit: Commit) => readonly unknown[]) {
    this.#keysOf = keysOf;
  }

  get isEmpty(): boolean {
    return this.#new.size + this.#returned.size + this.#aside.size === 0;
  }

  /** Whether so many commits can be taken. Those that were set aside wait for no others. */
  has(least: number): boolean {
    return this.#new.size >= least || this.#returned.size > 0 || this.#mayReturn;
  }

  push(commit: Commit): void {
    this.#new.push(commit);
  }

  peek(): Commit | undefined {
    return this.#returned.peek() ?? this.#new.peek();
  }

  shift(): Commit | undefined {
    return this.#returned.shift() ?? this.#new.shift();
  }

  /** Sets a commit of the group aside until `until` resolves. Pass the group to `withoutWaiting` afterwards. */
  setAside(commit: Commit, group: readonly Commit[], until: Promise<void>): Promise<void> {
    for (const one of group) this.#rankOf(one);
    this.#notReady.add(commit);
    this.#bar(commit);
    return until.then(() => {
      this.#notReady.delete(commit);
      this.#mayReturn = true;
    });
  }

  /** Keeps the commits that have to wait. @returns the others */
  withoutWaiting(group: readonly Commit[]): readonly Commit[] {
    if (this.#aside.size === 0) return group;
    for (const commit of group) if (this.#isBehind(commit)) this.#bar(commit);
    return group.filter((commit) => !this.#aside.has(commit));
  }

  /** Brings back the commits that need not wait any more. Call it while no commit is out, so that none can overtake them. */
  takeBack(): void {
    if (!this.#mayReturn) return;
    const all = [...this.#aside, ...this.#returned.drain()].sort((a, b) => this.#rankOf(a) - this.#rankOf(b));
    this.#mayReturn = false;
    this.#aside.clear();
    this.#barred.clear();
    for (const commit of all) {
      if (this.#notReady.has(commit) || this.#isBehind(commit)) this.#bar(commit);
      else this.#returned.push(commit);
    }
  }

  #isBehind(commit: Commit): boolean {
    const rank = this.#rankOf(commit);
    return this.#keysOf(commit).some((key) => (this.#barred.get(key) ?? rank) < rank);
  }

  #bar(commit: Commit): void {
    const rank = this.#rankOf(commit);
    this.#aside.add(commit);
    for (const key of this.#keysOf(commit)) this.#barred.set(key, Math.min(rank, this.#barred.get(key) ?? rank));
  }

  #rankOf(commit: Commit): number {
    const rank = this.#ranks.get(commit) ?? this.#nextRank++;
    this.#ranks.set(commit, rank);
    return rank;
  }
}
