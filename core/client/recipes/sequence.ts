/**
 * The order in which sequential znodes were created below one parent. In: two of them. Out: which was first.
 *
 * Their number is the parent's cversion, a 32-bit int that ends at 2147483647. After that, a server gives this number
 * to every new znode, and numbers from -2147483648 up to concurrent creations. Such a number is spent: it shows that
 * the znode came late, but not when. Its creation zxid does, so that must be read first (`Czxids`).
 */

export interface Numbered {
  readonly name: string;
  /** From -2147483648 to 2147483647. */
  readonly sequence: number;
}

/** When znodes were created, by name: a czxid for each with a spent number. */
export type Czxids = ReadonlyMap<string, number>;

export const NO_CZXIDS: Czxids = new Map();

const LAST = 0x7fffffff;
/** At the end of the names of all recipes and libraries; the sign takes a digit. */
const NUMBER = /(?:-|__)(\d{10}|-\d{9,10})$/;

/** False for a name without a number. */
export function hasSpentNumber(name: string): boolean {
  const number = NUMBER.exec(name)?.[1];
  return number !== undefined && isSpentNumber(Number(number));
}

/** Negative where `a` came first; 0 where both have one number, and one czxid if that is spent. */
export function compareSequence(a: Numbered, b: Numbered, czxids: Czxids): number {
  const isSpent = isSpentNumber(a.sequence);
  if (isSpent !== isSpentNumber(b.sequence)) return isSpent ? 1 : -1;
  const between = isSpent ? (czxids.get(a.name) ?? 0) - (czxids.get(b.name) ?? 0) : 0;
  // Znodes from one transaction share a czxid, and their sequence numbers can wrap below 0.
  return between === 0 ? (a.sequence - b.sequence) | 0 : between;
}

export function isSpentNumber(sequence: number): boolean {
  return sequence === LAST || sequence < 0;
}

/** `qn-<number>`, as in ZooKeeper's recipe and Curator's simple queue, or ours with a GUID in front. */
const QUEUE_ELEMENT = /^(?:_c_[0-9a-f-]{36}-)?qn-(\d{10}|-\d{9,10})$/;

/** The elements among the children of a queue's znode, first come first. */
export function queuedNames(names: readonly string[], czxids: Czxids = NO_CZXIDS): readonly string[] {
  const elements = names.flatMap((name) => {
    const number = QUEUE_ELEMENT.exec(name)?.[1];
    return number === undefined ? [] : [{ name, sequence: Number(number) }];
  });
  return elements.sort((a, b) => compareSequence(a, b, czxids) || (a.name < b.name ? -1 : 1)).map(({ name }) => name);
}
