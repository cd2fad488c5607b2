/** Remembers what a function has made of each string. Bound: it forgets all once the strings have `CHARS_MAX` characters. */

/** A few thousand usual names. */
const CHARS_MAX = 1 << 17;
/** What an entry counts besides its characters. */
const ENTRY_CHARS = 16;

export class TextCache<Value extends object | string> {
  /** Those of this thread that have entries. So create a cache only for something that lasts, such as a module or a rule. */
  static readonly #filled = new Set<TextCache<object | string>>();
  readonly #make: (text: string) => Value;
  readonly #values = new Map<string, Value>();
  #chars = 0;

  constructor(make: (text: string) => Value) {
    this.#make = make;
  }

  /** For an erase. */
  static clearAll(): void {
    for (const cache of TextCache.#filled) cache.#clear();
  }

  of(text: string): Value {
    return this.#values.get(text) ?? this.#add(text);
  }

  #add(text: string): Value {
    if (this.#chars > CHARS_MAX) this.#clear();
    if (this.#chars === 0) TextCache.#filled.add(this);
    const value = this.#make(text);
    this.#values.set(text, value);
    this.#chars += ENTRY_CHARS + text.length;
    return value;
  }

  #clear(): void {
    this.#values.clear();
    this.#chars = 0;
    TextCache.#filled.delete(this);
  }
}
