/** The steps of a definition share one table. Each has its part, whose names begin with a prefix that ends in `\0`. */

export interface PartSize {
  entries: number;
  bytes: number;
}

export class TableParts {
  readonly #parts = new Map<string, PartSize>();
  /** Most new entries belong to the same step as the one before. */
  #last: { readonly prefix: string; readonly part: PartSize } | null = null;

  /** @param entries  by prefix, as `entries` has returned them */
  constructor(entries: Readonly<Record<string, number>> = {}) {
    for (const [prefix, count] of Object.entries(entries)) this.of(prefix).entries = count;
  }

  /** @param name  of an entry, or only its prefix */
  of(name: string): PartSize {
    if (this.#last !== null && name.startsWith(this.#last.prefix)) return this.#last.part;
    const prefix = name.slice(0, name.indexOf('\0') + 1);
    let part = this.#parts.get(prefix);
    if (part === undefined) {
      part = { entries: 0, bytes: 0 };
      this.#parts.set(prefix, part);
    }
    if (prefix !== '') this.#last = { prefix, part };
    return part;
  }

  entries(): Readonly<Record<string, number>> {
    return Object.fromEntries(Array.from(this.#parts, ([prefix, { entries }]) => [prefix, entries]));
  }
}
