/**
 * Lets one process speak for all that share its pipelines, because a load balancer picks any of them. State needs nothing here: each
 * process mirrors it. What only the owner of a partition knows or can do is a call in `responsesOf`.
 */

import type { BackfillOptions, BackfillReport } from '../../../../core/events/backfill/report.ts';
import type { EraseOptions, EraseResult, KeysToErase } from '../../../../core/events/erase/erase-plan.ts';
import type { ReprocessOptions, ReprocessReport } from '../../../../core/events/reprocess/report.ts';
import type { TaskPage, TaskPageRequest } from '../../../../core/events/results/key-tasks.ts';
import type { Progress, ProgressRequest } from '../../../../core/events/scheduling/progress.ts';
import type { RemovalCutoff } from '../../../../core/events/scheduling/removal.ts';
import type { UnfinishedSelection } from '../../../../core/events/scheduling/unfinished.ts';
import type { TimelineEntry } from '../../../../core/events/timeline/entry.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { EventZnodes, type ZnodesWithChildren } from '../../../events/shared/event-znodes.ts';
import { seamsWith } from '../../../events/shared/seams.ts';
import type { Log } from '../../../kit/logger.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { runtimeClosedError } from '../../../kit/runtime-closed.ts';
import { sharedAbort, withAnySignal } from '../../../kit/shared-abort.ts';
import type { PipelineStatus } from '../../../pipelines/base/pipeline-status.ts';
import type { RequestRedrive } from '../../../pipelines/lifecycle/catalog-access.ts';
import type { KeyStage } from '../../../pipelines/operations/keys/peeks.ts';
import type { RemovalPage, RunOwners } from '../../../pipelines/operations/keys/removal.ts';
import type { TimelineOptions } from '../../../pipelines/operations/keys/timelines.ts';
import type {
  ClosingRequest,
  DueRequest,
  OtherProcesses,
  StopRequest,
  WritePause,
} from '../../../pipelines/operations/reprocess/other-processes.ts';
import type { ReleaseOptions } from '../../../pipelines/pipelines.ts';
import type { FeederRequest } from '../../../streams/feeders/feeder-reports.ts';
import type { DescribedFeeders } from '../../../streams/feeders/host.ts';
import type { InspectedState, InspectRequest } from '../../../streams/operators/inspection.ts';
import { withOthersWork } from '../health/combined-flows.ts';
import { FlowSampler } from '../health/flow-sampler.ts';
import { ownCards } from '../health/pipeline-cards.ts';
import type { PipelinesHost } from '../health/pipelines-host.ts';
import type { ProcessFacts } from '../health/process-facts.ts';
import type { ProcessSigns } from '../health/process-reports.ts';
import { type ProcessReport, type ProcessStatus, reportOf, reportOfOne } from '../health/process-reports.ts';
import { announceWritePause } from './outside-writes.ts';
import { type ProcessCalls, problemsIn, type Reply, valuesIn } from './process-calls.ts';
import { SharedBackfill } from './shared-backfill.ts';
import { asOnlyLeader, SharedErase } from './shared-erase.ts';
import { SharedLetters } from './shared-letters.ts';

const REPLY_WITHIN_MS = 3000;
/** Keeps the metrics current while nobody asks for a status. */
const MEASURE_EVERY_MS = 30_000;
const PARKED_MAX = 50;
/** A reply has to fit into a znode. */
const HELD_CHARS_MAX = 200_000;

type Of<Params> = Params & { readonly pipeline: string };
type Responses = ReturnType<typeof responsesOf>;
type ValueOf<Name extends keyof Responses> = Awaited<ReturnType<Responses[Name]>>;

