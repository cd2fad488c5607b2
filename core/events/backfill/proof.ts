/**
 * A backfill replaces or deletes a value only with proof that it has read all events behind it (E751). This file follows each loss through
 * the steps, and so finds the results that lack that proof:
 *
 * | step | its results lack events |
 * |---|---|
 * | without state | where its input does |
 * | a fixed window | in each window that overlaps a lost span |
 * | `dedupe`, `join`, a sliding window | within its length of a lost span |
 * | any other, and a `lookup` with lost rows | from the first lost span on |
 *
 * Stored values without proof stay. A step that has never had a lost event has nothing to protect, so it computes partial results.
 */

import { type Branch, inputsIn, isTotal, type StepFacts } from './branch.ts';
import {
  endOf,
  firstEventsGone,
  type InputFacts,
  type Loss,
  lossesIn,
  overlaps,
  type TimeSpan,
  unionOf,
} from './losses.ts';
import type { MissedEvents } from './missed-events.ts';
import type { ReadRecord } from './read-record.ts';

export interface BackfillFacts {
  readonly pipeline: string;
  readonly branch: Branch;
  readonly inputs: readonly InputFacts[];
  /** One for each partition. */
  readonly records: readonly ReadRecord[];
  /** The topics that it has read before it kept a record, and reads no longer. */
  readonly formerInputs: readonly string[];
  readonly missed: readonly MissedEvents[];
  /** The option `from`. */
  readonly fromMs: number | null;
  /** The lowest watermark among the partitions that have had an event. Infinity if none has. */
  readonly watermarkMs: number;
  /** By name: when a deploy has added a step. */
  readonly addedMs: ReadonlyMap<string, number>;
}

/** What a backfill may change in a table. */
export interface TableProof {
  /** Results of these times stay. For a window, that is its last instant. */
  readonly lost: readonly TimeSpan[];
  /** Whether it may delete the windows that it does not produce. It deletes no key that way. */
  readonly deletes: boolean;
  /** Whether it has never had a lost event. Otherwise a partial value replaces only another partial one. */
  readonly isAdded: boolean;
}

/** What a backfill has to leave alone. */
export interface Cutoff {
  /** By name: the times at which a step's input lacks events, and those at which its output does. */
  readonly lostInput: ReadonlyMap<string, readonly TimeSpan[]>;
  readonly lost: ReadonlyMap<string, readonly TimeSpan[]>;
  /** The steps that mark their results as partial. */
  readonly marking: readonly string[];
  /** The steps and tables that have never had a lost event. */
  readonly added: readonly string[];
  /** By the name of the table. Those that are absent are replaced whole. */
  readonly tables: ReadonlyMap<string, TableProof>;
  /** The inputs have all events from this time on. -Infinity if they have lost none. */
  readonly fromMs: number;
  /** The option `from`, or -Infinity. */
  readonly keepsBeforeMs: number;
  readonly lacksEvents: boolean;
  readonly losses: readonly Loss[];
  /** Those of the losses that no step has ever had. */
  readonly missed: readonly MissedEvents[];
}

const ALWAYS: readonly TimeSpan[] = [[-Infinity, Infinity]];

/** Null if it may replace everything. */
export function cutoffOf(facts: BackfillFacts): Cutoff | null {
  const { branch, fromMs } = facts;
  const unrecorded = unrecordedLossesOf(facts);
  const isInBranch = ({ topic, steps }: Loss): boolean =>
    inputsIn(branch.running).includes(topic) || branch.running.some(({ name }) => steps.includes(name));
  // A compacted input has its own rules.
  const missed = facts.missed.filter(({ steps }) => steps === undefined);
  const losses = [...lossesIn(facts.records, facts.inputs), ...unrecorded, ...missed.map(lossOf)].filter(isInBranch);
  const added = branch.running.flatMap(({ name }) => (losses.some(({ steps }) => steps.includes(name)) ? [] : name));
  const spread = spreadOf(branch, losses, added);
  const tables = new Map<string, TableProof>();
  for (const step of branch.stored) {
    const proof = step.table === null ? null : proofOf(step, spread, facts);
    if (proof === null) continue;
    const deletes = proof.deletes && unrecorded.length === 0;
    tables.set(step.table ?? '', { lost: proof.lost, deletes, isAdded: added.includes(step.name) });
  }
  if (tables.size === 0) return null;
  return {
    ...spread,
    added,
    tables,
    fromMs: endOf(unionOf(losses.flatMap(({ spans }) => spans))) + 1,
    keepsBeforeMs: fromMs ?? -Infinity,
    lacksEvents: losses.length > 0,
    losses,
    missed,
  };
}

function lossOf({ topic, untilMs }: MissedEvents): Loss {
  return { topic, spans: [[-Infinity, untilMs]], steps: [], cause: firstEventsGone(topic) };
}

