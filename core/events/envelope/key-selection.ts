/** The keys that an erase is for: a list, or all that begin with a prefix, including those that appear while it runs. */

/** As plain data. With a prefix, the list is empty. */
export interface SelectedKeys {
  readonly keys: readonly string[];
  readonly prefix?: string;
}

/** A `Set` of keys is one too. */
export interface KeyMatcher {
  has(key: unknown): boolean;
}

export class KeySelection implements KeyMatcher {
  readonly listed: ReadonlySet<string>;
  readonly prefix: string | null;

  constructor({ keys, prefix }: SelectedKeys) {
    this.listed = new Set(keys);
    this.prefix = prefix ?? null;
  }

  has(key: unknown): boolean {
    return typeof key === 'string' && (this.prefix === null ? this.listed.has(key) : key.startsWith(this.prefix));
  }
}
