/** Draws the steps of one definition. */

import type { Prng } from '../../simulation/prng.ts';
import { Arguments, type Outline, someOf } from './random-arguments.ts';
import { drawEnds, type Kept } from './random-ends.ts';
import type { Reference, Step } from './steps.ts';
import { hasState, isRekeyed, originOf, regroups, type Stream, unreadIn, upTo, valuesUpTo } from './streams.ts';

/** Results grow by a factor in each join or hopping window. */
const VOLUME_MAX = 6;

interface Draft extends Partial<Omit<Stream, 'at' | 'kind' | 'inputs'>> {
  readonly calls: Step['calls'];
  readonly others?: readonly Stream[];
}

export interface DrawnSteps {
  readonly steps: readonly Step[];
  /** A step needs the values of several partitions. */
  readonly regroups: boolean;
  /** The topics that give a `lookup` its rows, and not its values. */
  readonly rowTopics: readonly string[];
  /** The totals of a `groupBy` are rows of a `lookup`. */
  readonly groupsRows: boolean;
  readonly hasClock: boolean;
  readonly kept: readonly (Kept['options'] & { readonly hasTotals: boolean })[];
}

/** Their results for different keys can have the same time. */
const RETIMING: readonly string[] = ['window', 'sliding', 'join', 'process'];

const referenceTo = ({ at }: Stream): Reference => ({ stream: at });

function mayEnterWindow(stream: Stream): boolean {
  return !valuesUpTo(stream).some(({ repeats }) => repeats);
}

type Drafter = (args: Arguments, own: Stream, other: Stream, third: Stream) => Draft | null;

/** Each returns null if it does not fit its inputs. */
const DRAFTS: Readonly<Record<string, Drafter>> = {
  // The release ignores the option, and never deletes.
  filter: (args) => ({ calls: [['filter', args.use(['most']), { deletes: false }]] }),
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
    const [add, seed] = args.fold();
    return { calls: [['scan', args.use([add], ['NaN', 'undefined']), seed, args.options({ ttlMs: args.span(2, 8) })]] };
  },
  dedupe: (args) => ({
    calls: [['dedupe', args.options({ by: args.use(['few', 'fewOrNone']), withinMs: args.span(2, 12) })]],
  }),
  window(args, own) {
    if (!mayEnterWindow(own)) return null;
    const kind = args.windowKind();
    const ofKind =
      'session' in kind
        ? someOf(args.dice, { time: 'start' }, 0.5)
        : // Without `lateMs`, only this build counts a late value in a kept window.
          { lateMs: 0, ...someOf(args.dice, { lateMs: args.span(1, 8) }, 0.4) };
    const early = someOf(args.dice, { early: true }, args.outline.isDashboard ? 0.7 : 0.35);
    const options = { ...args.options(), ...early, ...ofKind };
    return {
      calls: [['window', kind, options], args.windowResult(kind)],
      repeats: 'early' in options || ('lateMs' in options && options.lateMs !== 0),
      volume: own.volume * ('hopping' in kind ? 2 : 1) * ('early' in options ? 1.5 : 0.7),
      // In other sessions, a late value may begin one that covers a final one. 0.1.3 drops that from the history.
      fitsHistory: !('session' in kind) || 'time' in options,
    };
  },
  join(args, own, other) {
    const { dice, outline } = args;
    const unmatched = dice.pick(['none', 'left', 'right', 'both']);
    const withinMs = Math.floor(args.span(0, 3) / outline.size);
    const options = { withinMs, ...args.options(), ...someOf(dice, { unmatched }, 0.8) };
    return { calls: [['join', referenceTo(other), options]], others: [other], volume: 2 * own.volume * other.volume };
  },
  lookup(args, _, other) {
    const by = someOf(args.dice, { by: args.use(['groupOrNull']) }, 0.35);
    // The release passes a value that is older than the history on, without its row.
    const options = { ...args.options({ ttlMs: args.span(2, 8), historyMs: args.span(200, 400) }), ...by };
    return { calls: [['lookup', referenceTo(other), options]], others: [other], gathers: 'by' in by };
  },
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
  tap: (args) => ({ calls: [['tap', args.use(['look'])]] }),
  sliding(args, own) {
    if (!mayEnterWindow(own)) return null;
    const kind = { sliding: { sizeMs: args.span(1, 8) } };
    return {
      calls: [['window', kind, args.options()], args.reversibleResult()],
      repeats: true,
      volume: own.volume * 2,
    };
  },
  groupBy: (args, own) => ({
    calls: [['groupBy', args.use(['group', 'groupOrNull']), args.options()], args.reversibleResult()],
    repeats: true,
    gathers: true,
    volume: own.volume * 1.5,
  }),
  mapAsync(args) {
    const { dice } = args;
    const { fails, ...call } = args.use(['fetch'], ['undefined']);
    // A promise is no mistake here, and the default backoff would only take time.
    const failure = fails === undefined ? {} : { fails: fails === 'promise' ? 'error' : fails };
    const retry = someOf(dice, { retry: { attempts: dice.between(1, 3), delayMs: 1 } }, fails === undefined ? 0.2 : 1);
    const limits = someOf(dice, { concurrency: dice.pick([1, 3, 64]), timeoutMs: 300_000 });
    return { calls: [['mapAsync', { ...call, ...failure }, { ...limits, ...retry }]] };
  },
};

