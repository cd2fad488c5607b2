/** Offsets of a partition that damage has made unreadable. */

export interface Loss {
  readonly first: number;
  /** The offset after the last lost one. */
  readonly next: number;
  /** Names the file, the byte, the cause and the offsets. */
  readonly message: string;
}

/** A partition lists this many losses. The log has all of them. */
const LOSSES_MAX = 100;

export type Damage = { readonly position: number; readonly reason: string };
type Offsets = Pick<Loss, 'first' | 'next'>;

export function lossIn(path: string, damage: Damage, { first, next }: Offsets): Loss {
  return { first, next, message: describeLoss(`segment ${path}`, damage, { first, next }) };
}

export function describeLoss(subject: string, { position, reason }: Damage, { first, next }: Offsets): string {
  const what = reason === FILE_MISSING ? 'is missing' : `is damaged at byte ${position}: ${reason}`;
  return `${subject} ${what}; offsets ${first} to ${next - 1} are lost`;
}

export const FILE_MISSING = 'the file is missing';
export const FILE_SHORT = 'the file ends before its last batch';

/** The losses that were found in a partition. Every reader finds them again, and may begin in the middle of one. */
export class Losses {
  #losses: Loss[] = [];
  readonly #listeners: ((loss: Loss) => void)[] = [];

  /** In the order in which they were found. */
  get all(): readonly Loss[] {
    return this.#losses;
  }

  add(loss: Loss): void {
    if (this.#losses.some((known) => contains(known, loss))) return;
    this.#losses = [...this.#losses.filter((known) => !contains(loss, known)), loss].slice(-LOSSES_MAX);
    for (const listener of this.#listeners) listener(loss);
  }

  /** Removes those that an operator has accepted. */
  forget(isAccepted: (loss: Loss) => boolean): void {
    this.#losses = this.#losses.filter((loss) => !isAccepted(loss));
  }

  /** Called with each new one. */
  watch(listener: (loss: Loss) => void): void {
    this.#listeners.push(listener);
  }
}

function contains(outer: Loss, inner: Loss): boolean {
  return outer.first <= inner.first && outer.next >= inner.next;
}
