/**
 * All that a seed decides: an app's definitions, and what happens to each, before and after one restart.
 *
 * No result may depend on timing. So where inputs or partitions meet, a round of events is published during a pause, and no move begins
 * before the last one has had all its effects.
 */

import type { EventInit } from 'threadkeeper/plugin';
import { Prng } from '../../simulation/prng.ts';
import { HOUR_MS, type Outline, someOf } from './random-arguments.ts';
import { drawEvents, FAR_AHEAD_MS, type Input, KEYS, ROUND_UNITS, START_MS } from './random-events.ts';
import { drawSteps } from './random-steps.ts';
import type { Step } from './steps.ts';
import { givesWrongTables } from './wrong-tables.ts';

const DEFINITIONS = 3;
/** The last two suit windows of days and of months. */
const UNITS_MS = [1000, 1000, 60_000, 6 * HOUR_MS, 120 * HOUR_MS];
/** Longer than all spans of a chain together, so idle time closes everything at once, whenever it is noticed. */
const IDLE_MS = 400;
const IDLE_UNIT_MS = 3;
const ROUNDS = 3;
/** With the largest, a backlog fills several batches, and more windows may close at once than one pass takes. */
const SIZES = [1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 5, 5, 5, 10, 10, 40];
/** The most moves that a definition has before and after the restart. */
export const MOVES = [3, 4] as const;

export type Half = 0 | 1;

/** By topic. */
export type Events = Readonly<Record<string, readonly EventInit[]>>;

export type Move =
  | { readonly type: 'nothing' | 'resume' }
  | { readonly type: 'publish and idle'; readonly events: Events }
  | { readonly type: 'publish'; readonly events: Events; readonly isPaused: boolean }
  | { readonly type: 'setState'; readonly table: string; readonly key: string; readonly state: unknown }
  | { readonly type: 'advanceTime'; readonly timeMs: number }
  /** `choice` picks the dead letters. */
  | { readonly type: 'redrive'; readonly choice: number; readonly isRepaired: boolean };

export interface Definition {
  readonly name: string;
  readonly unitMs: number;
  /** A large round has this many times the usual events. */
  readonly size: number;
  /** Before and after the restart. */
  readonly threads: readonly [number, number];
  readonly inputs: readonly Input[];
  readonly steps: readonly Step[];
  /** Its entry in `pipelines`. */
  readonly settings: { readonly handling: Readonly<Record<string, unknown>> };
  /** What it keeps, by the names that `stateOf` takes. */
  readonly tables: readonly { readonly name: string; readonly hasHistory: boolean; readonly hasTotals: boolean }[];
  /** Its values have to meet, so they have one order. */
  readonly isMerged: boolean;
  /** It runs separately for each of several partitions. */
  readonly isSpread: boolean;
  /** A failure would block it. So its functions fail only on the backlog, and only until the restart. */
  readonly blocks: boolean;
  /** Before and after the restart. */
  readonly moves: readonly [readonly Move[], readonly Move[]];
  /** It is published before the stop, which comes before its first event, or in the middle of the work. */
  readonly backlog: { readonly events: Events; readonly isBegun: boolean } | null;
}

export interface Plan {
  readonly seed: number;
  /** The first half ends with SIGKILL. */
  readonly isKilled: boolean;
  /** The release writes the data, and each build continues on a copy. Otherwise each build has both halves to itself. */
  readonly changesBuild: boolean;
  readonly definitions: readonly Definition[];
}

/** What all definitions of a plan share. */
interface Frame {
  readonly isKilled: boolean;
  readonly hasThreads: boolean;
}

/** @param isUnfit  such steps are drawn again */
export function planOf(seed: number, isUnfit = givesWrongTables): Plan {
  const dice = new Prng(seed);
  const isKilled = [3, 4].includes(seed % 8);
  const frame = { isKilled, hasThreads: seed % 5 === 2 };
  const names = Array.from({ length: DEFINITIONS }, (_, at) => `flow${at + 1}`);
  const definitions = names.map((name) => drawDefinition(dice.fork(), name, { ...frame, isUnfit }));
  return { seed, isKilled, changesBuild: seed % 2 === 0, definitions };
}

