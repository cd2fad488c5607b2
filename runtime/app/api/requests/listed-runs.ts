/** Runs as the web page and the command line reach them: through a handle's backend. Their `RunKind` says what a list shows of each. */

import type { Decided, RunKind } from '../../../../core/events/entries/run-kind.ts';
import type {
  ListedStart,
  Listing,
  RunPhase,
  RunPosition,
  RunRow,
} from '../../../../core/events/entries/run-listing.ts';
import type { CurrentKey } from '../../../../core/events/entries/viewed-key.ts';
import { previewOf } from '../../../../core/events/plan/data-preview.ts';
import { decisionIdIn } from '../../../../core/events/scheduling/decision.ts';
import { type JobCall, type JobTimes, jobTimesOf } from '../../../../core/events/scheduling/queue-calls.ts';
import { PAGE_KEYS_MAX } from '../../../../core/events/state/state-pages.ts';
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
  /** Tells it from the other runs of its key. Unlike `started`, it stays the same when the worker handles the start. */
  readonly startId: string;
  /** Set while the worker has not handled its start. */
  readonly isUnhandled?: true | undefined;
  /** The phase of the start that waits for this job's end. */
  readonly nextPhase?: RunPhase | undefined;
  /** Set for such a start: see `NextJob`. */
  readonly behind?: number | undefined;
}

/** With `startIds`, only those runs pass, and not the later ones of their keys. */
type OperatorFilter = RunFilter & { readonly startIds?: readonly string[] };
type KeyListing = Listing & Pick<ListedRun, 'started'>;

const NO_KEYS: ReadonlySet<string> = new Set();
/** How many keys with unhandled events a list or a selection takes. */
const UNHANDLED_MAX = 1_000_000;

function startIdOf(start: ListedStart): string {
  return `${start.time} ${start.id}`;
}

/** A run that has no record yet began, for its users, when its start was sent. */
function sentAt({ time = new Date(0).toISOString() }: Partial<ListedStart> = {}) {
  return { started: time, startedAtMs: Date.parse(time) };
}

/** A workflow cannot list a run whose start it has not handled. */
function unstartedListing(key: string, run: WorkflowRun): Listing {
  const actions = { canRetry: false, canCancel: !hasEnded(run), canSkipUndo: false };
  return {
    row: rowOf(key, run, { workflow: run.workflow }, actions),
    position: { phase: run.phase ?? 'waiting', steps: [], undos: [] },
    start: run.event,
  };
}

/** The key's run, and then the job that waits behind it. */
function runsIn(listing: KeyListing, call: JobCall | undefined): ListedRun[] {
  const { row, position, start, next, started } = listing;
  const run: ListedRun = {
    ...row,
    ...jobTimesOf(listing, call, wallMs()),
    ...(position ?? { phase: null, steps: [], undos: [] }),
    error: position?.error ?? row.error,
    canRemove: hasEnded(row) || undefined,
    preview: start?.data === undefined ? undefined : previewOf(start.data),
    started,
    startId: start === undefined ? started : startIdOf(start),
    nextPhase: next?.phase,
  };
  if (next === undefined) return [run];
  const waiting: ListedRun = {
    ...row,
    ...sentAt(next.start),
    ...{ phase: next.phase, steps: [], undos: [], error: null, stack: null, canRetry: false, canCancel: true },
    preview: next.start.data === undefined ? undefined : previewOf(next.start.data),
    startId: startIdOf(next.start),
    behind: next.behind,
  };
  return [run, waiting];
}

/** The runs of one pipeline that pass a filter, in the process of its worker. Create one for each request. */
export class OperatorRuns {
  readonly host: Runtime;
  readonly pipeline: string;
  readonly filter: OperatorFilter;
  /** Undefined unless the pipeline is a job or a workflow. */
  readonly kind: RunKind | undefined;
  readonly isJob: true | undefined;
  readonly backend: RunsBackend;

  constructor(host: Runtime, { pipeline, ...filter }: OperatorFilter & Pick<Names, 'pipeline'>, signal?: AbortSignal) {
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

  get #peeks() {
    return peeksOf(this.pipeline, this.host);
  }

