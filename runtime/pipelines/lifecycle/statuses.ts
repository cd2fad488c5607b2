/** What the running pipelines report: status, lag, parked events and dead letters. Callers reach it as `pipelines.statuses`. */

import type { DeadLetter } from '../../../core/events/contracts.ts';
import type { AttemptInfo } from '../../../core/hooks/attempts.ts';
import { noticesMember } from '../../../core/kit/findings/notice.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { runsHere } from '../base/config/sharing.ts';
import type { ParkedEvent, PipelineStatus, PipelinesStatus, TopicStatus } from '../base/pipeline-status.ts';
import type { Topic } from '../base/topics/topic.ts';
import type { LetterCounts } from '../event-path/dead-letters/dead-letters.ts';
import { attemptKindsOf } from '../event-path/event-reports.ts';
import { InputWatch } from './input-watch.ts';
import type { Pipeline } from './pipeline.ts';
import type { RunningPipelines } from './running-pipelines.ts';
import { scheduleSigns } from './schedule-signs.ts';

/** How long a status waits for a broker or a rebuild. One pipeline's status waits longer, because programs act on it. */
const MEASURE_MS = { all: 1000, one: 5000 };
/** A healthy merge waits for a moment all the time. */
const NOTED_WAIT_MS = 1000;

export class Statuses {
  readonly #running: RunningPipelines;
  readonly #untilRecalled: () => Promise<void>;
  readonly #inputWatches = new WeakMap<Pipeline, { readonly round: string | undefined; readonly watch: InputWatch }>();

  /** @param untilRecalled  resolves once the dead letters of earlier runs are counted */
  constructor(running: RunningPipelines, untilRecalled: () => Promise<void>) {
    this.#running = running;
    this.#untilRecalled = untilRecalled;
  }

  /** Like `known`, but it also asks the brokers, for the next call. */
  refreshed(): PipelinesStatus {
    for (const pipeline of this.#running.all()) {
      pipeline.stages.sink?.sink.work.refresh();
      this.#inputWatchOf(pipeline).refresh();
    }
    return this.known();
  }

  /** It sends no request to a broker. */
  known(): PipelinesStatus {
    const { services } = this.#running;
    return {
      pipelines: this.#running.all().map(({ name }) => this.of(name)),
      topics: services.topics.all().flatMap((topic) => (topic.isStored ? topicStatusOf(topic) : [])),
      ...services.memory.status,
      ...noticesMember(services.notices.current()),
    };
  }