function responsesOf(
  host: PipelinesHost,
  sampler: FlowSampler,
  report: (only: string | null) => Promise<ProcessReport>,
) {
  return {
    report: (only: string | null) => report(only),
    cards: (_: null) => ownCards(host, sampler),
    async runningTasks({ pipeline, ...request }: Of<TaskPageRequest>) {
      const { entries } = await host.pipelines.keys.tasks(pipeline, request);
      return entries.filter(({ status }) => status === 'running').map(({ data: _, ...task }) => task);
    },
    present: async ({ key, ...options }: TimelineOptions & { readonly key: string }) =>
      (await host.pipelines.timeline(key, { ...options, limit: 1 })).filter(({ cursor }) => cursor === undefined),
    unfinished: (selection: Of<UnfinishedSelection>) => host.pipelines.unfinished(selection.pipeline, selection),
    // The events may be too large for a znode.
    parked: (pipeline: string) =>
      host.pipelines
        .parked(pipeline)
        .slice(0, PARKED_MAX)
        .map((one) => ({ ...one, letter: { ...one.letter, event: null } })),
    stages: ({ pipeline, key }: Of<{ readonly key: string | null }>) =>
      host.pipelines.keys.peeksOf(pipeline).ownStages(key),
    held: ({ pipeline, ...request }: Of<InspectRequest>) => host.pipelines.keys.held(pipeline, request),
    progress: (request: ProgressRequest) => host.pipelines.keys.progressOf(request),
    feeders: (_: null) => host.pipelines.services.feeders().describe(),
    feederReport: (request: FeederRequest) => host.pipelines.services.feeders().report(request),
    reprocess: (request: StopRequest) => host.pipelines.maintenance.hasStopped(request),
    responds: (_pipeline: string) => true,
    filledPartitions: ({ pipeline, isFirst }: { pipeline: string; isFirst: boolean }) =>
      host.pipelines.maintenance.backfills.added.filledPartitions(pipeline, isFirst),
    hasPartitions: (pipeline: string) => host.pipelines.maintenance.backfills.hasPartitions(pipeline),
    isAtRest: (pipeline: string) => host.pipelines.statuses.isAtRest(pipeline),
    closeDue: (request: ClosingRequest) => host.pipelines.maintenance.time.closeOwn(request),
    countDue: (request: DueRequest) => host.pipelines.maintenance.time.countOwnDue(request),
    readOffsets: (pipeline: string) => host.pipelines.keys.readOffsets(pipeline),
    pauseWrites: (request: WritePause) => host.pipelines.maintenance.pauseWrites(request),
    awaitedRuns: (page: RemovalPage) => host.pipelines.keys.awaitedAmong(page),
    removeRuns: ({ cutoff, ...page }: RemovalPage & { readonly cutoff: RemovalCutoff }) =>
      host.pipelines.keys.removeOwn(page, cutoff),
    redriveRequests: ({ replier, replyIds, discards }: RequestRedrive) =>
      host.pipelines.maintenance.redriveRequests(replier, new Set(replyIds), discards),
    release: (options: ReleaseOptions) => host.pipelines.release(options),
  };
}

interface AllProcessesOptions {
  /** @throws Error without a session */
  readonly calls: () => ProcessCalls;
  readonly znodes: ZnodesWithChildren;
  readonly log: Log;
  readonly signs: () => Promise<ProcessSigns>;
  readonly topicsBeside: (pipelines: readonly string[], znodes: EventZnodes) => Promise<readonly string[]>;
}

export class AllProcesses implements OtherProcesses {
  readonly letters: SharedLetters;
  readonly #closing = sharedAbort();
  readonly #host: PipelinesHost;
  readonly #calls: () => ProcessCalls;
  readonly #znodes: ZnodesWithChildren;
  readonly #erase: SharedErase;
  readonly #backfill: SharedBackfill;
  readonly #responses: ReadonlyMap<string, (params: never, signal: AbortSignal) => unknown>;

