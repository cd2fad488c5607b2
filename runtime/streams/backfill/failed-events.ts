/**
 * The events and results whose dead letters are open. No later step has counted them, and a redrive will give them to all. So a backfill
 * that starts by itself leaves them out, and begins again if one is redriven meanwhile.
 *
 * What fails in that backfill, and has never had a letter, is missing only from the added tables. Nothing but their marks can say so.
 *
 * Bounds: it has the place of each open letter, and `SKIPPED_MAX` ids of what has failed. More count as if they had no letter.
 */

import type { Branch } from '../../../core/events/backfill/branch.ts';
import type { DeadLetter } from '../../../core/events/contracts.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import type { LetterCounts } from '../../pipelines/event-path/dead-letters/dead-letters.ts';
import type { MergedEvent } from '../feeders/taken-batch.ts';

/** Those of all processes. */
export interface OpenLetters {
  count(pipeline: string): Promise<LetterCounts>;
  /** Only the latest ones. */
  list(pipeline: string): Promise<readonly DeadLetter[]>;
  /** It reads their topic. */
  visit(pipeline: string, see: (letter: DeadLetter) => void): Promise<void>;
  /** The same, with the closed letters that their topic still has. */
  visitAll(pipeline: string, see: (letter: DeadLetter) => void, signal: AbortSignal): Promise<void>;
}

/** A redriven event that has failed again has no offset. */
const BY_ID = 'id ';
const SKIPPED_MAX = 100_000;
/** The steps of a backfill add no round of an earlier one to their ids. */
const BACKFILL_ROUNDS = /~b[0-9a-z]{9}/g;

interface FailedEventsParts {
  readonly letters: OpenLetters;
  readonly branch: Branch;
  readonly onRedriven: (cause: string) => void;
}

export class FailedEvents {
  readonly #pipeline: string;
  readonly #letters: OpenLetters;
  readonly #branch: Branch;
  readonly #onRedriven: (cause: string) => void;
  readonly #skipped = new Set<string>();
  /** The place of each letter's event, by the letter. Null before the first look. */
  #known: ReadonlyMap<string, string | null> | null = null;
  #places: ReadonlySet<string | null> = new Set();

  constructor(pipeline: string, { letters, branch, onRedriven }: FailedEventsParts) {
    this.#pipeline = pipeline;
    this.#letters = letters;
    this.#branch = branch;
    this.#onRedriven = onRedriven;
  }

  /** Call it after a cut, and before you read up to that. */
  async update(): Promise<void> {
    const [before, now] = [this.#known, await this.#read()];
    const hasClosed = [...(before?.keys() ?? [])].some((letter) => !now.has(letter));
    const hasFailedAgain = [...now].some(
      ([letter, place]) => before?.has(letter) === false && place?.startsWith(BY_ID),
    );
    if (hasClosed || hasFailedAgain) this.#onRedriven('a dead letter was redriven or discarded');
    [this.#known, this.#places] = [now, new Set(now.values())];
  }

  has({ topic, partition, stored }: MergedEvent): boolean {
    if (this.#places.size === 0) return false;
    const { offset, event } = stored;
    return (
      this.#places.has(`${topic} ${partition} ${offset}`) || this.#places.has(`${BY_ID}${event.source} ${event.id}`)
    );
  }

  hasResult(result: Result): boolean {
    return this.#places.size > 0 && this.#places.has(nameOf(result));
  }

  /** Whether a result of one of these steps has an open letter. */
  hasResultOf(steps: Branch['stored']): boolean {
    return [...this.#places].some((place) => steps.some(({ name }) => place?.startsWith(resultsOf(name))));
  }

  onSkipped(id: string): void {
    if (this.#skipped.size <= SKIPPED_MAX) this.#skipped.add(id);
  }

  /** Whether the backfill has skipped something since the last call that has not failed live too. */
  async hasOwnFailures(signal: AbortSignal): Promise<boolean> {
    const skipped = this.#skipped;
    const see = (letter: DeadLetter) => letter.setAside === undefined && skipped.delete(firstIdOf(letter));
    if (skipped.size > 0 && skipped.size <= SKIPPED_MAX) await this.#letters.visitAll(this.#pipeline, see, signal);
    const hasOwn = skipped.size > 0;
    skipped.clear();
    return hasOwn;
  }

  async #read(): Promise<ReadonlyMap<string, string | null>> {
    const { open, setAside } = await this.#letters.count(this.#pipeline);
    const found = new Map<string, string | null>();
    const see = (letter: DeadLetter): void => {
      const { topic, partition, offset, time, event } = letter;
      if (letter.setAside === undefined)
        found.set([topic, partition, offset, time, propertiesOf(event).id].join(' '), placeOf(letter, this.#branch));
    };
    if (open === setAside) return found;
    for (const letter of await this.#letters.list(this.#pipeline)) see(letter);
    if (found.size >= open - setAside) return found;
    const withKnown = new Map([...(this.#known ?? []), ...found]);
    if (withKnown.size === open - setAside) return withKnown;
    await this.#letters.visit(this.#pipeline, see);
    return found;
  }
}

function placeOf(letter: DeadLetter, { running }: Branch): string | null {
  const { topic, partition, offset, event } = letter;
  const { source, redriveof, streamresume, partitionkey = '' } = propertiesOf(event);
  const byId = `${BY_ID}${source} ${firstIdOf(letter)}`;
  if (typeof streamresume === 'string') {
    const step = running.find(({ name }) => name === streamresume.split('/')[1]);
    // In a reprocess with `countLate`, an event fails as a result of its `from`.
    if (step?.kind === 'from') return byId;
    return step === undefined ? null : nameOf({ step: step.name, id: firstIdOf(letter), key: String(partitionkey) });
  }
  if (offset !== null) return `${topic} ${partition} ${offset}`;
  return redriveof === undefined ? null : byId;
}

type Result = Readonly<Record<'step' | 'id' | 'key', string>>;

function nameOf({ step, id, key }: Result): string {
  return resultsOf(step) + JSON.stringify([id, key]);
}

function resultsOf(step: string): string {
  return `result ${JSON.stringify(step)}`;
}

function firstIdOf({ event }: DeadLetter): string {
  const { id, redriveof = id } = propertiesOf(event);
  return String(redriveof).replace(BACKFILL_ROUNDS, '');
}
