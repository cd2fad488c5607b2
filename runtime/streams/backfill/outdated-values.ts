/**
 * Marks the stored values that a deploy has outdated, until a backfill replaces them. Each worker marks the keys of its own partitions.
 *
 * - A table that has returned has values from before its absence, so any of them may lack events (E796). Nothing stores that they are
 *   marked: after a restart it looks again, and writes only the marks that are missing.
 * - A table behind a changed step has values of the old options, up to some rank (E797). Its note goes once those are marked.
 */

import type { StepFacts, StepGraph } from '../../../core/events/backfill/branch.ts';
import { notedAs, unmarkedTables } from '../../../core/events/backfill/step-notes.ts';
import { StoredEntries } from '../../../core/events/entries/stored-entries.ts';
import { STEP_LIST_ENTRY } from '../../../core/events/operators/state-log.ts';
import type { KeptChange } from '../../../core/events/results/kept-changes.ts';
import { keyRangesOf, rankIn } from '../../../core/events/state/kept-values.ts';
import type { KeyStore } from '../../../core/events/state/key-store.ts';
import { isPartialRecord, windowIn } from '../../../core/events/state/partial-mark.ts';
import { tableNameOf } from '../../../core/kit/table-names.ts';
import { takeTurn } from '../../kit/take-turn.ts';
import type { Cut, LiveStream } from './live.ts';
import { requireCommit, TableEdits } from './table-edits.ts';

const PAGE = 256;
/** A mark may write a value, a window and a note that forwards it. */
const RECORDS_PER_MARK = 3;
/** These steps pass a value on unchanged. */
const KEEP_VALUES = ['filter', 'tap', 'keyBy', 'merge', 'dedupe', 'to', 'keep'];

type Mark = { readonly key: string; readonly change: KeptChange };
type Read = <Result>(use: (records: KeyStore) => Result) => Result;

interface Outdated {
  readonly table: string;
  /** Values of a higher rank need no mark. */
  readonly untilMs: number;
}

/** Marks the tables behind changed steps. @returns false if none was due */
export async function markChanged(live: LiveStream, signal: AbortSignal): Promise<boolean> {
  const { lists } = await live.whileStill((cut) => cut, signal);
  const tables = unmarkedTables(live.recipe.graph, [...lists.values()]);
  if (tables.size === 0) return false;
  for (const [table, untilMs] of tables) await markValues(live, { table, untilMs }, signal);
  await live.whileStill((cut) => removeNotes(live, cut), signal);
  const names = [...tables.keys()].map((table) => tableNameOf(live.name, table)).join(', ');
  const hasChanged = notedAs('changed', live.recipe.graph.steps, [...lists.values()]).length > 0;
  live.services.seams.log.info(
    hasChanged
      ? `a step has changed, so the earlier values of ${names} are partial until their backfill is done`
      : `events were removed before the stream read them, so the earlier values of ${names} are partial`,
  );
  return true;
}

function removeNotes(live: LiveStream, { states, lists }: Cut): Promise<void> {
  const noted = states.filter(({ partition }) => lists.get(partition)?.unmarked !== undefined);
  return new TableEdits(live).putInAll(noted, ({ partition }) => {
    const { unmarked: _, ...list } = lists.get(partition) ?? {};
    return [[STEP_LIST_ENTRY, list]];
  });
}

export async function markValues(live: LiveStream, outdated: Outdated, signal: AbortSignal): Promise<void> {
  const { intake, parts } = live.sink;
  const marks = marksFor(outdated, (use) => intake.store.mirror.read(use), live);
  const looksMax = Math.ceil(new TableEdits(live).recordsMax / (2 * RECORDS_PER_MARK));
  const writePiece = async (): Promise<boolean> => {
    const looks = Array.from({ length: looksMax }, () => marks.next());
    const page = looks.flatMap(({ value }) => value ?? []);
    if (page.length > 0) requireCommit((await parts.kept?.replace(page, live.partitions)) === true);
    return looks.every(({ done }) => !done);
  };
  while (await live.whileStill(writePiece, signal)) await takeTurn(live.services.seams.clock);
}

/** It yields null for what needs no mark. What `setState` has written has no rank, and gets none. */
function* marksFor({ table, untilMs }: Outdated, read: Read, live: LiveStream): Generator<Mark | null, undefined> {
  const field = keepsTotals(live.recipe.graph, table) && ({ isResult: true } as const);
  for (const { from: first, before } of keyRangesOf(table))
    for (const key of namesFrom(first, (from) => read((records) => records.keyNames({ from, before, limit: PAGE })))) {
      if (!live.hasKey(key)) {
        yield null;
        continue;
      }
      const text = read((records) => records.key(key))?.text ?? null;
      const rankMs = text === null ? null : rankIn(text);
      const markOf = (name: string, ownMs: number): Mark | null =>
        ownMs > untilMs ? null : { key, change: { type: 'partial', name, rankMs: ownMs, ...field } };
      yield rankMs === null || isPartialRecord(text) ? null : markOf('', rankMs);
      const entries = (records: KeyStore) => new StoredEntries(records, key);
      for (const name of namesFrom('', (from) => read((records) => entries(records).names({ from, limit: PAGE })))) {
        const entry = read((records) => entries(records).text(name));
        const endMs = Date.parse(name.slice(name.indexOf('/') + 1));
        yield entry === null || windowIn(JSON.parse(entry)).partial ? null : markOf(name, endMs - 1);
      }
    }
}

/** Whether the table gets the results of a `groupBy` or a sliding window as they are. */
function keepsTotals(graph: StepGraph, table: string): boolean {
  const givesTotals = (step: StepFacts): boolean =>
    ['groupBy', 'sliding'].includes(step.kind) ||
    (KEEP_VALUES.includes(step.kind) && graph.inputsOf(step).every(givesTotals));
  return graph.steps.some((step) => step.table === table && givesTotals(step));
}

function* namesFrom(first: string, pageFrom: (from: string) => readonly string[]): Generator<string> {
  for (let from = first; ;) {
    const names = pageFrom(from);
    yield* names;
    if (names.length < PAGE) return;
    from = `${names.at(-1)}\0`;
  }
}
