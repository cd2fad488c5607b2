/** The long operations on running pipelines: reload, redrive, erase, reprocess, and the hold for a move. lifecycle/overlaps.ts says which may overlap. */

import type { BackfillReport } from '../../../../core/events/backfill/report.ts';
import type { KeyMatcher } from '../../../../core/events/envelope/key-selection.ts';
import type { EraseOptions, EraseResult, KeysToErase } from '../../../../core/events/erase/erase-plan.ts';
import { inFlowOrder } from '../../../../core/events/plan/config-shape.ts';
import type { Plan } from '../../../../core/events/plan/plan.ts';
import type { ReprocessOptions, ReprocessReport } from '../../../../core/events/reprocess/report.ts';
import { deadLetterIn } from '../../../../core/events/results/dead-letter.ts';
import { type IsCounted, withoutCounted } from '../../../../core/events/results/set-aside.ts';
import { TIMER_EVENT } from '../../../../core/events/state/key-record.ts';
import { topicsOfTables } from '../../../../core/events/tables/settings.ts';
import { COMPACTED_GROWTH } from '../../../../core/events/tables/topic-position.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { StateMovers } from '../../../events/shared/state-movers.ts';
import { jsonIn } from '../../../events/shared/znodes.ts';
import { inEmptyContext } from '../../../kit/empty-context.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { sharedSignal } from '../../../kit/shared-abort.ts';
import { Backfills } from '../../../streams/backfill/backfills.ts';
import type { OpenLetters } from '../../../streams/backfill/failed-events.ts';
import type { BackfillRequest } from '../../../streams/backfill/request.ts';
import { Corrections } from '../../../streams/inputs/corrections.ts';
import { appliedConfig } from '../../base/config/check-pipelines.ts';
import type { Config } from '../../base/config/pipeline-config.ts';
import type { Topic } from '../../base/topics/topic.ts';
import { DEAD_LETTERS_MAX } from '../../event-path/dead-letters/dead-letters.ts';
import {
  type OwnSelection,
  type RedriveOptions,
  type RedriveReport,
  type RestOfLetter,
  redrive,
} from '../../event-path/dead-letters/redrive.ts';
import { DRAIN_TIMEOUT_MS, type Lifecycle } from '../../lifecycle/lifecycle.ts';
import type { Pipeline } from '../../lifecycle/pipeline.ts';
import { roundsIn, type StoredRounds } from '../../lifecycle/rounds.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import { logsFor, writerOf } from '../../lifecycle/services.ts';
import { MissingStarts } from '../notices/missing-starts.ts';
import { QuietWatch } from '../notices/quiet-watch.ts';
import { ReprocessProgress } from '../notices/reprocess-progress.ts';
import type { ReloadOptions, ReloadOutcome } from '../reload/reload.ts';
import { checkNoOwnState, redriveWarnings, seekWarnings } from '../reprocess/consequences.ts';
import { NO_OTHERS, type OtherProcesses, type StopRequest, type WritePause } from '../reprocess/other-processes.ts';
import type { Reprocessing } from '../reprocess/reprocessing.ts';
import { TimeOperations } from '../time/time-operations.ts';
import type { EraseRole, LocalTopics } from './erase.ts';
import type { Readers } from './grow.ts';
import type { TopicGrowth } from './state-moves.ts';

const HOLD_POLL_MS = 20;
/** From the system, and from a partition's owner. */
const FULL_DISK_CODES: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT', 'DISK_FULL']);
/** A start counts up to this many dead letters of a pipeline. Each later pass over them corrects the count. */
const COUNTED_MAX = 100_000;
/** A thousand large dead letters must not fill the heap at each start. */
const RECALLED_CHARS_MAX = 32 << 20;

export interface MaintenanceOptions {
  /** Default: `erase` is not available. */
  readonly localTopics?: LocalTopics;
  /** Default: no other process runs the pipelines. */
  readonly others?: OtherProcesses | null;
  /** Rejects to refuse a reload. Default: does nothing. */
  readonly beforeReload?: (wanted: Config) => Promise<void>;
}

export interface HoldOptions {
  /** How long the pipelines may handle their backlog first. */
  readonly drainMs: number;
  /** Ends the wait for running events. The pipelines stay held. */
  readonly signal: AbortSignal;
}

