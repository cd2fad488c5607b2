/** Draws the steps of one definition. */

import type { Prng } from '../../simulation/prng.ts';
import type { FAILURES, FunctionName, FunctionUse } from './functions.ts';
import type { Call, Reference, Step } from './steps.ts';

export const HOUR_MS = 3_600_000;
/** All definitions of an app write to these topics. The numbers are their partitions. */
export const OUTPUTS = { results: 1, checked: 3, discards: 1 };
/** Results grow by a factor in each join or hopping window. */
const VOLUME_MAX = 6;

/** What is decided before the steps. */
export interface Outline {
  readonly unitMs: number;
  /** The arguments of each `from`. */
  readonly sources: readonly { readonly topic: string; readonly args: readonly unknown[] }[];
  /** Its partitions have to stay apart, so no step with state may follow `keyBy`. */
  readonly isSpread: boolean;
  readonly keeps: boolean;
  /** A failure stops it. */
  readonly blocks: boolean;
  /** The share of its functions that fail for some values. */
  readonly failing: number;
}

/** A step, and what is known of the values that it emits. */
interface Stream {
  readonly at: number;
  readonly kind: string;
  readonly inputs: readonly Stream[];
  /** About how many there are for each input event. */
  readonly volume: number;
  /** It emits early or amended results. */
  readonly repeats: boolean;
}

interface Draft {
  readonly calls: Step['calls'];
  readonly others?: readonly Stream[];
  readonly volume?: number;
  readonly repeats?: boolean;
}

export interface DrawnSteps {
  readonly steps: readonly Step[];
  /** A step with state follows a `keyBy`. */
  readonly regroups: boolean;
  /** The topics that give a `lookup` its rows, and not its values. */
  readonly tables: readonly string[];
}

const WITHOUT_STATE: readonly string[] = ['from', 'filter', 'map', 'flatMap', 'keyBy', 'merge'];
/** Their results for different keys can have the same time. */
const RETIMING: readonly string[] = ['window', 'join', 'process'];
const FOLDS = [
  ['addInPlace', { count: 0, seen: [] }, 'mergeInPlace'],
  ['addNumber', 1, 'mergeNumbers'],
  ['addValue', [], 'mergeValues'],
] as const;

const upTo = (stream: Stream): readonly Stream[] => [stream, ...stream.inputs.flatMap(upTo)];
const isRekeyed = (stream: Stream) => upTo(stream).some(({ kind }) => kind === 'keyBy');
const referenceTo = ({ at }: Stream): Reference => ({ stream: at });

/** Leaves out each option now and then, so that the defaults run too. */
export function someOf(dice: Prng, options: object, share = 0.5): Record<string, unknown> {
  return Object.fromEntries(Object.entries(options).filter(() => dice.chance(share)));
}

/** Draws the arguments of steps. */
class Arguments {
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

  windowKind(): object {
    const { dice, outline } = this;
    const timezone = dice.pick(['Europe/Berlin', 'America/New_York', this.use(['zone']), this.use(['zone'])]);
    const calendar = someOf(dice, { timezone, count: dice.between(1, 3) }, 0.6);
    if (outline.unitMs > HOUR_MS && dice.chance(0.6))
      return outline.unitMs > 24 * HOUR_MS ? { months: calendar } : { days: calendar };
    const everyMs = this.span(2, 4);
    return dice.pick([
      { tumbling: { sizeMs: this.span(2, 8) } },
      { hopping: { sizeMs: everyMs + this.span(1, 4), everyMs } },
      { session: { gapMs: this.span(1, 5) } },
    ]);
  }

  rule(): object {
    const { dice } = this;
    const number = this.use(['amount', 'amountOrNone']);
    const part = this.use(['few', 'fewOrNone', 'same']);
    return dice.pick([
      { by: 'count', ...someOf(dice, { of: part }) },
      { by: dice.pick(['sum', 'mean']), of: number },
      { by: dice.pick(['min', 'max']), of: number, ...someOf(dice, { take: part }) },
      { by: 'percentile', of: number, p: dice.pick([0, 50, 90, 100]) },
      { by: dice.pick(['distinct', 'first', 'last']), of: part },
      { by: 'collect', of: part, ...someOf(dice, { max: 2 }) },
    ]);
  }

  windowResult(kind: object): Call {
    const { dice } = this;
    const rules = Array.from({ length: dice.between(1, 4) }, (_, at) => [`field${at}`, this.rule()]);
    if (dice.chance(0.6)) return ['aggregate', Object.fromEntries(rules)];
    const [add, seed, merge] = dice.pick(FOLDS);
    return ['reduce', this.use([add], ['NaN']), seed, ...('session' in kind ? [this.use([merge])] : [])];
  }
}

type Drafter = (args: Arguments, own: Stream, other: Stream, third: Stream) => Draft | null;