  constructor(host: PipelinesHost, { calls, znodes, log, signs, topicsBeside }: AllProcessesOptions) {
    const { signal } = this.#closing;
    const sampler = new FlowSampler(log);
    signal.addEventListener('abort', () => sampler.close(), { once: true });
    // It fails only until the pipelines have started.
    const measuring = setInterval(() => this.measureWork().catch(() => {}), MEASURE_EVERY_MS).unref();
    signal.addEventListener('abort', () => clearInterval(measuring), { once: true });
    const eventZnodes = new EventZnodes(znodes, seamsWith(log), signal);
    this.letters = new SharedLetters(host, eventZnodes);
    this.#host = host;
    this.#calls = calls;
    this.#znodes = znodes;
    this.#erase = new SharedErase(host, { calls, log, topicsBeside: (names) => topicsBeside(names, eventZnodes) });
    const findOwners = (pipeline: string) => this.ask('others', 'hasPartitions', pipeline);
    this.#backfill = new SharedBackfill(host, { calls, findOwners, letters: this.letters });
    const report = async (only: string | null): Promise<ProcessReport> => {
      await this.measureWork(only ?? undefined);
      if (only !== null) return reportOfOne(host.pipelines, host.liveConfig, only);
      return { ...(await reportOf(host.pipelines, host.liveConfig)), ...(await signs()) };
    };
    this.#responses = new Map(
      Object.entries({ ...responsesOf(host, sampler, report), ...this.#erase.responses, ...this.#backfill.responses }),
    );
  }

  async close(): Promise<void> {
    this.#closing.abort(runtimeClosedError());
  }

  /** See `Respond`. */
  async respond(name: string, params: unknown, signal: AbortSignal): Promise<unknown> {
    const respond = this.#responses.get(name);
    if (respond === undefined) throw new RangeError(`there is no call ${name}`);
    // They come from `ask` in another process.
    return await respond(params as never, signal);
  }

  /** @throws Error while the ensemble is unreachable */
  async ask<Name extends keyof Responses>(
    whom: 'all' | 'others' | { readonly ownerOf: string },
    name: Name,
    params: Parameters<Responses[Name]>[0],
  ): Promise<readonly Reply<ValueOf<Name>>[]> {
    const calls = this.#calls();
    return await withAnySignal([], async (signal, end) => {
      const timer = setTimeout(() => end(new Error('the ensemble does not respond')), REPLY_WITHIN_MS);
      try {
        const pipeline = pipelineIn(name, params);
        const [all, owner] = await Promise.all([
          calls.list(signal),
          typeof whom === 'object' ? raceAbort(this.#ownerOf(pipeline ?? '', whom.ownerOf), signal) : null,
        ]);
        const isConcerned = (one: ProcessFacts): boolean => (owner === null ? mayRun(one, pipeline) : one.id === owner);
        const asked = all.filter((one) => (calls.isOwn(one) ? whom === 'all' : isConcerned(one)));
        const replies = await Promise.all(asked.map((one) => calls.call(one, name, params, signal)));
        // They come from `respond` in another process.
        return replies.filter(({ type }) => type !== 'gone') as Reply<ValueOf<Name>>[];
      } finally {
        clearTimeout(timer);
        end(null);
      }
    });
  }

  /** What the others reply. The page's health and `status` name those that don't. */
  async gather<Name extends keyof Responses>(
    name: Name,
    params: Parameters<Responses[Name]>[0],
  ): Promise<ValueOf<Name>[]> {
    return valuesIn(await this.ask('others', name, params).catch(() => []));
  }

  async feeders(): Promise<DescribedFeeders> {
    const replies = await this.ask('others', 'feeders', null).catch(() => []);
    const responded = replies.filter((reply) => reply.type === 'value');
    return {
      feeders: valuesIn(replies).flat(),
      described: responded.flatMap(({ process }) => process.pipelines ?? []),
    };
  }

  /** See `OtherStages`. For a key, it asks only the owner of its partition, unless that is unknown. */
  async stages(pipeline: string, key: string | null): Promise<readonly KeyStage[]> {
    const asking = this.ask(key === null ? 'others' : { ownerOf: key }, 'stages', { pipeline, key });
    return valuesIn(await asking.catch(() => [])).flat();
  }

  /** What the operators hold for a key in the other processes. */
  async held(pipeline: string, request: InspectRequest): Promise<InspectedState> {
    const params = { pipeline, ...request, charsMax: Math.min(request.charsMax, HELD_CHARS_MAX) };
    const replies = await this.ask('others', 'held', params).catch(() => null);
    const problem = replies === null ? 'they cannot be reached' : problemsIn(replies);
    const all = valuesIn(replies ?? []);
    const missing = problem === '' ? [] : [`the partitions of other processes may be missing: ${problem}`];
    return { rows: all.flatMap(({ rows }) => rows), notes: [...all.flatMap(({ notes }) => notes), ...missing] };
  }

  #ownerOf(pipeline: string, key: string): Promise<string | null> {
    return this.#host.pipelines.keys.ownerOf(pipeline, key).catch(() => null);
  }

  async measureWork(only?: string): Promise<void> {
    await this.#host.pipelines.statuses.measureWork(only, (pipeline) => this.letters.count(pipeline));
  }

  /** This process's status of a pipeline, with the work of all processes. @throws RangeError for an unknown pipeline */
  async statusOf(pipeline: string): Promise<PipelineStatus> {
    const asking = this.ask('others', 'report', pipeline).catch(() => []);
    const [replies] = await Promise.all([asking, this.measureWork(pipeline)]);
    return withOthersWork(this.#host.pipelines.statusOf(pipeline), replies.map(processStatusOf));
  }

  async status(): Promise<readonly ProcessStatus[]> {
    return (await this.ask('all', 'report', null)).map(processStatusOf);
  }

  erase(keys: KeysToErase, options: EraseOptions): Promise<EraseResult> {
    return this.#erase.run(keys, options);
  }

  reprocess(pipeline: string, options: ReprocessOptions): Promise<ReprocessReport> {
    const run = () => this.#host.pipelines.maintenance.reprocess(pipeline, options);
    return options.dryRun === true ? run() : asOnlyLeader(this.#calls(), run);
  }

  backfill(table: string, options: BackfillOptions): Promise<BackfillReport> {
    return this.#backfill.run(table, options);
  }

  async stopOthers(request: StopRequest): Promise<string> {
    const replies = await this.ask('others', 'reprocess', request);
    const running = replies.filter((reply) => reply.type === 'value' && !reply.value);
    return problemsIn(replies) || running.map(({ process }) => `process ${process.name} still runs it`).join('; ');
  }

  async requireOfOthers(pipeline: string, feature: string): Promise<void> {
    const replies = await this.ask('others', 'responds', pipeline);
    const problems = problemsIn(replies);
    if (problems !== '') throw new Error(`${feature} needs all processes that run pipeline ${pipeline}: ${problems}`);
  }

  reachedByOthers(request: ProgressRequest): Promise<readonly Progress[]> {
    return this.gather('progress', request);
  }

  closeInOthers(request: ClosingRequest): ReturnType<OtherProcesses['closeInOthers']> {
    return this.gather('closeDue', request);
  }

  dueInOthers(request: DueRequest): ReturnType<OtherProcesses['dueInOthers']> {
    return this.gather('countDue', request);
  }

  async pauseOthers(request: WritePause): Promise<string> {
    const [replies] = await Promise.all([
      this.ask('others', 'pauseWrites', request),
      announceWritePause(request, this.#znodes, this.#closing.signal),
    ]);
    const busy = replies.filter((reply) => reply.type === 'value' && !reply.value);
    return (
      problemsIn(replies) || busy.map(({ process }) => `a write of process ${process.name} has not ended`).join('; ')
    );
  }

  /** See `AddedTables.filledPartitions`. */
  filledInOthers(pipeline: string, isFirst: boolean): Promise<readonly (readonly number[])[]> {
    return this.gather('filledPartitions', { pipeline, isFirst });
  }

  async areOthersAtRest(pipeline: string): Promise<boolean> {
    return !(await this.gather('isAtRest', pipeline)).includes(false);
  }

  /** The start of a task is not stored, so only the process that runs it knows. */
  async tasks(pipeline: string, request: TaskPageRequest): Promise<TaskPage> {
    const page = await this.#host.pipelines.keys.tasks(pipeline, request);
    const unsure = page.entries.filter((task) => task.status === 'waiting' && task.request === undefined);
    if (unsure.length === 0 || request.raw === true) return page;
    const replies = await this.ask('others', 'runningTasks', { pipeline, ...request }).catch(() => null);
    const running = valuesIn(replies ?? []).flat();
    const doubt =
      replies === null
        ? 'the other processes cannot be reached'
        : problemsIn(replies.filter(({ type }) => type === 'silent'));
    const entries = page.entries.map((task) =>
      unsure.includes(task)
        ? { ...task, ...(running.find(({ id }) => id === task.id) ?? (doubt === '' ? {} : { doubt })) }
        : task,
    );
    return { ...page, entries };
  }

  async timeline(key: string, options: TimelineOptions): Promise<readonly TimelineEntry[]> {
    // Reads unfinished events before committed ones, so that an event that ends meanwhile is in at least one list.
    const present =
      options.before === undefined ? await this.gather('present', { key, pipeline: options.pipeline }) : [];
    const own = await this.#host.pipelines.timeline(key, options);
    const idOf = ({ pipeline, event }: TimelineEntry): string => `${pipeline} ${event.offset} ${event.id}`;
    const known = new Set(own.filter(({ cursor, outcome }) => cursor === undefined || outcome === 'handled').map(idOf));
    return [...own, ...present.flat().filter((entry) => !known.has(idOf(entry)))];
  }

  /** See `RunOwners.awaitedAmong`, for the others. */
  async awaitedRuns(page: RemovalPage): Promise<readonly string[]> {
    return valuesIn(await this.ask('others', 'awaitedRuns', page)).flat();
  }

  /** See `RunOwners.remove`, for the others. */
  async removeRuns(page: RemovalPage, cutoff: RemovalCutoff): ReturnType<RunOwners['remove']> {
    const replies = await this.ask('others', 'removeRuns', { ...page, cutoff });
    return { fates: valuesIn(replies), problem: problemsIn(replies) };
  }

  /** @throws Error if nothing was released, and a process has not replied */
  async release(options: ReleaseOptions): Promise<number> {
    const replies = await this.ask('all', 'release', options);
    const released = valuesIn(replies).reduce((sum, count) => sum + count, 0);
    // A process of another pool is asked too while it starts.
    const problems = problemsIn(replies.filter((reply) => reply.type === 'value' || !reply.lacksPipeline));
    if (released === 0 && problems !== '') throw new Error(problems);
    return released;
  }
}

/** The name of the pipeline that a call is about. A removal has only the stored name, which processes don't publish. */
function pipelineIn(name: keyof Responses, params: unknown): string | null {
  if (name === 'awaitedRuns' || name === 'removeRuns') return null;
  const pipeline = typeof params === 'string' ? params : propertiesOf(params).pipeline;
  return typeof pipeline === 'string' ? pipeline : null;
}

/** A process that is starting has not named its pipelines yet. */
function mayRun({ pipelines }: ProcessFacts, pipeline: string | null): boolean {
  return pipeline === null || pipelines === undefined || pipelines.includes(pipeline);
}

function processStatusOf(reply: Reply<ProcessReport>): ProcessStatus {
  const { publicKey: _, pipelines: __, ...facts } = reply.process;
  return { ...facts, report: reply.type === 'value' ? reply.value : null };
}
