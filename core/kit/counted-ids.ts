/**
 * Generates ids from a prefix and a counter that starts at 1. V8 stores a concatenated string as its parts and flattens
 * it on first read, which takes a fifth of the time to encode an event. These ids are flat from the start.
 */

const [ZERO, ONE, NINE] = [0x30, 0x31, 0x39];

export class CountedIds {
  readonly #units: number[];
  readonly #numberAt: number;

  constructor(prefix: string) {
    this.#units = `${prefix}0`.split('').map((unit) => unit.charCodeAt(0));
    this.#numberAt = this.#units.length - 1;
  }

  next(): string {
    const units = this.#units;
    let at = units.length - 1;
    for (; at >= this.#numberAt && units[at] === NINE; at--) units[at] = ZERO;
    if (at >= this.#numberAt) units[at] = (units[at] as number) + 1;
    else units.splice(this.#numberAt, 0, ONE);
    return String.fromCharCode(...units);
  }
}