/**
 * State that is older than its record proves only an input that begins at offset 0, under its first name. Otherwise any of its events may
 * be gone, unless `from` says which ones are not. The guess can only make more values stay.
 */
export function unrecordedLossesOf(facts: BackfillFacts): readonly Loss[] {
  const { branch, records, inputs, formerInputs, fromMs, addedMs } = facts;
  const newestMs = Math.max(...records.map(({ unknownUntilMs }) => unknownUntilMs ?? -Infinity));
  const [former] = formerInputs;
  return inputs.flatMap(({ topic, isCut, guessedWholeMs }) => {
    if (newestMs === -Infinity || (!isCut && former === undefined)) return [];
    const wholeMs = Math.min(newestMs + 1, Math.max(fromMs ?? Infinity, guessedWholeMs));
    const reached = branch.graph.from(branch.running.filter((step) => step.kind === 'from' && step.topic === topic));
    const steps = reached.flatMap(({ name }) => ((addedMs.get(name) ?? -Infinity) >= wholeMs ? [] : name));
    const cause = isCut ? firstEventsGone(topic) : `it no longer reads topic ${former}`;
    return { topic, spans: [[-Infinity, wholeMs - 1]], steps, cause };
  });
}

type Spread = Pick<Cutoff, 'lostInput' | 'lost' | 'marking'>;

function spreadOf({ graph, running }: Branch, losses: readonly Loss[], added: readonly string[]): Spread {
  const [lostInput, lost] = [new Map<string, readonly TimeSpan[]>(), new Map<string, readonly TimeSpan[]>()];
  const marking: string[] = [];
  for (const step of running) {
    const { name, kind, hasState, table } = step;
    const sides = graph.inputsOf(step).map((input) => lost.get(input.name) ?? []);
    // A deploy may have given a step another input, so its parents need not show what it has had.
    const own = losses.filter(({ topic, steps }) => (kind === 'from' ? topic === step.topic : steps.includes(name)));
    const input = unionOf([...sides.flat(), ...own.flatMap(({ spans }) => spans)]);
    const lacksRows = (sides[1] ?? []).length > 0 || own.some(({ topic }) => !inputsIn(running).includes(topic));
    const marks = kind === 'lookup' ? lacksRows : isTotal(step) || (hasState && table === null && added.includes(name));
    if (marks && kind !== 'dedupe' && input.length > 0) marking.push(name);
    lostInput.set(name, input);
    lost.set(name, unionOf(input.map((span) => widened(span, step))));
  }
  return { lostInput, lost, marking };
}

/** The results of a step that reaches back for ever are all marked, so its spans need not grow. */
function widened([fromMs, toMs]: TimeSpan, { kind, past }: StepFacts): TimeSpan {
  if (past === null || past.reachMs === Infinity) return [fromMs, toMs];
  if (kind === 'window') return [fromMs, (past.lastEndMs?.(toMs) ?? toMs + past.reachMs) - 1];
  return [fromMs - past.reachMs, toMs + past.reachMs];
}

/** Null if it has all its events. */
function proofOf(
  table: StepFacts,
  { lost, marking }: Spread,
  facts: BackfillFacts,
): Omit<TableProof, 'isAdded'> | null {
  const earlier = facts.branch.graph.upTo([table]);
  const topics = inputsIn(earlier);
  // Compaction keeps a key's last event, which need not be its newest.
  if (facts.inputs.some(({ topic, isCompacted }) => isCompacted !== false && topics.includes(topic)))
    return { lost: ALWAYS, deletes: false };
  const spans = lost.get(table.name) ?? [];
  if (spans[0] === undefined) return facts.fromMs === null ? null : { lost: [], deletes: true };
  const isEndless = earlier.some((step) => marking.includes(step.name) && (isTotal(step) || step.kind === 'lookup'));
  return { lost: isEndless ? [[spans[0][0], Infinity]] : spans, deletes: true };
}

/** Whether all results of a value that this step gets are replaced. */
export function isProven(value: { step: StepFacts; timeMs: number }, { graph }: Branch, cutoff: Cutoff): boolean {
  const later = graph.from([value.step]);
  return later.every((table) => {
    const lost = table.table === null ? undefined : cutoff.tables.get(table.table)?.lost;
    if (lost === undefined) return true;
    const way = graph.upTo([table]).filter((step) => later.includes(step));
    const [fromMs, toMs] = way.reduce<TimeSpan>(widened, [value.timeMs, value.timeMs]);
    const reachMs = way.reduce((sum, { past }) => sum + (past?.reachMs ?? 0), 0);
    return value.timeMs - reachMs >= cutoff.keepsBeforeMs && !overlaps(lost, fromMs, toMs);
  });
}
