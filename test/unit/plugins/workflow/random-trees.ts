/** Random workflow programs, for the oracle's test and for the comparison of two releases. */

import { seededChance } from '../../../../runtime/testing/seeded-chance.ts';
import { unchecked } from '../../../support/unchecked.ts';
import type { Leaf, Tree } from './oracle.ts';

export const HOUR = 3_600_000;

/** Makes the random choices. */
export class Dice {
  readonly chance: () => number;
  #count = 0;

  constructor(seed: number) {
    this.chance = seededChance(seed);
  }

  number(): number {
    return ++this.#count;
  }

  pick<const Item>(items: readonly Item[]): Item {
    return unchecked(items[Math.floor(this.chance() * items.length)]);
  }

  /** @param levels  how deep its children go */
  root(levels: number): Tree {
    const first = levels === 0 ? this.#tree(3) : this.#around(this.#child(levels));
    return { type: 'list', parts: [this.#leaf('step'), first, this.#tree(2), this.#leaf('wait')] };
  }

  /** It ends with a step, so a cancel can come too late. */
  #child(levels: number): Leaf {
    const middle = this.#around(levels > 1 ? this.#child(levels - 1) : this.#tree(0));
    const root: Tree = { type: 'list', parts: [this.#leaf('step'), middle, this.#leaf('step')] };
    const leaf = this.#leaf('child');
    return { ...leaf, root, ms: this.chance() < 0.35 / levels ? leaf.ms + 3000 * levels ** 2 : HOUR };
  }

  #around(tree: Tree): Tree {
    const type = this.pick(['list', 'all', 'race', 'race', 'catch']);
    const other = this.chance() < 0.15 && 'root' in tree ? this.#child(1) : this.#tree(0);
    if (type !== 'race') return { type, parts: [tree, other] };
    // The other branch takes longer, so that a child often gets to start its own.
    return { type, parts: [tree, { type: 'list', parts: [other, this.#tree(0), this.#tree(0)] }] };
  }

  #tree(depth: number): Tree {
    if (depth === 0 || this.chance() < 0.2)
      return this.#leaf(this.pick(['step', 'step', 'step', 'job', 'call', 'sleep', 'wait', 'wait']));
    const type = this.pick(['list', 'all', 'race', 'race', 'catch']);
    return { type, parts: [this.#tree(depth - 1), this.#tree(depth - 1)] };
  }

  #leaf(type: Leaf['type']): Leaf {
    const name = type === 'wait' ? this.pick(['a', 'b']) : type + this.number();
    // No deadline falls on a move, or on another deadline.
    return { type, name, ms: 1000 * this.pick([0, 1, 3, 8]) + 100 + this.#count * 17 };
  }

  /** Adds, drops or renames a step, or adds a bug. */
  changed(tree: Tree): Tree {
    if ('parts' in tree) {
      const chosen = this.pick(tree.parts);
      const drops = tree.type === 'list' && tree.parts.length > 1 && chosen.type === 'step' && this.chance() < 0.4;
      return {
        ...tree,
        parts: tree.parts.flatMap((part) => (part !== chosen ? part : drops ? [] : this.changed(part))),
      };
    }
    const step = this.#leaf('step');
    return this.pick<Tree>([
      { type: 'list', parts: [step, tree] },
      { ...tree, hasBug: true },
      tree.type === 'step' ? step : { ...tree, hasBug: true },
    ]);
  }
}
