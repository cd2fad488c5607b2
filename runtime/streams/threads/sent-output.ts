/** What a batch or a tick has produced, on its way to the app's thread. Values go as text in flat lists, which are quick to clone. */

import type { EmittedEvent } from '../../../core/events/contracts.ts';
import { EntryText } from '../../../core/events/envelope/short-entry.ts';
import { addCounts } from '../../../core/events/operators/discard-rate.ts';
import { KeptBatch } from '../../../core/events/operators/kept-batch.ts';
import type { TableChange } from '../../../core/events/operators/state-table.ts';
import { problemOfEntry } from '../../../core/events/operators/state-values.ts';
import { type Failure, failureOf } from '../../../core/events/results/failure.ts';
import type { KeptChange, KeptChanges } from '../../../core/events/results/kept-changes.ts';
import { OperatorError, type OperatorLink } from '../../../core/hooks/operator-host.ts';
import type { PlacedResult, SetAsideValue } from '../operators/bad-results.ts';
import type { BatchOutput } from '../operators/batch-output.ts';
import { plainThrowOf, throwIn } from '../operators/step-reports.ts';
import { errorOf, receiveEvents, type SentEvents, sendEvents } from './sent-events.ts';

export interface SentOutput
  extends Omit<
    BatchOutput,
    'events' | 'states' | 'emitted' | 'kept' | 'passed' | 'badResults' | 'setAside' | 'results'
  > {
  /** Whether its partition has to be in the commit. */
  readonly hasState: boolean;
  /** Whether a result has led to one of the emitted events. */
  readonly hasResults: boolean;
  readonly emitted: SentEvents;
  readonly badResults: SentEvents;
  readonly setAside: SentEvents;
  readonly kept: SentKept | null;
}

interface SentKept extends Pick<KeptBatch, 'records' | 'chars'> {
  /** The keys with just one new value. */
  readonly keys: string[];
  readonly texts: (string | null)[];
  readonly ranks: number[];
  readonly others: Map<string, readonly KeptChange[]>;
}

type SentResult = Omit<PlacedResult, 'error'> & {
  readonly failure: Failure;
  readonly by: Pick<OperatorLink, 'name' | 'plugin'>;
};

/** @param encoded  from `encodeKept` */
export function sendOutput(output: BatchOutput, encoded: KeptChanges | undefined): SentOutput {
  const { events: _events, states, emitted, kept, passed: _, badResults, setAside, results, ...plain } = output;
  return {
    ...plain,
    hasState: states.size > 0,
    hasResults: (results?.outputs.length ?? 0) > 0,
    inputTimes: output.inputTimes,
    emitted: sendEvents(emitted),
    badResults: sendEvents(
      badResults.map(
        ({ error, ...result }): SentResult => ({
          ...result,
          failure: failureOf(error.cause),
          by: { name: error.operator, plugin: error.plugin },
          thrown: plainThrowOf(throwIn(error)),
        }),
      ),
    ),
    setAside: sendEvents(setAside),
    kept: kept && sendKept(kept, encoded ?? new Map()),
  };
}

function sendKept({ records, chars }: KeptBatch, encoded: KeptChanges): SentKept {
  const sent: SentKept = { records, chars, keys: [], texts: [], ranks: [], others: new Map() };
  for (const [key, { changes }] of encoded) {
    const only = changes.length === 1 ? changes[0] : undefined;
    if (only?.type === 'value' && only.event === undefined) {
      sent.keys.push(key);
      sent.texts.push(only.text);
      sent.ranks.push(only.rankMs);
    } else sent.others.set(key, changes);
  }
  return sent;
}

/** A tick adds the outputs of several partitions. */
export function addOutput(output: BatchOutput, sent: SentOutput, partition: number): void {
  for (const emitted of receiveEvents<EmittedEvent>(sent.emitted)) {
    output.emitted.push(emitted);
    // To suspect too many costs only one careful run, after a refused commit.
    if (sent.hasResults) output.results?.outputs.push(emitted);
  }
  for (const { failure, by, ...result } of receiveEvents<SentResult>(sent.badResults))
    output.badResults.push({ ...result, error: new OperatorError(by, errorOf(failure)) });
  for (const value of receiveEvents<SetAsideValue>(sent.setAside)) output.setAside.push(value);
  if (sent.kept !== null) {
    const kept = output.kept instanceof EncodedKept ? output.kept : new EncodedKept('winners');
    kept.addSent(sent.kept, partition);
    output.kept = kept;
  }
  output.discards.push(...sent.discards);
  output.replies.push(...sent.replies);
  for (const place of sent.unhandled) output.unhandled.add(place);
  addCounts(output.inputs, sent.inputs);
  addCounts(output.stepCounts, sent.stepCounts);
  output.withoutRow += sent.withoutRow;
  output.changedKeys += sent.changedKeys;
  output.bytes += sent.bytes;
  output.hasMoreDue ||= sent.hasMoreDue;
  output.inputTimes = sent.inputTimes;
}

/** Values that their thread has encoded and checked. */
class EncodedKept extends KeptBatch {
  readonly #changes = new Map<string, { readonly from: number; readonly changes: readonly KeptChange[] }>();

  addSent({ records, chars, keys, texts, ranks, others }: SentKept, from: number): void {
    this.records += records;
    this.chars += chars;
    for (const [at, key] of keys.entries())
      this.#add(key, from, [{ type: 'value', text: texts[at] ?? null, rankMs: ranks[at] as number }]);
    for (const [key, changes] of others) this.#add(key, from, changes);
  }

  override encode(): KeptChanges {
    return this.#changes;
  }

  #add(key: string, from: number, changes: readonly KeptChange[]): void {
    const known = this.#changes.get(key);
    this.#changes.set(
      key,
      known === undefined ? { from, changes } : { ...known, changes: [...known.changes, ...changes] },
    );
  }
}

export interface SentChanges {
  readonly keys: readonly string[];
  readonly texts: readonly (string | undefined)[];
  readonly areNew: readonly boolean[];
  /** Empty unless a user's operator may have stored them. */
  readonly problems: readonly (string | null)[];
}

/** @param checked  the name of their operator, if the commit has to refuse what is not plain JSON */
export function sendChanges(changes: readonly TableChange[], checked: string | null): SentChanges {
  const problems = checked === null ? [] : changes.map(({ key, value }) => problemOfEntry(checked, key, value));
  return {
    problems,
    keys: changes.map(({ key }) => key),
    texts: changes.map(({ value }, at) => (problems[at] ? 'null' : JSON.stringify(value))),
    areNew: changes.map(({ isNew }) => isNew === true),
  };
}

export function receiveChanges({ keys, texts, areNew, problems }: SentChanges): readonly TableChange[] {
  return keys.map((key, at) => {
    const text = texts[at];
    const value = text === undefined ? undefined : new EntryText(text, problems[at]);
    return areNew[at] ? { key, value, isNew: true } : { key, value };
  });
}
