/** Brings a backfill to the process that has the stream's partitions. If several have some, it refuses wherever it runs. */

import type { BackfillOptions, BackfillReport } from '../../../../core/events/backfill/report.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { splitTableName } from '../../../../core/kit/table-names.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import { Refusal } from '../../../streams/backfill/request.ts';
import type { PipelinesHost } from '../health/pipelines-host.ts';
import type { ProcessCalls, Reply } from './process-calls.ts';
import type { SharedLetters } from './shared-letters.ts';

interface BackfillParts {
  readonly calls: () => ProcessCalls;
  /** Whether each other process has any of the partitions. */
  readonly findOwners: (pipeline: string) => Promise<readonly Reply<boolean>[]>;
  readonly letters: SharedLetters;
}

type Sent = Omit<BackfillOptions, 'signal'> & { readonly pipeline: string };

/** An error would lose its class on the way. */
type Outcome = { readonly report: BackfillReport } | { readonly problem: string; readonly isRefusal: boolean };

export class SharedBackfill {
  readonly responses = {
    backfill: ({ pipeline, ...options }: Sent, signal: AbortSignal): Promise<Outcome> =>
      this.#runHere(pipeline, { ...options, signal }).then(
        (report) => ({ report }),
        (error: unknown) => ({ problem: messageOf(error), isRefusal: error instanceof Refusal }),
      ),
  };
  readonly #host: PipelinesHost;
  readonly #parts: BackfillParts;

  constructor(host: PipelinesHost, parts: BackfillParts) {
    this.#host = host;
    this.#parts = parts;
  }

  async run(table: string, { signal, ...options }: BackfillOptions): Promise<BackfillReport> {
    const [pipeline] = splitTableName(table);
    const replies = this.#host.pipelines.maintenance.backfills.hasPartitions(pipeline)
      ? []
      : await this.#parts.findOwners(pipeline);
    const owner = replies.find((reply) => reply.type === 'value' && reply.value)?.process;
    if (owner === undefined) return await this.#runHere(table, { ...options, signal });
    const sent: Sent = { ...options, pipeline: table };
    const reply = await withAnySignal([signal], (until, end) =>
      this.#parts
        .calls()
        .call(owner, 'backfill', sent, until)
        .finally(() => end(null)),
    );
    if (reply.type !== 'value') {
      signal?.throwIfAborted();
      throw new Error(`the backfill of ${table} may be unfinished, so repeat it: ${reply.problem}`);
    }
    // It comes from `responses` in that process.
    const outcome = reply.value as Outcome;
    if ('report' in outcome) return outcome.report;
    throw outcome.isRefusal ? new Refusal(outcome.problem) : new Error(outcome.problem);
  }

  #runHere(table: string, options: BackfillOptions): Promise<BackfillReport> {
    const countLetters = (pipeline: string) =>
      this.#parts.letters.count(pipeline).then(({ open, setAside }) => open - setAside);
    return this.#host.pipelines.maintenance.backfill(table, { ...options, countLetters });
  }
}