export class Maintenance {
  readonly time: TimeOperations;
  readonly backfills: Backfills;
  readonly #running: RunningPipelines;
  readonly #lifecycle: Lifecycle;
  readonly #options: MaintenanceOptions;
  /** Reads the dead letters of earlier runs. Never rejects. */
  #recalling: Promise<unknown> | undefined;
  #reprocessing: Reprocessing | undefined;

  constructor(running: RunningPipelines, lifecycle: Lifecycle, options: MaintenanceOptions) {
    this.#running = running;
    this.#lifecycle = lifecycle;
    this.#options = options;
    this.time = new TimeOperations(running, options.others ?? NO_OTHERS);
    const follow = running.services.notices.until(running.services.closing);
    for (const Source of [MissingStarts, QuietWatch, ReprocessProgress]) follow(new Source(running));
    this.backfills = new Backfills(running, {
      follow,
      backfill: (table, options) => this.backfill(table, options),
      letters: this.#openLetters(),
      closeSetAside: (pipeline, isCounted) => this.closeSetAside(pipeline, isCounted),
    });
  }

  #openLetters(): OpenLetters {
    const shared = this.#options.others?.letters;
    const own = (pipeline: string) => this.#running.named(pipeline).letters;
    return {
      count: async (pipeline) => {
        while (this.#recalling === undefined) await this.#running.waitForSink();
        await this.#recalling;
        return (await shared?.count(pipeline)) ?? own(pipeline);
      },
      list: async (pipeline) => (await shared?.list(pipeline)) ?? own(pipeline).list(),
      visit: async (pipeline, see) => {
        const restOf: RestOfLetter = (letter) => {
          see(letter);
          return letter;
        };
        const { incomplete } = await this.#redrive({ pipeline, dryRun: true, shownMax: 0 }, { restOf });
        if (incomplete !== undefined) throw new Error(incomplete);
      },
      visitAll: async (pipeline, see, signal) => {
        for await (const events of (await own(pipeline).find())?.propagator.scan(signal) ?? [])
          for (const letter of events.map(deadLetterIn)) if (letter !== null) see(letter);
      },
    };
  }

  /** Lets events flow, and takes up what the last run has left: an unfinished erase or reprocess, and dead letters. */
  async start(): Promise<void> {
    await Promise.all(await this.#startConversions());
    await this.#startAndFinishErase(() => {
      for (const pipeline of this.#running.all()) pipeline.start();
    });
    this.#recalling = Promise.all(this.#running.all().map((one) => this.#recall(one)));
    this.#continueReprocess();
    void this.#running.services.notices.measure();
  }