  /** @throws RangeError for an unknown pipeline */
  of(name: string): PipelineStatus {
    const { checked, services, lock } = this.#running;
    const pipeline = this.#running.named(name);
    const own = checked.pipelines.find(({ config }) => config.name === name);
    const signs = own?.generator ? scheduleSigns(pipeline, own.config, services.seams.clock.now()) : {};
    const inputWait = this.#running.feederWaits?.longWaitOf(pipeline) ?? null;
    const base = pipeline.status({
      ...signs,
      ...(inputWait !== null && { inputWait }),
      ...this.#running.backfillSignsOf(name),
    });
    const staged = { ...base, ...this.#streamStatusOf(pipeline, base) };
    const counted = this.#inputWatchOf(pipeline).applyTo(staged, own?.config.storedName ?? name);
    const nowMs = services.seams.clock.elapsedMs();
    const watched = own === undefined ? counted : pipeline.progress.applyTo(counted, own, pipeline.stages, nowMs);
    const status = services.discards.get(name)?.applyTo(watched, nowMs, pipeline.keepsBacklog) ?? watched;
    const detail = lock.heldFor ?? services.conversions.get(own?.config.storedName ?? name)?.problem ?? null;
    if (detail !== null) return { ...status, stall: { cause: 'commit-waits', detail } };
    const isElsewhere = own !== undefined && own.generator !== null && !runsHere(own, services.sharing);
    return status.generator === 'no generator' && isElsewhere ? { ...status, generator: 'standby' } : status;
  }

  /**
   * Makes `work` current for the next `status`, as far as that is possible within a moment. Never rejects.
   * @param countLetters  for shared pipelines, whose dead letters are not all in this process
   */
  async measureWork(only?: string, countLetters?: (pipeline: string) => Promise<LetterCounts>): Promise<void> {
    const late = new AbortController();
    // Another process does not wait long for our report.
    const mayWait = only !== undefined && countLetters === undefined;
    const timer = setTimeout(() => late.abort(), MEASURE_MS[mayWait ? 'one' : 'all']);
    const measured = this.#running
      .all()
      .filter(({ name }) => (only ?? name) === name)
      .map(async (pipeline) => {
        const { name, letters, stages } = pipeline;
        await Promise.all([stages.sink?.sink.work.measure(late.signal), this.#inputWatchOf(pipeline).measure()]);
        if (countLetters && pipeline.countsLetters) Object.assign(letters, await countLetters(name));
      });
    if (only === undefined) measured.push(this.#running.services.notices.measure());
    await raceAbort(Promise.allSettled([...measured, this.#untilRecalled()]), late.signal).catch(() => {}); // `stall` says why
    clearTimeout(timer);
  }

  /** See `Pipelines.lag`. */
  async lag(pipeline: string): Promise<number | null> {
    const merge = this.#running.mergeOf(pipeline);
    // Only the process that runs the merge counts its inputs, so that the lags of all processes add up.
    if (merge === null || this.#running.named(pipeline).stages.source === null)
      return await this.#running.named(pipeline).lag();
    const late = AbortSignal.timeout(MEASURE_MS.all);
    // The inputs first, so that an event that is merged meanwhile is not missed.
    const unmerged = await raceAbort(this.#running.services.merges().lag(merge, late), late).catch(() => null);
    const unhandled = this.#running.named(pipeline).intake === null ? 0 : await this.#running.named(pipeline).lag();
    return unmerged === null || unhandled === null ? null : unmerged + unhandled;
  }

  deadLetters(pipeline?: string): readonly DeadLetter[] {
    return this.#chosen(pipeline).flatMap(({ letters }) => letters.list());
  }

  parked(pipeline?: string): readonly ParkedEvent[] {
    return this.#chosen(pipeline).flatMap((chosen) => chosen.parked());
  }

  /** See `Pipeline`. It is true for a pipeline that this process lacks. */
  isAtRest(pipeline: string): boolean {
    return this.#running.byName.get(pipeline)?.isAtRest !== false;
  }

  /** The kinds of attempts that each pipeline can make. */
  get attemptKinds(): ReadonlyMap<string, readonly AttemptInfo['kind'][]> {
    return new Map(this.#running.checked.pipelines.map((one) => [one.config.name, attemptKindsOf(one)]));
  }

  #chosen(name: string | undefined): readonly Pipeline[] {
    return name === undefined ? this.#running.all() : [this.#running.named(name)];
  }

  /** What `status` adds for a pipeline with operators. */
  #streamStatusOf(pipeline: Pipeline, { state }: PipelineStatus): Partial<PipelineStatus> {
    const { sink, loop } = pipeline.stages.sink ?? {};
    if (sink === undefined || loop == null) return {};
    const tables = this.#running.services.keyStates.get(pipeline.name)?.tables ?? [];
    const waitOf = (waiter: 'merge' | 'idle') =>
      this.#running.feederWaits?.causeAfter(NOTED_WAIT_MS, pipeline, waiter) ?? null;
    return loop.runner.report({
      isPaused: state === 'paused',
      parkedPartitions: pipeline.parked().map(({ partition }) => partition),
      mergeWait: waitOf('merge'),
      idleWait: waitOf('idle'),
      keptBy: (step) => sink.intake.feed.sizeOfTable(tables.some(({ name }) => name === step) ? step : ''),
    });
  }

  /** A reprocess reads everything again, so each round has its own. */
  #inputWatchOf(pipeline: Pipeline): InputWatch {
    const { services } = this.#running;
    const config = this.#running.config.pipelines.find(({ name }) => name === pipeline.name);
    const round = config && services.rounds.of(config.storedName);
    const known = this.#inputWatches.get(pipeline);
    if (known !== undefined && known.round === round) return known.watch;
    const watch = new InputWatch({ pipeline, services, merge: () => this.#running.mergeRunOf(pipeline) });
    this.#inputWatches.set(pipeline, { round, watch });
    return watch;
  }
}

function topicStatusOf(topic: Topic): TopicStatus {
  const { name, propagator, canPrepare, published, duplicates, schema, writeProblem } = topic;
  return {
    name,
    guarantee: propagator.guarantee,
    transactional: canPrepare,
    published,
    dropped: duplicates,
    ...(schema?.registry.problem == null ? {} : { registryProblem: schema.registry.problem }),
    ...(writeProblem === null ? {} : { writeProblem }),
  };
}
