/** Runs as the web page and the command line reach them: through a handle's backend. Their `RunKind` says what a list shows of each. */

import type { Decided, RunKind } from '../../../../core/events/entries/run-kind.ts';
import type { Listing, RunPhase, RunPosition, RunRow } from '../../../../core/events/entries/run-listing.ts';
import { previewOf } from '../../../../core/events/plan/data-preview.ts';
import { type JobTimes, jobTimesOf } from '../../../../core/events/scheduling/queue-calls.ts';
import type { RunsBackend } from '../../../../plugins/runs/backend.ts';
import { backendOf, queueOf } from '../../../../plugins/runs/backend-of.ts';
import type { Decision, Names } from '../../../../plugins/runs/queue.ts';
import { rowOf } from '../../../../plugins/runs/run-row.ts';
import { hasEnded, type WorkflowRun } from '../../../../plugins/runs/run-state.ts';
import { hasPosition, isInTime, type RunFilter } from '../../../../plugins/runs/selected.ts';
import { wallMs } from '../../../kit/clock.ts';
import type { RunsToRemove } from '../../../pipelines/operations/keys/removal.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { peeksOf, removeRuns, untilCaughtUp } from '../../calls/operations/table.ts';

export { isCancelledWithAll } from '../../../../plugins/runs/run-row.ts';
export type { RunPhase, RunRow, WorkflowRun };

export interface ListedRun extends RunRow, Omit<RunPosition, 'phase' | 'error'>, JobTimes {
  /** The beginning of its data, without what looks like a secret. */
  readonly preview?: string | undefined;
  /** Its label `started`, which orders the newest runs. */
  readonly started: string;
  /** Null if the key has only early events. */
  readonly phase: RunPhase | null;
  /** Set for an ended run. */
  readonly canRemove?: true | undefined;
}

const PEEKS_AT_ONCE = 100;

function unstartedRun(key: string, run: WorkflowRun): ListedRun {
  const { time = new Date(0).toISOString(), data } = run.event ?? {};
  return {
    ...rowOf(key, run, { workflow: run.workflow }, { canRetry: false, canCancel: true, canSkipUndo: false }),
    startedAtMs: Date.parse(time),
    started: time,
    phase: run.phase ?? 'waiting',
    steps: [],
    undos: [],
    preview: data === undefined ? undefined : previewOf(data),
  };
}

/** The runs of one pipeline that pass a filter, in the process of its worker. Create one for each request. */
export class OperatorRuns {
  readonly host: Runtime;
  readonly pipeline: string;
  readonly filter: RunFilter;
  /** Undefined unless the pipeline is a job or a workflow. */
  readonly kind: RunKind | undefined;
  readonly isJob: true | undefined;
  readonly backend: RunsBackend;

  constructor(host: Runtime, { pipeline, ...filter }: RunFilter & Pick<Names, 'pipeline'>, signal?: AbortSignal) {
    const { pipelines } = host;
    this.host = host;
    this.pipeline = pipeline;
    this.filter = filter;
    this.kind = pipelines.services.keyStates.has(pipeline) ? pipelines.keysOf(pipeline).view?.runs : undefined;
    this.isJob = this.kind?.startRules.isJob;
    const { topic = pipeline } = pipelines.config.pipelines.find(({ name }) => name === pipeline) ?? {};
    const queue = queueOf(host, { pipeline, topic }, this);
    const narrow = async (keys: readonly string[]) => (await this.read(keys)).map(({ key }) => key);
    // Unlike a handle's changes, an operator's wait neither for the end of a pause nor for the backup.
    this.backend = backendOf(queue, {
      findKeys: async (request) => await peeksOf(pipeline, host).lists.keys(request, signal),
      decide: (decision) => this.#decide(decision),
      remove: (which: RunsToRemove) => removeRuns(pipeline, which, host, { narrow, signal }),
    });
  }