function drawDefinition(
  dice: Prng,
  name: string,
  frame: Frame & { readonly isUnfit: typeof givesWrongTables },
): Definition {
  const { isKilled, hasThreads, isUnfit } = frame;
  const idles = dice.chance(0.04);
  const unitMs = idles ? IDLE_UNIT_MS : dice.pick(UNITS_MS);
  const size = !idles ? dice.pick(SIZES) : 1;
  const isSpread = !idles && dice.chance(hasThreads ? 0.5 : 0.3);
  const isDashboard = dice.chance(0.3);
  const topics = ['a', 'b', 'c'].slice(0, isSpread || idles ? 1 : dice.pick(isDashboard ? [1, 1, 2] : [1, 2, 2, 3]));
  const drawn = topics.map((letter) => drawInput(dice, `${name}-${letter}`));
  const sources = drawn.flatMap((input) => drawSources(dice, input, { unitMs, idles }));
  const keeps = isDashboard || dice.chance(0.5);
  const settings = drawSettings(dice, name, keeps);
  const blocks = settings.handling.onPoison === 'stop';
  const failing = dice.pick([0, 0.15, 0.4]);
  const outline: Outline = { unitMs, size, sources, isSpread, keeps, isDashboard, blocks, failing };
  const { steps, regroups, rowTopics, groupsRows, hasClock, kept } = drawSteps(dice, outline, isUnfit);
  const isMerged = topics.length > 1 || regroups;
  const partitions = () => (isSpread ? dice.between(2, 4) : isMerged && !idles ? dice.between(1, 3) : 1);
  const inputs = drawn.map((input) => ({ ...input, partitions: partitions() }));
  const rounds = Array.from({ length: ROUNDS }, (_, number): Events => {
    const shared = { owner: name, unitMs, size, avoidsTies: isSpread, isReadable: blocks };
    const round = {
      number,
      // In 0.1.3, a row from the future raises the time of all groups.
      isLast: number === ROUNDS - 1 && !idles && !groupsRows,
      isLarge: size > 1 && (number === 1 || dice.chance(0.4)),
      // An expired event is settled before its turn. After a kill, it no longer holds up the earlier times behind it in a merge.
      mayExpire: !(isKilled && number === 1),
    };
    const eventsOf = (input: Input) =>
      drawEvents(dice, { ...input, ...shared, isInOrder: idles || rowTopics.includes(input.topic) }, round);
    return Object.fromEntries(inputs.map((input) => [input.topic, eventsOf(input)]));
  });
  const tables = kept.map((one) => ({
    name: one.name ? `${name}/${one.name}` : name,
    hasHistory: 'historyMs' in one,
    hasTotals: one.hasTotals,
  }));
  const threadCount = () => (hasThreads ? dice.pick([0, 1, 2, 2]) : 0);
  const threads = [threadCount(), threadCount()] as const;
  const definition = { name, unitMs, size, threads, inputs, steps, settings, tables, isMerged, isSpread, blocks };
  const story = idles ? idleStory(rounds) : drawStory(dice, { ...definition, hasClock, isKilled }, rounds);
  return { ...definition, ...story, settings: story.backlog?.isBegun ? withoutLettersTopic(settings) : settings };
}

/** With such a topic, `deadLetters` lists only those since the start. The list would show when the restart has cut the backlog. */
function withoutLettersTopic({ handling: { deadLetter: _, ...handling }, ...others }: Definition['settings']) {
  return { ...others, handling };
}

function drawInput(dice: Prng, topic: string): Input {
  return { topic, partitions: 1, hasOwnTime: dice.chance(0.5), hasSchema: dice.chance(0.25) };
}

/** Now and then, a definition reads a topic twice. */
function drawSources(dice: Prng, input: Input, { unitMs, idles }: { unitMs: number; idles: boolean }) {
  const { topic, hasOwnTime, hasSchema } = input;
  return Array.from({ length: dice.chance(0.1) ? 2 : 1 }, () => {
    const options = {
      ...(hasOwnTime && { time: { function: dice.pick(['timeAsNumber', 'timeAsDate', 'timeAsString']) } }),
      // The release makes no dead letters of them.
      discarded: null,
      ...someOf(dice, { outOfOrderMs: dice.between(0, 4) * unitMs, discarded: 'discards' }, 0.6),
      ...someOf(dice, { aheadMs: dice.pick([0, FAR_AHEAD_MS]), idleMs: 24 * HOUR_MS }, idles ? 0 : 0.15),
      ...(idles && { idleMs: IDLE_MS }),
    };
    return { topic, args: [hasSchema ? { topic, schema: 'input' } : topic, options] };
  });
}