/** Each returns null if it does not fit its inputs. */
const DRAFTS: Readonly<Record<string, Drafter>> = {
  filter: (args) => ({ calls: [['filter', args.use(['most'])]] }),
  map(args) {
    // `NaN` may pass, and would then show how far a stopped definition had come.
    const mistakes = args.outline.blocks ? (['undefined'] as const) : (['undefined', 'NaN'] as const);
    return { calls: [['map', args.use(['same', 'digest', 'sometimesNull', 'withContext'], mistakes)]] };
  },
  flatMap: (args, own) => ({
    calls: [['flatMap', args.use(['copies', 'parts'], ['undefined'])]],
    volume: own.volume * 1.3,
  }),
  keyBy(args, own) {
    // If two partitions gave a key values of the same time, `keep` would hold whichever came last.
    const mayTie = args.outline.isSpread && upTo(own).some(({ kind }) => RETIMING.includes(kind));
    return { calls: [['keyBy', args.use(mayTie ? ['subkey'] : ['group', 'groupOrNone', 'subkey'], ['undefined'])]] };
  },
  merge(args, own, other, third) {
    const others = args.dice.chance(0.3) ? [other, third] : [other];
    const volume = others.reduce((sum, one) => sum + one.volume, own.volume);
    return { calls: [['merge', ...others.map(referenceTo)]], others, volume };
  },
  scan(args) {
    const [add, seed] = args.dice.pick(FOLDS);
    return { calls: [['scan', args.use([add], ['NaN', 'undefined']), seed, args.options({ ttlMs: args.span(2, 8) })]] };
  },
  dedupe: (args) => ({
    calls: [['dedupe', args.options({ by: args.use(['few', 'fewOrNone']), withinMs: args.span(2, 12) })]],
  }),
  window(args, own) {
    if (upTo(own).some(({ repeats }) => repeats)) return null;
    const kind = args.windowKind();
    const amended = 'session' in kind ? {} : { lateMs: args.span(1, 8) };
    const options = { ...args.options(), ...someOf(args.dice, { early: true, ...amended }, 0.35) };
    const repeats = 'early' in options || 'lateMs' in options;
    const volume = own.volume * ('hopping' in kind ? 2 : 1) * ('early' in options ? 1.5 : 0.7);
    return { calls: [['window', kind, options], args.windowResult(kind)], repeats, volume };
  },
  join(args, own, other) {
    const unmatched = args.dice.pick(['none', 'left', 'right', 'both']);
    const options = { withinMs: args.span(0, 3), ...args.options(), ...someOf(args.dice, { unmatched }, 0.8) };
    return { calls: [['join', referenceTo(other), options]], others: [other], volume: 2 * own.volume * other.volume };
  },
  lookup: (args, _, other) => ({
    calls: [['lookup', referenceTo(other), args.options({ ttlMs: args.span(2, 8), historyMs: args.span(1, 6) })]],
    others: [other],
  }),
  combineLatest: (args, own, other) => ({
    calls: [['combineLatest', referenceTo(other), args.options({ ttlMs: args.span(2, 8) })]],
    others: [other],
    volume: own.volume + other.volume,
  }),
  process(args) {
    const state = args.dice.pick([true, { schema: 'state' }, { schema: 'state' }]);
    const functions = args.dice.chance(0.7)
      ? { handle: args.use(['handleWithTimers']), onTimer: args.use(['onTimer']) }
      : { handle: args.use(['handle']) };
    return { calls: [['process', { ...args.options({ state }), ...functions }]] };
  },
};

const KINDS = [...Object.keys(DRAFTS), 'window', 'window', 'keyBy', 'map'];

export function drawSteps(dice: Prng, outline: Outline): DrawnSteps {
  const args = new Arguments(dice, outline);
  const steps = outline.sources.map((source): Step => ({ on: null, calls: [['from', ...source.args]] }));
  const streams = steps.map((_, at): Stream => ({ at, kind: 'from', inputs: [], volume: 1, repeats: false }));
  const unread = () => streams.filter((stream) => !streams.some(({ inputs }) => inputs.includes(stream)));
  const pick = () => dice.pick(dice.chance(0.7) ? unread() : streams);
  for (const count = streams.length + dice.between(1, 7); streams.length < count; ) {
    const [kind, own] = [dice.pick(KINDS), pick()];
    const other = dice.pick(dice.chance(0.9) && streams.length > 1 ? streams.filter((one) => one !== own) : streams);
    const draft = DRAFTS[kind]?.(args, own, other, pick()) ?? null;
    if (draft === null) continue;
    const { calls, others = [], volume = own.volume, repeats = false } = draft;
    const stream = { at: steps.length, kind, inputs: [own, ...others], volume, repeats };
    if (volume > VOLUME_MAX || (outline.isSpread && regroups(stream))) continue;
    streams.push(stream);
    steps.push({ on: own.at, calls });
  }
  const kept = outline.keeps ? pick() : null;
  const mayExpire = kept !== null && !(outline.isSpread && isRekeyed(kept));
  const keepOptions = mayExpire ? someOf(dice, { ttlMs: args.span(3, 12) }, 0.4) : {};
  const ends = streams.flatMap((stream): Step[] => {
    const isWritten = (stream !== kept && unread().includes(stream)) || dice.chance(0.3);
    const calls = [...(isWritten ? [writing(dice, stream)] : []), ...(stream === kept ? [keeping(keepOptions)] : [])];
    const [first, ...rest] = dice.chance(0.5) ? calls : calls.toReversed();
    return first === undefined ? [] : [{ on: stream.at, calls: [first, ...rest] }];
  });
  return {
    steps: [...steps, ...ends],
    regroups: streams.some(regroups) || (kept !== null && 'ttlMs' in keepOptions && isRekeyed(kept)),
    tables: outline.sources.flatMap(({ topic }, at) => (givesRows(streams, at) ? topic : [])),
  };
}

function regroups(stream: Stream): boolean {
  return !WITHOUT_STATE.includes(stream.kind) && isRekeyed(stream);
}

function writing(dice: Prng, { at }: Stream): Call {
  const topic = dice.chance(0.2) ? { topic: 'checked', schema: 'output' } : 'results';
  return ['to', topic, someOf(dice, { type: `s${at}` })];
}

function keeping(options: object): Call {
  return ['keep', options];
}

function givesRows(streams: readonly Stream[], source: number): boolean {
  const reads = (stream: Stream | undefined) => stream !== undefined && upTo(stream).some(({ at }) => at === source);
  const isRowOf = ({ kind, inputs }: Stream) => kind === 'lookup' && reads(inputs[1]) && !reads(inputs[0]);
  return streams.some(isRowOf);
}
