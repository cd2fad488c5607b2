/** Draws the arguments of steps. */

import type { Prng } from '../../simulation/prng.ts';
import type { FAILURES, FunctionName, FunctionUse } from './functions.ts';
import type { Call } from './steps.ts';

export const HOUR_MS = 3_600_000;

/** What is decided before the steps. */
export interface Outline {
  readonly unitMs: number;
  /** A large round has this many times the usual events. */
  readonly size: number;
  /** The arguments of each `from`. */
  readonly sources: readonly { readonly topic: string; readonly args: readonly unknown[] }[];
  /** Its partitions have to stay apart, so no step with state may follow `keyBy`. */
  readonly isSpread: boolean;
  readonly keeps: boolean;
  /** It has short branches with results so far, and mostly only `keep` reads those. */
  readonly isDashboard: boolean;
  /** A failure stops it. */
  readonly blocks: boolean;
  /** The share of its functions that fail for some values. */
  readonly failing: number;
}

const FOLDS = [
  ['addInPlace', { count: 0, seen: [] }, 'mergeInPlace'],
  ['addNumber', 1, 'mergeNumbers'],
  ['addValue', [], 'mergeValues'],
] as const;

/** Leaves out each option now and then, so that the defaults run too. */
export function someOf(dice: Prng, options: object, share = 0.5): Record<string, unknown> {
  return Object.fromEntries(Object.entries(options).filter(() => dice.chance(share)));
}

export class Arguments {
  readonly dice: Prng;
  readonly outline: Outline;
  #names = 0;

  constructor(dice: Prng, outline: Outline) {
    this.dice = dice;
    this.outline = outline;
  }

  /** One of these functions. @param mistakes  results that only some steps refuse */
  use(names: readonly FunctionName[], mistakes: readonly (keyof typeof FAILURES)[] = []): FunctionUse {
    const { dice, outline } = this;
    return {
      function: dice.pick(names),
      ...(dice.chance(0.25) && { touches: true }),
      ...(dice.chance(outline.failing) && { fails: dice.pick(['error', 'error', 'string', 'promise', ...mistakes]) }),
    };
  }

  span(low: number, high: number): number {
    return this.dice.between(low, high) * this.outline.unitMs;
  }

  /** Some of these options, and of a name. */
  options(options: object = {}): Record<string, unknown> {
    this.#names += 1;
    return someOf(this.dice, { name: `named${this.#names}`, ...options });
  }

  fold() {
    return this.dice.pick(FOLDS);
  }

  windowKind(): object {
    const { dice, outline } = this;
    const timezone = dice.pick(['Europe/Berlin', 'America/New_York', this.use(['zone']), this.use(['zone'])]);
    const calendar = someOf(dice, { timezone, count: dice.between(1, 3) }, 0.6);
    if (outline.unitMs > HOUR_MS && dice.chance(0.5))
      return outline.unitMs > 24 * HOUR_MS ? { months: calendar } : { days: calendar };
    const everyMs = this.span(2, 4);
    // In a large round, this gap gives sessions that have outgrown their lists when they merge.
    const session = { session: { gapMs: Math.ceil(this.span(1, 5) / Math.ceil(outline.size / 5)) } };
    return dice.pick([
      { tumbling: { sizeMs: this.span(2, 8) } },
      { hopping: { sizeMs: everyMs + this.span(1, 4), everyMs } },
      session,
      ...(outline.size > 1 ? [session] : []),
    ]);
  }

  windowResult(kind: object): Call {
    if (this.dice.chance(0.65)) return this.#aggregate(() => this.#windowRule());
    const [add, seed, merge] = this.fold();
    return ['reduce', this.use([add], ['NaN']), seed, ...('session' in kind ? [this.use([merge])] : [])];
  }

  /** For a sliding window or `groupBy`. It has no negative weight, which fails there in 0.1.3, and counts since. */
  reversibleResult(): Call {
    return this.#aggregate(() => this.dice.pick([...this.#commonRules(), this.#top(['weight'])]));
  }

  #aggregate(drawRule: () => object): Call {
    const rules = Array.from({ length: this.dice.between(1, 4) }, (_, at) => [
      `field${at}`,
      { ...drawRule(), ...someOf(this.dice, { where: this.use(['most']) }, 0.25) },
    ]);
    return ['aggregate', Object.fromEntries(rules)];
  }

  #windowRule(): object {
    const { dice, outline } = this;
    const mayFailOften = !outline.blocks && outline.size === 1;
    return dice.pick([
      ...this.#commonRules(),
      { by: 'percentile', of: this.#number(), p: dice.pick([0, 50, 90, 100]) },
      { by: dice.pick(['first', 'last']), of: this.#part() },
      // Without `max`, the release keeps 100.
      { by: 'collect', of: this.#part(), max: dice.pick([2, 100]) },
      this.#top(['weight']),
      this.#top([mayFailOften ? 'amount' : 'weight']),
    ]);
  }

  #commonRules(): readonly object[] {
    const { dice } = this;
    return [
      // Not `fewOrNone`: the release counts its `false`.
      { by: 'count', ...someOf(dice, { of: this.use(['few', 'amountOrNone', 'same']) }) },
      { by: dice.pick(['sum', 'mean']), of: this.#number() },
      { by: dice.pick(['min', 'max']), of: this.#number(), ...someOf(dice, { take: this.#part() }) },
      { by: 'distinct', of: this.#part() },
    ];
  }

  #top(weights: readonly FunctionName[]): object {
    const options = { weight: this.use(weights), max: this.dice.between(1, 3) };
    return { by: 'top', of: this.use(['few', 'fewOrNone', 'digest']), ...someOf(this.dice, options, 0.6) };
  }

  #number(): FunctionUse {
    return this.use(['amount', 'amountOrNone']);
  }

  #part(): FunctionUse {
    return this.use(['few', 'fewOrNone', 'same']);
  }
}
