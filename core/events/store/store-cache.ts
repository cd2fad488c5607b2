/**
 * Caches that share one budget. Each has a young and an old generation. When the young generations together fill half of the budget,
 * every cache drops its old generation. So a hit costs one lookup, and an idle store gives all its memory to the busy stores.
 */

import { type CacheAccount, SHORT_KEEP_MS } from '../../kit/memory-budget.ts';

/** The thread's budget learns of their growth in such steps. */
const REPORT_BYTES = 64 << 10;
/** It learns of their use after so many lookups. Caches with fewer in `SHORT_KEEP_MS` save too little time to be worth their memory. */
const REPORT_LOOKUPS = 1024;

interface BudgetedCache {
  readonly limitBytes: number;
  youngBytes: number;
  age(): void;
}

/** The budget is the largest limit among its caches. */
export class CacheBudget {
  readonly #members = new Set<BudgetedCache>();
  #limitBytes = 0;
  #youngBytes = 0;
  #oldBytes = 0;
  #reportedBytes = 0;
  #lookups = 0;
  readonly #account: CacheAccount | undefined;

  /** @param account  of the thread's budget, which may evict them all */
  constructor(account?: CacheAccount) {
    this.#account = account;
  }

  join(member: BudgetedCache): void {
    this.#members.add(member);
    this.#limitBytes = Math.max(this.#limitBytes, member.limitBytes);
  }

  leave(member: BudgetedCache): void {
    this.charge(member, -member.youngBytes);
    this.#members.delete(member);
    this.#limitBytes = Math.max(0, ...[...this.#members].map(({ limitBytes }) => limitBytes));
    if (this.#members.size === 0) this.#clear();
  }

  charge(member: BudgetedCache, bytes: number): void {
    member.youngBytes += bytes;
    this.#youngBytes += bytes;
    if (this.#youngBytes > this.#limitBytes / 2) this.#age();
    if (Math.abs(this.#youngBytes + this.#oldBytes - this.#reportedBytes) >= REPORT_BYTES) this.#report();
  }

  onLookup(): void {
    this.#lookups += 1;
    if (this.#lookups >= REPORT_LOOKUPS) this.#report();
  }

  #report(): void {
    this.#lookups = 0;
    this.#reportedBytes = this.#youngBytes + this.#oldBytes;
    this.#account?.hold('', Math.max(0, this.#reportedBytes), () => this.#clear(), SHORT_KEEP_MS);
  }

  #age(): void {
    for (const each of this.#members) each.age();
    this.#oldBytes = this.#youngBytes;
    this.#youngBytes = 0;
  }

  #clear(): void {
    this.#age();
    this.#age();
    this.#reportedBytes = 0;
    this.#account?.release('');
  }
}

interface CacheShare {
  readonly budget: CacheBudget;
  readonly limitBytes: number;
}

export type TreeCache = Readonly<Record<'pages' | 'values', CacheShare>>;

/** Pages have a budget of their own. Otherwise the indexes of a backlog would fill the whole cache, and evict the busy keys. */
export class TreeBudgets {
  readonly #pages: CacheBudget;
  readonly #values: CacheBudget;

  constructor(thread?: { cacheAccount(): CacheAccount }) {
    this.#pages = new CacheBudget(thread?.cacheAccount());
    this.#values = new CacheBudget(thread?.cacheAccount());
  }

  share(limitBytes: number): TreeCache {
    return {
      pages: { budget: this.#pages, limitBytes: limitBytes / 4 },
      values: { budget: this.#values, limitBytes: (3 * limitBytes) / 4 },
    };
  }
}

export class StoreCache<Key, Value> implements BudgetedCache {
  readonly limitBytes: number;
  youngBytes = 0;
  readonly #budget: CacheBudget;
  readonly #bytesOf: (key: Key, value: Value) => number;
  #young = new Map<Key, Value>();
  #old = new Map<Key, Value>();

  constructor({ budget, limitBytes }: CacheShare, bytesOf: (key: Key, value: Value) => number) {
    this.limitBytes = limitBytes;
    this.#budget = budget;
    this.#bytesOf = bytesOf;
    budget.join(this);
  }

  /** Whether the key is cached. Asking does not count as a use. */
  has(key: Key): boolean {
    return this.#young.has(key) || this.#old.has(key);
  }

  get(key: Key): Value | undefined {
    this.#budget.onLookup();
    const young = this.#young.get(key);
    if (young !== undefined) return young;
    const old = this.#old.get(key);
    if (old !== undefined) this.set(key, old);
    return old;
  }

  set(key: Key, value: Value): void {
    const freed = this.#forget(key);
    this.#young.set(key, value);
    this.#budget.charge(this, this.#bytesOf(key, value) - freed);
  }

  delete(key: Key): void {
    const freed = this.#forget(key);
    if (freed === 0) return;
    this.#budget.charge(this, -freed);
    this.#young.delete(key);
  }

  age(): void {
    this.#old = this.#young;
    this.#young = new Map();
    this.youngBytes = 0;
  }

  close(): void {
    this.#budget.leave(this);
    this.#young.clear();
    this.#old.clear();
  }

  /** Drops the key from the old generation, and returns what it takes in the young generation. */
  #forget(key: Key): number {
    const young = this.#young.get(key);
    if (young !== undefined) return this.#bytesOf(key, young);
    if (this.#old.size > 0) this.#old.delete(key);
    return 0;
  }
}