  /** Leaves out the keys that have no run, or one outside the filter's times. */
  async listings(keys: readonly string[]): Promise<(Listing & Pick<ListedRun, 'started'>)[]> {
    if (keys.length === 0) return [];
    const found = await peeksOf(this.pipeline, this.host).committed([...new Set(keys)], (key) => {
      const { started = '' } = key.labels;
      const listing = isInTime(this.filter, Date.parse(started) || -1) ? this.kind?.listing(key) : undefined;
      return listing && { ...listing, started };
    });
    return found.filter((one) => one !== undefined);
  }

  /** The runs of these keys that pass the filter. */
  async read(keys: readonly string[]): Promise<ListedRun[]> {
    const { host, pipeline } = this;
    const listings = await this.listings(keys);
    const calls = host.pipelines.keys.queueCallsOf(pipeline)?.latest(new Set(keys));
    const runs = listings.map((listing): ListedRun => {
      const { row, position, start, started } = listing;
      return {
        ...row,
        ...jobTimesOf(listing, calls?.get(row.key), wallMs()),
        ...(position ?? { phase: null, steps: [], undos: [] }),
        error: position?.error ?? row.error,
        canRemove: hasEnded(row) || undefined,
        preview: start?.data === undefined ? undefined : previewOf(start.data),
        started,
      };
    });
    return runs.filter((run) => this.#passes(run));
  }

  /** The runs whose starts wait behind a pause or a backlog, and that pass the filter. No index has them yet. */
  async unstarted(prefix: string, limit: number): Promise<ListedRun[]> {
    return await this.#unstartedOf(await peeksOf(this.pipeline, this.host).unhandledKeys(prefix, limit));
  }

  /** Like `unstarted`, for these keys. */
  async unstartedAmong(keys: readonly string[]): Promise<ListedRun[]> {
    // One search costs less than a preview of each key, unless there is a backlog.
    const unhandled = new Set(await peeksOf(this.pipeline, this.host).unhandledKeys('', keys.length));
    return await this.#unstartedOf(unhandled.size < keys.length ? keys.filter((key) => unhandled.has(key)) : keys);
  }

  async #unstartedOf(keys: readonly string[]): Promise<ListedRun[]> {
    const peeks = peeksOf(this.pipeline, this.host);
    const found: ListedRun[] = [];
    for (let at = 0; at < keys.length; at += PEEKS_AT_ONCE) {
      const some = keys.slice(at, at + PEEKS_AT_ONCE);
      const committed = await peeks.committed(some, (key) => this.kind?.listing(key));
      const previews = some.map(async (key, index) => {
        const run = (await peeks.once(key, { type: 'run' })) as WorkflowRun | undefined;
        const { row, start } = committed[index] ?? {};
        const isNew = row === undefined || row.status === 'not-started' || start?.time !== run?.event?.time;
        return run !== undefined && isNew && !hasEnded(run) ? unstartedRun(key, run) : [];
      });
      found.push(...(await Promise.all(previews)).flat());
    }
    return found.filter((run) => isInTime(this.filter, Date.parse(run.started)) && this.#passes(run));
  }

  #passes(run: ListedRun): boolean {
    return (this.filter.status ?? run.status) === run.status && hasPosition(this.filter, run.key, run);
  }

  async hasAny(): Promise<boolean> {
    if (this.kind === undefined) return false;
    for (const where of [{ workflow: true } as const, {}]) {
      const { keys } = await this.backend.keys({ prefix: '', after: null, limit: 1, where });
      if ((await this.listings(keys)).length > 0) return true;
    }
    return false;
  }

  /** A command joins its key's queue, so it need not wait for a busy key. */
  async untilSettled(): Promise<void> {
    await untilCaughtUp(this.pipeline, this.host, 'settled');
  }

  async #decide(decision: Decision): Promise<Decided> {
    const { host, pipeline } = this;
    const { state, discarded } = await host.statusOf(pipeline);
    if (state === 'paused' && decision.command === 'retry')
      throw new RangeError(`pipeline ${pipeline} is paused: resume it first`);
    // Starts have to pass the operators first.
    if (discarded !== undefined) await this.untilSettled();
    return await host.pipelines.keys.commandRuns(pipeline, decision);
  }
}
