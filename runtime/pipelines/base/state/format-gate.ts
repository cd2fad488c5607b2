/**
 * Tells a pipeline's operators whether they may write entries that need the latest data format (E122).
 *
 * It raises the format just before the first batch of events, so a start alone changes nothing. Beside a process that cannot read that
 * format, it tries again every few seconds, and the operators write the earlier entries meanwhile.
 */

import { messageOf } from '../../../../core/kit/errors.ts';
import type { Seams } from '../../../events/shared/seams.ts';

const RETRY_MS = 5000;
/** The format of panes, and of a change log with several partitions. */
const STREAMS_FORMAT = 15;
export const SPLIT_FEATURE = 'a split change log';

/** Idempotent. @throws RangeError with the code `WORKER_TOO_OLD` while a process could not read that format */
export type RaiseFormat = (request: { readonly format: number; readonly feature: string }) => Promise<void>;

export class FormatGate {
  readonly #raiseFormat: RaiseFormat;
  readonly #seams: Seams;
  /** What the operators need it for. Null if none does. */
  #feature: string | null = null;
  #isRaised = false;
  #triedMs: number | null = null;

  constructor(raiseFormat: RaiseFormat, seams: Seams) {
    this.#raiseFormat = raiseFormat;
    this.#seams = seams;
  }

  get isRaised(): boolean {
    return this.#isRaised;
  }

  /** See `StepContext.newFormat`. */
  readonly ask = (feature: string): (() => boolean) => {
    this.#feature = feature;
    return () => this.#isRaised;
  };

  /** Call it before the pipeline gets new operators. */
  forgetAskers(): void {
    this.#feature = null;
  }

  /** @returns what a batch of events has to wait for. It never rejects */
  beforeBatch(): Promise<boolean> | null {
    if (this.#feature === null || this.#isRaised) return null;
    const isDue = this.#triedMs === null || this.#seams.clock.elapsedMs() - this.#triedMs >= RETRY_MS;
    return isDue ? this.tryFor(this.#feature) : null;
  }

  /** Never rejects. @returns whether the data has the format now */
  async tryFor(feature: string): Promise<boolean> {
    const { clock, log } = this.#seams;
    try {
      await this.raiseFor(feature);
    } catch (error) {
      if (this.#triedMs === null)
        log.info(`it stores its state in the earlier format for now, because ${messageOf(error)}`);
      this.#triedMs = clock.elapsedMs();
    }
    return this.#isRaised;
  }

  /** @throws as `RaiseFormat` */
  async raiseFor(feature: string): Promise<void> {
    if (!this.#isRaised) await this.#raiseFormat({ format: STREAMS_FORMAT, feature });
    this.#isRaised = true;
  }
}
