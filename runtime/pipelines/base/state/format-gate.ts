/**
 * Tells a pipeline's operators whether they may write entries that need a later data format (E122).
 *
 * It raises the format just before the first batch of events, so a start alone changes nothing. Beside a process that cannot read that
 * format, it tries again every few seconds, and the operators write the earlier entries meanwhile.
 */

import { STREAMS_FORMAT } from '../../../../core/compat/formats.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import type { Seams } from '../../../events/shared/seams.ts';

const RETRY_MS = 5000;
export const SPLIT_FEATURE = 'a split change log';

/** Idempotent. @throws RangeError with the code `WORKER_TOO_OLD` while a process could not read that format */
export type RaiseFormat = (request: {
  readonly format: number;
  readonly feature: string;
  /** A stored name, if only the workers of that definition have to read the format. */
  readonly definition?: string;
}) => Promise<void>;

export class FormatGate {
  readonly #raiseFormat: RaiseFormat;
  readonly #seams: Seams;
  /** What the operators need each format for. */
  readonly #features = new Map<number, string>();
  /** When each format was last refused. */
  readonly #triedMs = new Map<number, number>();
  #raised: readonly number[] = [];

  constructor(raiseFormat: RaiseFormat, seams: Seams) {
    this.#raiseFormat = raiseFormat;
    this.#seams = seams;
  }

  /** The formats that the operators may write. */
  get raised(): readonly number[] {
    return this.#raised;
  }

  /** See `StepContext.newFormat`. */
  readonly ask = (feature: string, format = STREAMS_FORMAT): (() => boolean) => {
    this.#features.set(format, feature);
    return () => this.#raised.includes(format);
  };

  /** Call it before the pipeline gets new operators. */
  forgetAskers(): void {
    this.#features.clear();
  }

  /** @returns what a batch of events has to wait for. It never rejects */
  beforeBatch(): Promise<unknown> | null {
    let trying: Promise<unknown> | null = null;
    for (const [format, feature] of this.#features)
      if (this.#isDue(format)) trying = Promise.resolve(trying).then(() => this.tryFor(feature, format));
    return trying;
  }

  /** Never rejects. @returns whether the data has the format now */
  async tryFor(feature: string, format = STREAMS_FORMAT): Promise<boolean> {
    const { clock, log } = this.#seams;
    try {
      await this.raiseFor(feature, format);
      return true;
    } catch (error) {
      if (!this.#triedMs.has(format))
        log.info(`it stores its state in the earlier format for now, because ${messageOf(error)}`);
      this.#triedMs.set(format, clock.elapsedMs());
      return false;
    }
  }

  /** @throws as `RaiseFormat` */
  async raiseFor(feature: string, format = STREAMS_FORMAT): Promise<void> {
    if (this.#raised.includes(format)) return;
    await this.#raiseFormat({ format, feature });
    this.#raised = [...this.#raised, format];
  }

  #isDue(format: number): boolean {
    if (this.#raised.includes(format)) return false;
    return this.#seams.clock.elapsedMs() - (this.#triedMs.get(format) ?? -Infinity) >= RETRY_MS;
  }
}