const BEFORE_CALLS = ['filter', 'map', 'flatMap', 'keyBy', 'tap', 'mapAsync'];
const KINDS = [
  ...['filter', 'map', 'map', 'flatMap', 'keyBy', 'keyBy', 'merge', 'scan', 'dedupe'],
  ...['window', 'window', 'window', 'join', 'lookup', 'combineLatest', 'process'],
  ...['tap', 'sliding', 'sliding', 'groupBy', 'groupBy', 'join', 'lookup', 'lookup', 'process'],
];
const TOTALS = ['window', 'window', 'window', 'sliding', 'groupBy'];

/** The steps so far. */
class Sketch {
  readonly steps: Step[];
  readonly #streams: Stream[];
  /** No other step may read the streams before a `mapAsync`. */
  readonly #closed = new Set<Stream>();
  readonly #args: Arguments;

  constructor(args: Arguments) {
    this.#args = args;
    this.steps = args.outline.sources.map((source) => ({ on: null, calls: [['from', ...source.args]] }));
    this.#streams = this.steps.map((_, at) => ({ at, kind: 'from', inputs: [], volume: 1 }));
  }

  get open(): readonly Stream[] {
    return this.#streams.filter((stream) => !this.#closed.has(stream));
  }

  pick(): Stream {
    const { dice } = this.#args;
    return dice.pick(dice.chance(0.7) ? unreadIn(this.open) : this.open);
  }

  /** @returns the new stream, or `own` if the step does not fit */
  add(kind: string, own: Stream): Stream {
    const [{ dice, outline }, { open }] = [this.#args, this];
    const other = dice.pick(dice.chance(0.9) && open.length > 1 ? open.filter((one) => one !== own) : open);
    const draft = DRAFTS[kind]?.(this.#args, own, other, this.pick()) ?? null;
    if (draft === null) return own;
    const { calls, others = [], ...known } = draft;
    const stream = { at: this.steps.length, kind, inputs: [own, ...others], volume: own.volume, ...known };
    if (stream.volume > VOLUME_MAX || (outline.isSpread && regroups(stream))) return own;
    if (kind === 'mapAsync') for (const earlier of upTo(own)) this.#closed.add(earlier);
    this.#streams.push(stream);
    this.steps.push({ on: own.at, calls });
    return stream;
  }

  addChain(kinds: readonly string[], own: Stream): void {
    kinds.reduce((stream, kind) => this.add(kind, stream), own);
  }
}

export function drawSteps(dice: Prng, outline: Outline, isUnfit: (steps: readonly Step[]) => boolean): DrawnSteps {
  for (;;) {
    const drawn = drawAnySteps(dice, outline);
    if (!isUnfit(drawn.steps)) return drawn;
  }
}

function drawAnySteps(dice: Prng, outline: Outline): DrawnSteps {
  const args = new Arguments(dice, outline);
  const sketch = new Sketch(args);
  const maybe = (share: number, kinds: readonly string[]) => (dice.chance(share) ? [dice.pick(kinds)] : []);
  for (const source of sketch.open)
    if (dice.chance(0.15)) sketch.addChain([...maybe(0.6, BEFORE_CALLS), 'mapAsync'], source);
  const added = outline.isDashboard ? dice.pick([0, 0, 1, 2]) : dice.between(1, 7);
  for (const count = sketch.steps.length + added; sketch.steps.length < count;)
    sketch.add(dice.pick(KINDS), sketch.pick());
  const trunks = unreadIn(sketch.open);
  for (let branches = outline.isDashboard ? dice.between(2, 4) : 0; branches > 0; branches -= 1) {
    const before = maybe(0.3, ['keyBy', 'keyBy', 'filter']);
    const after = maybe(0.45, ['map', 'map', 'map', 'filter', 'tap', 'window', 'groupBy']);
    sketch.addChain([...before, dice.pick(TOTALS), ...after], dice.pick(trunks));
  }
  const { open } = sketch;
  const { ends, kept } = drawEnds(args, open);
  const rows = open.flatMap(({ kind, inputs }) => (kind === 'lookup' ? inputs.slice(1).flatMap(upTo) : []));
  return {
    steps: [...sketch.steps, ...ends],
    regroups: open.some(regroups) || kept.some(({ stream, options }) => 'ttlMs' in options && isRekeyed(stream)),
    rowTopics: outline.sources.flatMap(({ topic }, at) => (givesRows(open, at) ? topic : [])),
    groupsRows: rows.some(({ kind }) => kind === 'groupBy'),
    hasClock: kept.length > 0 || open.some(hasState),
    kept: kept.map(({ stream, options }) => ({ ...options, hasTotals: originOf(stream).kind === 'scan' })),
  };
}

function givesRows(streams: readonly Stream[], source: number): boolean {
  const reads = (stream: Stream | undefined) => stream !== undefined && upTo(stream).some(({ at }) => at === source);
  const isRowOf = ({ kind, inputs }: Stream) => kind === 'lookup' && reads(inputs[1]) && !reads(inputs[0]);
  return streams.some(isRowOf);
}