function drawSettings(dice: Prng, name: string, keeps: boolean): Definition['settings'] {
  const settings = {
    batchMax: dice.pick([2, 7]),
    retry: { attempts: dice.between(1, 3), delayMs: 1 },
    onExpired: dice.pick(['drop', 'dead-letter', 'dead-letter']),
    deadLetter: { topic: `${name}-failed` },
    setAsideMax: 50,
    stateMiB: 64,
    backlogMiB: 64,
    stopTimeoutMs: 300_000,
  };
  // Other keys would overtake a parked event for as long as the stop happens to take. With `keep`, the release never stops.
  const onPoison = dice.pick(keeps ? ['dead-letter', 'skip'] : ['dead-letter', 'skip', 'stop', 'stop']);
  const handling = { ...someOf(dice, settings, 0.3), ...someOf(dice, { onPoison }, 0.4) };
  return { handling, ...someOf(dice, { inFlightMax: dice.pick([8, 16]) }, 0.2) };
}

type Story = Pick<Definition, 'moves' | 'backlog'>;
type Cast = Omit<Definition, keyof Story> & { readonly hasClock: boolean; readonly isKilled: boolean };

function drawStory(dice: Prng, cast: Cast, rounds: readonly Events[]): Story {
  const { inputs, isMerged, unitMs, hasClock } = cast;
  const meets = isMerged && inputs.reduce((sum, { partitions }) => sum + partitions, 0) > 1;
  const publish = (round: number): Move => ({
    type: 'publish',
    events: rounds[round] ?? {},
    isPaused: meets || dice.chance(0.3),
  });
  const between = (round: number) => drawMove(dice, cast, START_MS + round * ROUND_UNITS * unitMs);
  const backlog = dice.chance(0.7) ? { events: rounds[1] ?? {}, isBegun: cast.blocks || dice.chance(0.5) } : null;
  const end: Move = hasClock ? { type: 'advanceTime', timeMs: START_MS + 200 * unitMs } : { type: 'nothing' };
  const afterwards = between(2);
  // After a kill, the list from which it picks may lack the last letters.
  const isUnsure = afterwards.type === 'redrive' && cast.isKilled && backlog?.isBegun === true;
  return {
    moves: [
      [publish(0), between(1), between(1)],
      [
        backlog === null ? publish(1) : { type: 'resume' },
        isUnsure ? { type: 'nothing' } : afterwards,
        publish(2),
        end,
      ],
    ],
    backlog,
  };
}

function drawMove(dice: Prng, { tables, hasClock, isSpread, unitMs }: Cast, nowMs: number): Move {
  // Whether a deletion has left its mark depends on the order of the partitions, and would show once the key is empty.
  const state = dice.pick([{ set: dice.below(100) }, 'set', isSpread ? 0 : null]);
  const key = dice.pick([...KEYS, 'other']);
  const advance: Move = { type: 'advanceTime', timeMs: nowMs + dice.between(-2, 2) * unitMs };
  const redrive: Move = { type: 'redrive', choice: dice.below(1000), isRepaired: dice.chance(0.8) };
  // The table of a `scan` refuses it.
  const sets = tables
    .slice(0, 2)
    .map(({ name, hasTotals }): Move => (hasTotals ? redrive : { type: 'setState', table: name, key, state }));
  return dice.pick([redrive, redrive, ...sets, ...(hasClock ? [advance] : [])]);
}

/**
 * Idle time would make later events late, or not, by the machine's speed. So it gets all its events in one call. They are in order,
 * because with `idleMs`, the end of a batch can decide whether a timer goes before a late value.
 */
function idleStory(rounds: readonly Events[]): Story {
  const [topic = ''] = Object.keys(rounds[0] ?? {});
  const events = { [topic]: rounds.flatMap((round) => round[topic] ?? []) };
  return { moves: [[], [{ type: 'publish and idle', events }]], backlog: null };
}
