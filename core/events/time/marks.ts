/** Values that become valid once a reader has come to an offset of one partition. */

/** Beyond this, every second mark is dropped. That only makes a value come later. */
const MARKS_MAX = 1024;

interface Mark<Value> {
  readonly offset: number;
  readonly value: Value;
}

export class Marks<Value> {
  /** The offset of the next mark, or Infinity if there is none. Only this class sets it. */
  nextOffset = Infinity;
  #ahead: Mark<Value>[] = [];
  #reached: Mark<Value> | null = null;

  /** It replaces the marks at this offset and after it. */
  add(offset: number, value: Value): void {
    while ((this.#ahead.at(-1)?.offset ?? -1) >= offset) this.#ahead.pop();
    if (this.#ahead.length >= MARKS_MAX) this.#ahead = this.#ahead.filter((_, at) => at % 2 === 0);
    this.#ahead.push({ offset, value });
    this.nextOffset = (this.#ahead[0] as Mark<Value>).offset;
  }

  /** The value of the last mark up to this offset. It forgets the earlier ones, so a reader that goes back gets undefined. */
  at(offset: number): Value | undefined {
    while (this.nextOffset <= offset) {
      this.#reached = this.#ahead.shift() ?? null;
      this.nextOffset = this.#ahead[0]?.offset ?? Infinity;
    }
    return this.#reached !== null && this.#reached.offset <= offset ? this.#reached.value : undefined;
  }
}