  /** What is committed. Leaves out the keys that have no run. */
  async listings(keys: readonly string[]): Promise<KeyListing[]> {
    if (keys.length === 0) return [];
    const found = await this.#peeks.committed([...new Set(keys)], (key) => {
      const listing = this.kind?.listing(key);
      return listing && { ...listing, started: key.labels.started ?? '' };
    });
    return found.filter((one) => one !== undefined);
  }

  /**
   * For each of these keys, the run that passes the filter, if it has one.
   * @param unhandled  the keys to show as `get` does. The others show what is committed
   */
  async read(keys: readonly string[], unhandled = NO_KEYS): Promise<ListedRun[]> {
    const unique = [...new Set(keys)];
    const committed = new Map((await this.listings(unique)).map((listing) => [listing.row.key, listing]));
    const previewed = unique.filter((key) => unhandled.has(key));
    const previews = new Map(
      await this.#peeks.current(previewed, (key) => [key.key, this.#preview(key, committed.get(key.key))] as const),
    );
    const calls = this.host.pipelines.keys.queueCallsOf(this.pipeline)?.latest(new Set(keys));
    return unique.flatMap((key) => {
      const listing = committed.get(key);
      const stored = listing === undefined ? [] : runsIn(listing, calls?.get(key));
      const preview = previews.get(key);
      const shown = preview === undefined ? stored : runsIn(preview, calls?.get(key));
      const run = shown.find((one) => this.#passes(one));
      if (run === undefined) return [];
      return stored.some(({ startId }) => startId === run.startId) ? run : { ...run, isUnhandled: true };
    });
  }

  /** Undefined if the committed run says as much. Only a workflow's `run` knows what other events than a start do. */
  #preview(key: CurrentKey, committed: KeyListing | undefined): KeyListing | undefined {
    const run = this.kind?.runOf(key) as WorkflowRun | undefined;
    if (run?.event === undefined) return undefined;
    const isNew = committed?.start === undefined || startIdOf(committed.start) !== startIdOf(run.event);
    const listing = this.isJob ? this.kind?.listing(key) : isNew && unstartedListing(key.key, run);
    if (!listing) return undefined;
    if (!isNew) return { ...listing, started: committed.started };
    const { started, startedAtMs } = sentAt(run.event);
    return { ...listing, row: { ...listing.row, startedAtMs }, started };
  }

  #passes(run: ListedRun): boolean {
    const { status, startIds = [] } = this.filter;
    if (startIds.length > 0 && !startIds.includes(run.startId)) return false;
    if ((status ?? run.status) !== run.status || !isInTime(this.filter, Date.parse(run.started) || -1)) return false;
    return hasPosition(this.filter, run.key, run);
  }

  /** The keys whose events wait behind a pause or a backlog. No index has what those events do. */
  async unhandledKeys(prefix: string, limit = UNHANDLED_MAX): Promise<ReadonlySet<string>> {
    return new Set(await this.#peeks.unhandledKeys(prefix, limit));
  }

  /** Like `unhandledKeys`, for a list. While the pipeline runs, the indexes will have them in a moment. */
  async pausedKeys(prefix: string, limit?: number): Promise<ReadonlySet<string>> {
    return this.#peeks.isPaused ? await this.unhandledKeys(prefix, limit) : NO_KEYS;
  }

  /** Has each of these keys that has unhandled events. */
  async unhandledAmong(keys: readonly string[]): Promise<ReadonlySet<string>> {
    // One search costs less than a preview of each key, unless there is a backlog.
    const unhandled = await this.unhandledKeys('', keys.length);
    return unhandled.size < keys.length ? unhandled : new Set(keys);
  }

  /** The keys of running jobs. No index has the starts that wait behind those. */
  async busyKeys(prefix: string): Promise<readonly string[]> {
    if (!this.isJob) return [];
    return (await this.backend.keys({ prefix, after: null, limit: PAGE_KEYS_MAX, where: {}, phase: 'running' })).keys;
  }

  /** See `DecisionRequest.mark`. */
  async mark(): Promise<readonly number[] | undefined> {
    return await this.#peeks.mark();
  }

  async hasAny(): Promise<boolean> {
    if (this.kind === undefined) return false;
    for (const where of [{ workflow: true } as const, {}]) {
      const { keys } = await this.backend.keys({ prefix: '', after: null, limit: 1, where });
      if ((await this.listings(keys)).length > 0) return true;
    }
    return (await this.pausedKeys('', 1)).size > 0;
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
    const decided = await host.pipelines.keys.commandRuns(pipeline, decision);
    return decided.isStored ? { ...decided, count: decided.count + (await this.#countUnstarted(decision)) } : decided;
  }

  /** A paused pipeline counts only the committed runs that a cancel covers. This counts the others. */
  async #countUnstarted({ id, prefix }: Decision): Promise<number> {
    const isCovered = ({ labels: { status }, unhandled }: CurrentKey): boolean =>
      status !== 'running' && status !== 'held' && unhandled.some(({ replyId }) => decisionIdIn(replyId) === id);
    return (await this.#peeks.current([...(await this.unhandledKeys(prefix))], isCovered)).filter(Boolean).length;
  }
}
