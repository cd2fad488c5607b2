/**
 * Notices a `scan` or a `dedupe` that gets a key's values out of order in a reprocess with `countLate`. After an import, the past is stored
 * behind the present. That reprocess puts every value into its window, so its user expects these steps to be repaired too.
 */

import type { Item } from '../item.ts';
import type { StepSetup } from '../step.ts';
import { Sightings } from './sightings.ts';

const SAMPLED_KEYS_MAX = 4096;

export class UnsortedPast {
  readonly #countsLate: StepSetup['countsLate'];
  readonly #sightings: Sightings;
  /** By key: its newest time. */
  readonly #sample = new Map<string, number>();

  constructor({ context, countsLate }: StepSetup) {
    this.#countsLate = countsLate;
    this.#sightings = new Sightings('unsorted-past', context);
  }

  /** For a step that stores each key's newest time. */
  onOlderValue(): void {
    if (this.#countsLate()) this.#sightings.add('', describe);
  }

  /** For any other step. */
  see({ key, timeMs }: Item): void {
    if (!this.#countsLate()) return;
    const newestMs = this.#sample.get(key);
    if (newestMs !== undefined && timeMs < newestMs) this.onOlderValue();
    else if (newestMs !== undefined || this.#sample.size < SAMPLED_KEYS_MAX) this.#sample.set(key, timeMs);
  }
}

function describe(): string {
  return "in a reprocess that counts late events, it has got a key's values out of the order of their times";
}
