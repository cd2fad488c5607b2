/**
 * How far the conversion of a stream has come, and which process does it. Both are below the pipeline's znode:
 *
 *     conversion   the steps that are done, and where the next one continues. It changes with the data, in one transaction
 *     converter    the id of the process. Each write checks its version, so one that was only frozen writes nothing more
 */

import { FencedError } from '../../../../core/events/results/failure.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { jsonIn } from '../../../events/shared/znodes.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { TransactionWriter } from '../../../pipelines/base/effects/transaction-writer.ts';
import { readLiveProcesses } from '../health/process-facts.ts';
import type { Conversion, ConversionStep, StepWrites, StoredStream } from './conversion-step.ts';

export interface Progress {
  readonly done: readonly string[];
  /** By the name of a step that has begun. */
  readonly reached?: Readonly<Record<string, unknown>>;
}

export function progressPath(storedName: string): string {
  return `/threadkeeper/pipelines/${storedName}/conversion`;
}

/** Null unless a conversion has begun, and has not cleaned up yet. */
export async function readProgress(storedName: string, znodes: EventZnodes): Promise<Progress | null> {
  return (jsonIn((await znodes.read(progressPath(storedName)))?.data ?? null) ?? null) as Progress | null;
}

/** The right to convert one stream. Close it when you are done. */
export class Claim {
  readonly #stored: StoredStream;
  readonly #fence: Conversion['fence'];
  readonly #writer: TransactionWriter;
  #isLost = false;

  /** @returns null while another live process has it */
  static async take(stored: StoredStream): Promise<Claim | null> {
    const { config, services, znodes } = stored;
    const path = `/threadkeeper/pipelines/${config.storedName}/converter`;
    const ownId = services.sharing?.neighbours.ownId ?? '';
    const { data, version } = await znodes.ensure(path);
    const holder = Buffer.from(data).toString();
    if (holder !== ownId && (await readLiveProcesses(znodes)).some(({ id }) => id === holder)) return null;
    const outcome = await znodes.commit([{ type: 'set', path, data: Buffer.from(ownId), version }]);
    return outcome === 'committed' ? new Claim(stored, { type: 'check', path, version: version + 1 }) : null;
  }

  private constructor(stored: StoredStream, check: Conversion['fence']) {
    const { znodes, run, frameBytesMax, seams } = stored.services;
    const pipeline = stored.config.storedName;
    const marker = `${check.path}/commit`;
    this.#stored = stored;
    this.#fence = check;
    const fence = () => this.#checkedFence();
    this.#writer = new TransactionWriter({ znodes, pipeline, run, frameBytesMax, seams, marker, fence });
  }

  /** Runs the step from where it has got to, and notes that it is done. @throws FencedError */
  async run(step: ConversionStep, stored: Omit<Conversion, 'reached' | 'fence' | 'commit'>): Promise<void> {
    const { done, reached = {} } = (await readProgress(stored.config.storedName, stored.znodes)) ?? { done: [] };
    const commit = ({ reached: at, ...writes }: StepWrites) =>
      this.store({ done, reached: { [step.name]: at } }, writes);
    await step.run({ ...stored, reached: reached[step.name], fence: this.#fence, commit });
    await this.store({ done: [...done, step.name] });
  }

  async store(progress: Progress, { publishes = [], effects = [] }: Omit<StepWrites, 'reached'> = {}): Promise<void> {
    const { config, services } = this.#stored;
    const noting = { type: 'put', path: progressPath(config.storedName), data: JSON.stringify(progress) } as const;
    await raceAbort(this.#writer.apply([...effects, noting], { publishes, settles: [] }), services.draining);
  }

  /** Lets other processes try, for example if only this one cannot reach the broker. */
  async close(): Promise<void> {
    const { path, version } = this.#fence;
    this.#writer.close();
    if (!this.#stored.services.draining.aborted)
      await this.#stored.znodes.commit([{ type: 'set', path, data: new Uint8Array(), version }]);
  }

  /** A transaction repeats after each conflict, and asks again. A later call then knows what this one has looked up. */
  #checkedFence(): Conversion['fence'] {
    if (this.#isLost) throw new FencedError('another process has taken the conversion over');
    this.#stored.znodes.read(this.#fence.path).then(
      (found) => (this.#isLost ||= found?.version !== this.#fence.version),
      () => undefined, // the transaction meets the same error
    );
    return this.#fence;
  }
}