  async #startConversions(): Promise<readonly Promise<void>[]> {
    const onResumed = (pipeline: Pipeline): void => {
      // Otherwise `start` is about to do this for all pipelines.
      if (this.#recalling === undefined) return;
      this.#recalling = this.#recalling.then(() => this.#recall(pipeline));
      this.#continueReprocess();
    };
    return (await this.#running.converter?.start(onResumed)) ?? [];
  }

  async reprocess(pipeline: string, options: ReprocessOptions): Promise<ReprocessReport> {
    await this.#recalling;
    const reprocessing = await this.#loadReprocessing();
    const { reprocessSeparately } = await import('../reprocess/separation.ts');
    const run = (given: ReprocessOptions) => reprocessing.run(pipeline, given);
    return await reprocessSeparately(this.#running, pipeline, options, run);
  }

  async backfill(table: string, request: BackfillRequest): Promise<BackfillReport> {
    await this.#recalling;
    return await this.backfills.run(table, request);
  }

  /** For a topic of the event log. See state-moves.ts. */
  async withStateMoves(growth: TopicGrowth, grow: (movers: StateMovers) => Promise<void>): Promise<void> {
    await this.#checkGrowth(growth);
    const { withStateMoves } = await import('./state-moves.ts');
    await withStateMoves(this.#running, growth, NO_OTHERS, grow);
  }

  /** For a topic at a broker. @throws RangeError with the reason for a refusal */
  async grow(growth: TopicGrowth, readers: Readers): Promise<void> {
    await this.#checkGrowth(growth);
    const { growExternalTopic } = await import('./grow.ts');
    await growExternalTopic(this.#running, growth, { readers, others: this.#options.others ?? NO_OTHERS });
  }

  /** @throws RangeError */
  async #checkGrowth({ topic, partitions }: TopicGrowth): Promise<void> {
    const table = topicsOfTables(this.#running.config.tables, 'latest').get(topic);
    const { rewind, partitionCount } = this.#running.services.topics.get(topic)?.propagator ?? {};
    if (table === undefined || partitions === partitionCount?.()) return;
    if (((await rewind?.cleanup?.())?.policy ?? 'delete') !== 'delete')
      throw new RangeError(
        `topic ${topic} cannot grow: it is compacted, table ${table} reads it, and ${COMPACTED_GROWTH}`,
      );
  }

  /** An erase would miss the partitions that a seek holds, and a seek would read what the erase has yet to remove. */
  seekAlone(seek: () => Promise<void>): Promise<void> {
    return this.#running.lock.run('seek', async () => {
      // A seek discards what is not committed, and may skip the event of a job that has begun.
      await Promise.all(this.#running.all().map(({ stages }) => stages.sink?.sink.intake.store.reveal(null)));
      await seek();
    });
  }

  /** Call it before a pipeline's group goes back. @throws RangeError if it has state */
  checkSeekBack(pipeline: string): void {
    checkNoOwnState(this.#running, pipeline);
  }

  /** Logs and returns what stays although the pipeline's group has gone back. */
  async warnOfSeek(pipeline: string): Promise<readonly string[]> {
    const warnings = seekWarnings(this.#running, pipeline);
    if (warnings.length > 0) this.#running.named(pipeline).warn(`a seek has gone back: ${warnings.join('; ')}`);
    return warnings;
  }

  /** See split.ts. */
  async splitChangeLogs(name: string | null) {
    return await (await import('./split.ts')).splitChangeLogs(this.#running, name);
  }

  /** For the process that grows a topic. */
  async pauseWrites(request: WritePause): Promise<boolean> {
    return await (await import('./write-pause.ts')).pauseOwnWrites(this.#running.services, request);
  }

  /** Takes the rounds that another process has stored. */
  followRounds(data: Uint8Array | null): void {
    const seen = roundsIn(jsonIn(data));
    if (this.#running.services.rounds.isBehind(seen)) this.#follow(seen);
  }

  /** For the process that completes a reprocess. */
  async hasStopped(request: StopRequest): Promise<boolean> {
    return (await this.#loadReprocessing()).hasStopped(request);
  }

  /** A start or a reload may bring a pipeline whose reprocess is not complete. */
  #continueReprocess(): void {
    if (this.#running.all().some(({ reprocess }) => reprocess !== null)) this.#follow();
    this.time.continue();
  }

  #follow(seen?: StoredRounds): void {
    const { log } = this.#running.services.seams;
    this.#loadReprocessing().then(
      (reprocessing) => reprocessing.follow(seen),
      (error: unknown) => log.warn(`restart this process to complete a reprocess: ${String(error)}`),
    );
  }

  async #loadReprocessing(): Promise<Reprocessing> {
    const { Reprocessing } = await import('../reprocess/reprocessing.ts');
    this.#reprocessing ??= new Reprocessing(this.#running, this.#options.others ?? NO_OTHERS, {
      onRestarted: () => this.time.continue(),
      closeLetters: (pipeline, restOf) => this.#closeLetters(pipeline, restOf),
    });
    return this.#reprocessing;
  }

  async reload(options: ReloadOptions): Promise<ReloadOutcome> {
    const { lock, services, catalog } = this.#running;
    services.draining.throwIfAborted();
    return await lock.runAfterChecks('reload', async (begin) => {
      await this.#options.beforeReload?.(options.wanted);
      const { Reload } = await import('../reload/reload.ts');
      // `events forget` may have removed a pause.
      await services.pauses.load();
      const { origin = this.#running.origin } = options;
      const wanted = await catalog.withStoredNames(options.wanted, origin);
      const reload = new Reload({ ...options, wanted, origin, begin }, this.#running);
      const outcome = await inEmptyContext(() => reload.run()).finally(() => this.#startConversions());
      this.#continueReprocess();
      void services.notices.measure();
      return outcome;
    });
  }

  async plan(config: Config, origin = this.#running.origin): Promise<Plan> {
    const { planReload } = await import('../reload/plan-reload.ts');
    const { withStateChanges } = await import('../reload/operator-changes.ts');
    const { seams, directory, znodes, topics } = this.#running.services;
    const place = { origin, directory, seams, znodes, partitionCountOf: topics.partitionCountOf };
    const wanted = await this.#running.catalog.withStoredNames(config, origin);
    const running = appliedConfig(this.#running.config, this.#running.checked);
    const { warnings: ofState = [], ...plan } = await planReload({
      running,
      wanted,
      loaded: this.#running.loader,
      ...place,
      withStateChanges: (steps, pipelines) =>
        withStateChanges(steps, this.#running, { pipelines, strict: wanted.strict }),
    });
    const { refusals, warnings: ofCatalog } = await this.#running.catalog.check(wanted, 'reload');
    const warnings = [...ofCatalog, ...ofState];
    return { ...plan, refusals: [...plan.refusals, ...refusals], ...(warnings.length === 0 ? {} : { warnings }) };
  }

  /** Resolves once `deadLetters` has those of earlier runs too. */
  async untilRecalled(): Promise<void> {
    await this.#recalling;
  }

  async redrive(options: RedriveOptions, selection?: OwnSelection): Promise<RedriveReport> {
    const { name } = this.#running.named(options.pipeline);
    await this.#recalling;
    const kind = options.dryRun === true ? 'dryRedrive' : 'redrive';
    const report = await this.#running.lock.run(kind, () => this.#redrive(options, selection), { pipeline: name });
    const isSentAgain = report.matched > report.unfit && options.discards !== true && options.to == null;
    const warnings = isSentAgain ? redriveWarnings(this.#running, name) : [];
    if (report.redriven > 0) for (const text of warnings) this.#running.services.seams.log.info(text);
    return warnings.length === 0 ? report : { ...report, warnings };
  }

  /** A dry run that holds up no other operation, unless only its group can read the letters' topic. */
  async listLetters(options: RedriveOptions, selection: OwnSelection): Promise<RedriveReport> {
    const dryRun = { ...options, dryRun: true };
    await this.#recalling;
    const topic = await this.#running.named(options.pipeline).letters.find();
    const needsGroup = topic?.canPrepare === true && selection.stored === undefined;
    return await (needsGroup ? this.redrive(dryRun, selection) : this.#redrive(dryRun, selection));
  }

  /** @param replier  a stored name */
  async redriveRequests(replier: string, replyIds: ReadonlySet<unknown>, discards: boolean): Promise<void> {
    const sinks = this.#running.services.requests.sinksOf(replier);
    if (sinks.length === 0) throw new RangeError(`pipeline ${replier} is not running`);
    for (const { name, intake } of this.#running.all())
      if (sinks.some((sink) => sink.intake === intake))
        await this.redrive({ pipeline: name, limit: replyIds.size, discards }, { replyIds });
  }

  /** Closes the dead letters of values that a backfill has counted. The caller has the lock. Logs a failure, and never rejects. */
  async closeSetAside(pipeline: string, isCounted: IsCounted): Promise<void> {
    await this.#closeLetters(pipeline, (letter) => withoutCounted(letter, isCounted));
  }

  async #closeLetters(pipeline: string, restOf: RestOfLetter): Promise<void> {
    const { services } = this.#running;
    try {
      await this.#recalling;
      const { incomplete } = await this.#redrive({ pipeline, discards: true, shownMax: 0 }, { restOf });
      if (incomplete !== undefined) throw new Error(incomplete);
    } catch (error) {
      services.seams.log.warn(
        `${pipeline}: dead letters of events that are counted now stay until you discard them: ${String(error)}`,
      );
    }
  }

  /** Discards the dead letters of timers that were set again, by their events' ids. Logs a failure, and never rejects. */
  async discardVoidTimers(pipeline: string, ids: ReadonlySet<unknown>): Promise<void> {
    await this.redrive({ pipeline, filter: { type: TIMER_EVENT }, discards: true }, { ids }).catch((error: unknown) =>
      this.#running.services.seams.log.warn(
        `${pipeline}: outdated dead letters stay until you discard them: ${String(error)}`,
      ),
    );
  }

  /** Brings the dead letters that earlier runs left in the pipeline's own topic back into memory, and counts those of any topic. */
  async #recall({ name, letters }: Pipeline): Promise<void> {
    try {
      const isOwn = letters.place !== letters.topic;
      // Processes that share a pipeline read them from their topic. A new ensemble needs this read to copy the group's offsets from Kafka.
      const isNeeded = this.#running.services.sharing === null || (await letters.isInherited());
      // Opened in any case: that checks its configs, and finishes the commit of a process that has died.
      const topic = await letters.find();
      if (!isNeeded) return;
      // Reading creates a group, which an empty topic does not need.
      if (topic === null || (!isOwn && !(await hasEvents(topic)))) return;
      const found = await this.#redrive(
        { pipeline: name, dryRun: true, limit: COUNTED_MAX, shownMax: DEAD_LETTERS_MAX },
        { shownCharsMax: RECALLED_CHARS_MAX },
      );
      if (isOwn) letters.recall(found.letters);
    } catch (error) {
      if (!this.#running.services.closing.aborted)
        this.#running.services.seams.log.warn(`${name}: its earlier dead letters cannot be read: ${String(error)}`);
    }
  }

  async #redrive(options: RedriveOptions, selection?: OwnSelection): Promise<RedriveReport> {
    const pipeline = this.#running.named(options.pipeline);
    const { letters, name, intake } = pipeline;
    const services = logsFor(name, this.#running.services);
    const checked = this.#running.checked.pipelines.find(({ config }) => config.name === name);
    const corrections = checked?.operators[0]?.recipe.backfill && new Corrections(checked.config, services);
    const { storedName, formerNames } = this.#running.configOf(name);
    const { topics, seams, closing } = services;
    const { signal } = options;
    const hadSetAside = letters.setAside > 0;
    const report = await redrive(options, {
      storedName,
      formerNames,
      ...selection,
      onEdit: corrections?.onEdit.bind(corrections),
      intake,
      letters,
      topics,
      seams,
      signal: signal === undefined ? closing : sharedSignal(signal, closing),
      writer: (subscription) => writerOf(storedName, services, { part: 'redrive', subscription }),
    });
    // What a person has repaired is no finding any more. An erase repairs nothing.
    if (report.redriven === 0 || selection?.erased !== undefined) return report;
    if (letters.open === 0) pipeline.stages.sink?.sink.report.onRepaired();
    if (hadSetAside && letters.setAside === 0) services.discards.get(name)?.onReprocess();
    return report;
  }

  /** @param role  this process's part of an erase by several */
  async erase(keys: KeysToErase, options: EraseOptions, role?: EraseRole): Promise<EraseResult> {
    const { localTopics: local } = this.#options;
    if (local === undefined) throw new RangeError('the runtime was started without pipelines');
    const [{ Erasure, intentOf }, { checkReach }] = await Promise.all([
      import('./erase.ts'),
      import('./erase-reach.ts'),
    ]);
    const { lock, services } = this.#running;
    return await lock.runAfterChecks(options.dryRun === true ? 'dryRun' : 'erase', async (begin) => {
      services.closing.throwIfAborted();
      const place = this.#erasePlace(local);
      const intent = await intentOf(keys, options, place, (name) => this.#running.configOf(name));
      // An erase by several processes begins with a preview.
      if (role === undefined || options.dryRun === true) await checkReach({ ...place, intent }, options);
      const erasure = new Erasure({ ...place, intent, role });
      if (options.dryRun === true) return await erasure.preview();
      await this.#recalling;
      const unfinished = local.readIntent();
      if (unfinished !== null) {
        await begin();
        await new Erasure({ ...place, intent: unfinished }).run().catch(explainFullDisk);
      }
      await erasure.awaitSweeps();
      await begin();
      return await erasure.run().catch(explainFullDisk);
    });
  }

  /** The last step of an erase by several processes. Until all have finished, a broker's topic may still show the keys. */
  async eraseFromTables(): Promise<void> {
    await this.#running.tables?.erase({ keys: { keys: [] }, ends: new Map() });
  }

  #erasePlace(local: LocalTopics) {
    const discardLetters = async (pipeline: string, erased: KeyMatcher): Promise<void> => {
      const { incomplete } = await this.#redrive({ pipeline, discards: true }, { erased });
      if (incomplete !== undefined) throw new Error(`the erase is not finished: ${incomplete}`);
    };
    const { config, checked, byName: running, services } = this.#running;
    return {
      local,
      catalog: this.#running.catalog,
      config,
      checked: checked.pipelines,
      running,
      services,
      discardLetters,
      tables: this.#running.tables,
    };
  }

  async #startAndFinishErase(start: () => void): Promise<void> {
    const { localTopics: local } = this.#options;
    const intent = local?.readIntent() ?? null;
    if (local === undefined || intent === null) return start();
    const { Erasure } = await import('./erase.ts');
    const { log } = this.#running.services.seams;
    log.info('finishing the erase that the last run began');
    const finish = async (): Promise<EraseResult> => {
      start();
      this.#running.lock.check('erase');
      return await new Erasure({ ...this.#erasePlace(local), intent }).run();
    };
    await this.#running.lock.run('completion', finish, { name: 'an erase' }).then(
      ({ left }) => {
        for (const { kind, detail } of left) if (kind === 'file') log.warn(`not erased: ${detail}`);
      },
      (error: unknown) => log.warn(`the erase is not finished, so repeat it: ${String(error)}`),
    );
  }

  /**
   * For `events move`: ends the generators, handles the backlog for up to `drainMs`, and pauses all pipelines. Resolves once nothing
   * writes any more. Until `endHold`, `publish` and all that would write are refused with the reason. Idempotent.
   */
  async hold(reason: string, { drainMs, signal }: HoldOptions): Promise<void> {
    const abortAfter = (ms: number): AbortSignal =>
      sharedSignal(AbortSignal.timeout(ms), this.#running.services.closing);
    const stop = async (): Promise<void> => {
      const all = inFlowOrder(this.#running.checked.pipelines.map(({ config }) => config)).map(({ name }) =>
        this.#running.named(name),
      );
      // A paused generator would keep events that it has read, and publish them when the process stops.
      const ended = await Promise.all(
        all.map((one) => one.removeSource(abortAfter(Math.max(DRAIN_TIMEOUT_MS, one.removeSourceMs)))),
      );
      const late = abortAfter(drainMs);
      if (drainMs > 0) for (const one of all) await one.untilTopicIsEmpty(late);
      this.#running.lock.hold(reason);
      for (const one of all) one.pause();
      const slow = all.find((_, at) => !ended[at]);
      if (slow !== undefined)
        throw new Error(`the generator of ${slow.name} has not ended: restart, and repeat the move`);
    };
    // A start that is held drains nothing and refuses nothing. Its conversions wait for the end of the move.
    await (drainMs > 0 ? this.#running.lock.run('move', stop) : this.#running.lock.chore('a move', stop));
    const finishing = this.#running.all().map((one) => {
      const late = abortAfter(this.#running.configOf(one.name).handling.stopTimeoutMs);
      const liftLimit = one.stages.sink?.sink.parts.committer.patience.limit({ late });
      return one.untilStill(late).finally(liftLimit);
    });
    await raceAbort(Promise.all(finishing), signal);
    while (this.#running.publishing > 0 || this.#running.lock.has('redrive'))
      await this.#running.services.seams.clock.wait(HOLD_POLL_MS, signal);
    await raceAbort(Promise.all(this.#running.all().map(({ stages }) => stages.sink?.sink.hold())), signal);
  }

  /** Resumes the pipelines that nobody has paused, and starts the generators from their checkpoints. Idempotent. */
  async endHold(): Promise<void> {
    if (this.#running.lock.heldFor === null) return;
    await this.#running.lock.chore('a move', async () => {
      this.#running.lock.hold(null);
      for (const one of this.#running.all()) {
        one.stages.sink?.sink.endHold();
        if (!this.#running.services.pauses.has(this.#running.configOf(one.name).storedName)) one.resume();
      }
      const services = this.#running.nextServices();
      for (const checked of this.#running.checked.pipelines) await this.#lifecycle.startSource(checked, services);
    });
  }
}

async function hasEvents({ canPrepare, propagator }: Topic): Promise<boolean> {
  if (!canPrepare || !propagator.hasWrittenEnds) return false;
  return [...(await propagator.writtenEnds()).values()].some((end) => end > 0);
}

/** Throws the error of an erase, with advice if the disk is full. */
function explainFullDisk(error: unknown): never {
  const { code } = propertiesOf(error);
  if (!FULL_DISK_CODES.has(code)) throw error;
  const what = 'the erase is not finished, because the disk is full, and it needs room to rewrite files';
  throw Object.assign(new Error(`${what}: free some space, and repeat the erase`, { cause: error }), { code });
}
