/**
 * The catalog of a running process: gives pipelines their stored names, checks each configuration before it runs, and forgets pipelines.
 *
 *     withStoredNames ─▶ check ─▶ record ─▶ events flow
 *
 * Only `record` and `forget` write. A crash before `record` has changed nothing, and after it the old configuration is a rename back.
 */

import type { DeadLetter } from '../../../../core/events/contracts.ts';
import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import {
  type CatalogChange,
  type CatalogEntry,
  changeCatalog,
  type EarlierPlace,
  hasName,
  type NameProblem,
  type WantedPipeline,
} from '../../../../core/events/plan/catalog.ts';
import { handlerPipelineOf, isReader, topicsOf } from '../../../../core/events/plan/config-shape.ts';
import { renamedTopics } from '../../../../core/events/plan/former-topics.ts';
import {
  inUseRemoved,
  judge,
  listOf,
  type Mismatch,
  refusalOf,
  sharedGroup,
  textOfMismatch,
} from '../../../../core/events/plan/mismatches.ts';
import { hasWork } from '../../../../core/events/plan/open-work.ts';
import {
  FORGOTTEN_PATH,
  type ForgottenReplier,
  withForgotten,
} from '../../../../core/events/task-requests/forgotten.ts';
import type { WatchZnode } from '../../../../core/hooks/tree-access.ts';
import { ConfigError, hasCode, messageOf } from '../../../../core/kit/errors.ts';
import { changeMoves } from '../../../events/moves.ts';
import { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { type Seams, seamsWith } from '../../../events/shared/seams.ts';
import type { Log } from '../../../kit/logger.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { runtimeClosedError } from '../../../kit/runtime-closed.ts';
import { sharedAbort, sharedSignal } from '../../../kit/shared-abort.ts';
import type { CheckedConfig } from '../../../pipelines/base/config/check-pipelines.ts';
import { type Config, withStoredNames } from '../../../pipelines/base/config/pipeline-config.ts';
import {
  ADMITTED,
  type Admission,
  type CatalogAccess,
  type Occasion,
} from '../../../pipelines/lifecycle/catalog-access.ts';
import { Pauses } from '../../../pipelines/lifecycle/pauses.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import { type ConfigSections, isEntryOf } from '../../config/live/config-entry.ts';
import { APPLIED_PATH, ConfigHistory } from '../../config/live/config-history.ts';
import { pipelinesIn } from '../../config/live/old-history.ts';
import { storeDirectoryOf } from '../../data/directory/data-directories.ts';
import { PROCESSES_PATH, parseFacts } from '../health/process-facts.ts';
import { absentTopicsOnKafka, livePipelines } from './absent-pipelines.ts';
import type { AbsentRuns } from './absent-runs.ts';
import { AppPipelines, type OtherProcesses, readPoolFacts } from './app-pipelines.ts';
import { AwaitedTopics } from './awaited-topics.ts';
import { CATALOG_PATH, readCatalog, writeCatalog } from './catalog-znodes.ts';
import { type CatalogComparison, type Comparison, compareWithStored, type Inspector, wantedBy } from './comparison.ts';
import type { LettersReader } from './leftovers.ts';
import {
  hasMerged,
  type JoinHost,
  joinRefusals,
  joinsIn,
  opsOfJoin,
  opsOfSeparations,
  withFormerMerges,
  withNeededMerges,
} from './merging.ts';
import { oldKeepNamesOf } from './old-keep-names.ts';
import { readPartitionCounts } from './partition-counts.ts';
import { followLimits } from './recorded-limits.ts';
import { RenamedTopics } from './renamed-topics.ts';
import type { StoredTopics, StoredTopicsOptions } from './stored-topics.ts';
import { UnreadOnKafka } from './unread-on-kafka.ts';
import { UnreadTopics } from './unread-topics.ts';
import { WaitingWork } from './waiting-work.ts';

/** How long a start or a reload waits for Kafka to say what one pipeline has left. */
const KAFKA_MS = 30_000;

interface CatalogOptions extends Omit<StoredTopicsOptions, 'kafkaFor' | 'seams'> {
  /** The configuration of the start, with its pipelines even if they don't run. */
  readonly config: Config;
  readonly sections: ConfigSections;
  readonly watch: WatchZnode;
  readonly wantsPipelines: boolean;
  /** Null unless this process shares its pipelines with others. */
  readonly others: OtherProcesses | null;
  readonly isApp: boolean;
  /** Why a move has stopped the pipelines; null if none has. */
  readonly heldFor: () => string | null;
  readonly log: Log;
  /** Whether consumers are reading a topic of the event log in this group. */
  readonly hasMembers: (group: string, topic: string) => boolean;
}

export interface StoredData {
  readonly znodes: EventZnodes;
  readonly topics: () => Promise<StoredTopics>;
  readonly seams: Seams;
}

/** What `events forget` deletes. */
export interface Forgotten {
  readonly pipeline: string;
  /** If true, it stays, and loses only what it has left in other places. */
  readonly isConfigured: boolean;
  readonly places: readonly (EarlierPlace & { readonly isReachable: boolean })[];
}

export class PipelineCatalog implements CatalogAccess {
  /** What the running configuration leaves behind. */
  leftBehind: readonly Mismatch[] = [];
  /** Only an app's processes can have different pipelines. All others follow one configuration. */
  readonly pools: AppPipelines | undefined;
  /** Null without an event log. */
  readonly #unread: UnreadTopics | null;
  readonly #options: CatalogOptions & { readonly seams: Seams };
  readonly #znodes: EventZnodes;
  /** Null until a configuration uses Kafka. */
  readonly #unreadOnKafka: () => UnreadOnKafka | null;
  readonly #awaited: AwaitedTopics;
  /** Aborted at the end of a stop. `options.signal` is aborted at its beginning, when callers may still start jobs. */
  readonly #closing = sharedAbort();
  readonly #waiting: WaitingWork;
  #dropping: Promise<null> | null = null;
  #config: Config;
  /** Null unless a topic was renamed. */
  #renamed: RenamedTopics | null = null;

  constructor(options: CatalogOptions) {
    const seams = seamsWith(options.log);
    this.#options = { ...options, seams };
    this.#config = options.config;
    this.#znodes = new EventZnodes(options.znodes, seams, options.signal);
    const { eventLog, heldFor, signal } = options;
    const isConfigured = (topic: string): boolean => topicsOf(this.#config).has(topic);
    this.#unread =
      eventLog &&
      new UnreadTopics({ znodes: this.#znodes, eventLog, isConfigured, warn: (text) => seams.log.warn(text) });
    const usesKafka = (): boolean => stepsOnKafka(this.#config).length > 0;
    const topics = () => this.#topics(this.#config, signal);
    let onKafka: UnreadOnKafka | null = null;
    this.#unreadOnKafka = () => {
      if (usesKafka())
        onKafka ??= new UnreadOnKafka({ znodes: this.#znodes, usesKafka, topics, isConfigured, seams, signal });
      return onKafka;
    };
    const closing = this.#closing.signal;
    this.#awaited = new AwaitedTopics({
      znodes: new EventZnodes(options.znodes, seams, closing),
      watch: options.watch,
      topics: () => this.#topics(this.#config, closing),
      propagator: () => this.#config.propagator,
      eventLog,
      heldFor,
      seams,
      signal: closing,
    });
    this.#waiting = new WaitingWork({
      znodes: this.#znodes,
      topics,
      seams,
      signal,
      awaited: this.#awaited,
      isApp: options.isApp,
      ownPool: () => this.#ownPool,
    });
    if (options.isApp && options.others !== null) this.pools = this.#joinPools(options.others);
  }

  #joinPools(others: OtherProcesses): AppPipelines {
    const { znodes, seams } = this.#options;
    const { signal } = this.#closing;
    others.onGone(() => this.#waiting.look());
    return new AppPipelines({
      znodes: new EventZnodes(znodes, seams, signal),
      others,
      awaited: this.#awaited,
      topics: () => this.#topics(this.#config, signal),
      onAwaited: () => this.#waiting.look(),
    });
  }

  /** The pipelines that this process runs. Undefined unless the app may have other pools. */
  get #ownPool(): readonly string[] | undefined {
    const { isApp, eventLog, wantsPipelines } = this.#options;
    if (!isApp || eventLog !== null) return undefined;
    return wantsPipelines ? this.#config.pipelines.map(({ name }) => name) : [];
  }

  /** For the status: `leftBehind`, the work that waits for absent pipelines, and the topics of forgotten ones that still get events. */
  async findings(): Promise<readonly Mismatch[]> {
    await Promise.all([this.#waiting.refresh(), this.#unread?.refresh()]);
    this.#unreadOnKafka()?.watch();
    return this.lastFindings();
  }

  /** Lets those findings end that have no timer of their own. */
  async checkFindings(): Promise<void> {
    // In an outage, the read waits for the ensemble. The caller must not.
    if (this.#options.others !== null)
      this.#dropping ??= Promise.allSettled([this.dropForgotten()]).then(() => (this.#dropping = null));
    if (this.#unread?.findings().length) await this.#unread.refresh();
  }

  /** As of the last counts. */
  lastFindings(): readonly Mismatch[] {
    const [waiting, unread = []] = [this.#waiting.findings(), this.#unread?.findings()];
    // One line for each pipeline, with the newer count.
    const others = this.leftBehind.filter(({ pipeline }) => !waiting.some((one) => one.pipeline === pipeline));
    return [...others, ...waiting, ...unread, ...(this.#unreadOnKafka()?.findings() ?? [])];
  }

  /** Publishes to a topic that the configuration does not have. @param toLog  publishes to a topic that exists in the event log */
  async publish(topic: string, events: readonly EventInit[], toLog: () => Promise<void>): Promise<void> {
    const isAwaited = await this.#awaited.publish(topic, events);
    try {
      if (!isAwaited) await toLog();
    } catch (error) {
      // Another process may have created the topic for an awaited pipeline. A handle now looks for that in the status.
      if (hasCode(error, 'UNKNOWN_TOPIC')) this.#waiting.onPublished(topic, { isAwaited: true });
      throw error;
    }
    this.#unread?.onPublished(topic);
    this.#waiting.onPublished(topic, { isAwaited: isAwaited && !this.#awaited.isOfOtherPool(topic) });
  }

  currentTopic(topic: string): string {
    return this.#renamed?.currentName(topic) ?? topic;
  }

  async absentRuns(pipelines: Pipelines): Promise<AbsentRuns> {
    const { AbsentRuns } = await import('./absent-runs.ts');
    return new AbsentRuns(pipelines, await this.#topics(this.#config, this.#closing.signal), this.#options.seams);
  }

  /** The open dead letters of a pipeline that no process runs. @throws Error if their topic cannot be read */
  async storedLetters(pipeline: string): Promise<readonly DeadLetter[]> {
    const { readOpenLetters } = await import('./leftovers.ts');
    const topics = await this.#topics(this.#config, this.#closing.signal);
    const entry = (await readCatalog(topics.znodes)).entries.find((one) => hasName(one, pipeline));
    return entry?.place == null ? [] : await readOpenLetters(topics, entry, entry.place);
  }

  /** Reads a pipeline's open dead letters without their group. @returns null if it cannot */
  async useOpenLetters<Result>(pipeline: string, read: LettersReader<Result>): Promise<Result | null> {
    const { useOpenLetters } = await import('./leftovers.ts');
    const topics = await this.#topics(this.#config, this.#closing.signal);
    const entry = (await readCatalog(topics.znodes)).entries.find((one) => hasName(one, pipeline));
    return entry?.place == null ? null : await useOpenLetters(topics, entry.storedName, entry.place, read);
  }

  /** The way to the stored data of this configuration. Its calls wait until the signal aborts. */
  dataOf(config: Config, signal: AbortSignal): StoredData {
    const { znodes, seams } = this.#options;
    return { znodes: new EventZnodes(znodes, seams, signal), topics: () => this.#topics(config, signal), seams };
  }

  /** Takes away the limits of topics that this configuration no longer has. Call it before its topics open, or after a reload. */
  async followLimits(config: Config, checked: CheckedConfig, occasion: 'start' | 'reload'): Promise<void> {
    if (await this.isExempt(config)) return;
    // A machine that returns with an old file follows the others a moment later.
    if (occasion === 'start' && !this.#options.isApp && (await this.#hasRunBefore())) return;
    await followLimits(checked, this.dataOf(config, this.#options.signal));
  }

  async storedCopy({ topic, storedName, propagator }: Config['pipelines'][number]) {
    const { storedCopyOf } = await import('./old-merged-copy.ts');
    const topics = await this.#topics(this.#config, this.#closing.signal);
    return storedCopyOf(topics, { topic, propagator: propagator.use }, storedName);
  }

  async runsElsewhere(pipeline: string): Promise<boolean> {
    return (await livePipelines(this.#znodes)).filter((name) => name === pipeline).length > 1;
  }

  absentTopicsOnKafka(): Promise<readonly string[]> {
    return absentTopicsOnKafka(this.#znodes, this.#ownPool);
  }

  close(): Promise<void> {
    this.#closing.abort(runtimeClosedError());
    return this.#awaited.close();
  }

  async withStoredNames(written: Config, origin: string): Promise<Config> {
    if (written.pipelines.length === 0) return written;
    const { entries } = await readCatalog(this.#znodes);
    const config = await withNeededMerges(await withFormerMerges(written, entries, this.#znodes), this.#znodes);
    const { changes, problems } = changeCatalog(entries, wantedBy(config));
    if (problems.length > 0) throw new ConfigError(problems.map((problem) => ({ origin, ...problem })));
    return withStoredNames(config, new Map(changes.map(({ after }) => [after.name, after])));
  }

  async check(config: Config, occasion: Occasion): Promise<Admission> {
    if (occasion === 'start' && (await this.isExempt(config)))
      return { ...ADMITTED, record: () => this.#followStoredRenames() };
    const wanted = wantedBy(config);
    const compare = async () => {
      const compared = await this.#compare(wanted, config, occasion === 'start' ? [] : this.#ownPool);
      // A reprocess follows, which deletes that state.
      const isMeant = ({ code }: Mismatch) => occasion === 'separation' && code === 'state-by-partition';
      return { ...compared, mismatches: compared.mismatches.filter((one) => !isMeant(one)) };
    };
    const isEarlier = occasion === 'start' && (await this.#hasRunBefore());
    // A machine that returns with an old file follows the others a moment later. A rolled-back app does not follow, and must start.
    if (isEarlier && !this.#options.isApp) return ADMITTED;
    const first = await compare();
    const { problems, mismatches } = first;
    const unjoinable = await this.#joinRefusals(first, config, occasion);
    const record = async (): Promise<void> => {
      let compared = first;
      while (!(await this.#write(compared, [...unjoinable.keys()]))) compared = await compare();
      this.#config = config;
      await this.#followRenames([...compared.changes.map(({ after }) => after), ...compared.kept]);
      this.#report(compared.mismatches);
      await this.#watchUnread();
    };
    const { refused, warned } = judge(mismatches, isEarlier ? { strict: false } : config);
    const added = first.changes.flatMap(({ before, after }) => (before === null ? after.storedName : []));
    const refusals = [...problems, ...refused.map(refusalOf), ...(config.strict ? unjoinable.values() : [])];
    return { refusals, warnings: warned.map(textOfMismatch), added, record };
  }

  /** By stored name. Without `strict`, such a stream is held. */
  async #joinRefusals({ changes }: CatalogComparison, config: Config, occasion: Occasion) {
    const own = occasion === 'start' ? [] : this.#config.pipelines.map(({ name }) => name);
    const scan: JoinHost['scan'] = async (place, see) =>
      await (await this.#topics(config, this.#options.signal)).use(place, async (topic) => {
        for await (const events of topic.scan()) see(events);
      });
    const { seams, signal } = this.#options;
    const host = { znodes: this.#znodes, scan, own, wait: (ms: number) => seams.clock.wait(ms, signal) };
    const refusals = new Map<string, NameProblem>();
    for (const join of joinsIn(changes))
      for (const refusal of await joinRefusals(join, host)) refusals.set(join.change.after.storedName, refusal);
    return refusals;
  }

  async #followRenames(entries: readonly CatalogEntry[]): Promise<void> {
    const { seams, signal } = this.#options;
    const hasRenames = entries.some(({ formerNames }) => formerNames.length > 0);
    const found = hasRenames ? renamedTopics(entries, this.#config) : [];
    if (found.length === 0) this.#renamed = null;
    else this.#renamed = await RenamedTopics.open(found, await this.#topics(this.#config, signal), seams.log);
  }

  /** A process without pipelines still stores events for them. It must start even if our znodes are closed to it. */
  async #followStoredRenames(): Promise<void> {
    const catalog = await readCatalog(this.#znodes).catch(() => null);
    await this.#followRenames(catalog?.entries ?? []);
  }

  /** A warning is no reason to fail a start. */
  async #watchUnread(): Promise<void> {
    this.#unreadOnKafka()?.watch();
    this.#waiting.look();
    await this.#unread
      ?.load()
      .catch((error) => this.#options.seams.log.warn(`cannot read ${FORGOTTEN_PATH}: ${messageOf(error)}`));
  }

  #report(mismatches: readonly Mismatch[]): void {
    const known = new Set(this.leftBehind.map(textOfMismatch));
    this.leftBehind = mismatches
      .filter(({ code }) => code === 'left-behind')
      .map(({ successors: _, ...shown }) => shown);
    for (const text of mismatches.map(textOfMismatch)) if (!known.has(text)) this.#options.seams.log.warn(text);
  }

  /** Takes the pipelines that another process has forgotten, or has brought back, out of `leftBehind`. */
  async dropForgotten(): Promise<void> {
    if (this.leftBehind.length === 0) return;
    const { entries } = await readCatalog(this.#znodes);
    const own = this.#ownPool;
    const left = entries.filter((entry) => entry.place === null || (own?.some((name) => hasName(entry, name)) ?? true));
    this.leftBehind = this.leftBehind.filter(({ pipeline }) => left.some((entry) => hasName(entry, pipeline)));
  }

  /** For `config lint`. */
  async compare(written: readonly WantedPipeline[]): Promise<Comparison> {
    const { entries } = await readCatalog(this.#znodes);
    const goesOnMerging = async ({ name, isDefined, hasOperators, hasGenerator }: WantedPipeline) => {
      const entry =
        (isDefined || hasOperators) && !hasGenerator ? entries.find((one) => hasName(one, name)) : undefined;
      return entry !== undefined && (await hasMerged(entry, this.#znodes));
    };
    const wanted = await Promise.all(
      written.map(async (one) => ((await goesOnMerging(one)) ? { ...one, isMerged: true } : one)),
    );
    const { problems, mismatches } = await this.#compare(wanted, this.#config);
    return { problems, mismatches, partitionCounts: await readPartitionCounts(this.#znodes) };
  }

  /** Reads topics with the propagators of this configuration, and of the running one. */
  #inspector(config = this.#config): Inspector {
    const { seams, signal } = this.#options;
    const read = async <Result>(propagator: string, act: (topics: StoredTopics) => Promise<Result>) => {
      const bound = propagator === 'kafka' ? sharedSignal(signal, AbortSignal.timeout(KAFKA_MS)) : signal;
      try {
        return await raceAbort(act(await this.#topics(config, bound)), bound);
      } catch (error) {
        signal.throwIfAborted();
        seams.log.info(`what pipelines have left on ${propagator} cannot be read: ${messageOf(error)}`);
        return null;
      }
    };
    return {
      leftovers: (entry, place) =>
        read(place.propagator, async (topics) => (await import('./leftovers.ts')).countLeftovers(topics, entry, place)),
      isUnfinished: ({ storedName }, place) =>
        read(place.propagator, async (topics) => {
          const { countStoredWork, countUnhandled } = await import('./leftovers.ts');
          const unhandled = (await countUnhandled(topics, storedName, place)) ?? 0;
          return unhandled > 0 || hasWork(await countStoredWork(topics, storedName, place));
        }),
      partitionsOf: (place) => read(place.propagator, (topics) => topics.use(place, async (topic) => topic.partitions)),
    };
  }

  /**
   * Deletes what a removed pipeline has left: offsets, state, timers, waiting events, dead letters, checkpoint, pause and names. A
   * configured one loses only what it has left in other places. If it is interrupted, call it again.
   * @throws RangeError for a name that is unknown or in use
   */
  async forget(name: string, { dryRun }: { readonly dryRun: boolean }): Promise<readonly Forgotten[]> {
    const wanted = wantedBy(this.#config);
    const catalog = await readCatalog(this.#znodes);
    // A pipeline with a name problem has no entry here, and cannot run: forgetting may be the fix.
    const { changes } = changeCatalog(catalog.entries, wanted);
    const chosen = toForget(name, changes);
    await this.#checkNotShared(chosen);
    const topics = await this.#topics(this.#config, this.#options.signal);
    const { deleteLeftovers, ownTopicsOf } = await import('./leftovers.ts');
    const forgotten: Forgotten[] = [];
    for (const { after, wanted: pipeline } of chosen) {
      const earlier: EarlierPlace[] = [];
      for (const place of after.earlier)
        earlier.push({
          ...place,
          left: topics.canReach(place) ? await this.#inspector().leftovers(after, place) : place.left,
        });
      const places = inUseRemoved({ ...after, earlier }).earlier.map((one) => ({
        ...one,
        isReachable: topics.canReach(one),
      }));
      forgotten.push({ pipeline: after.name, isConfigured: pipeline !== null, places });
    }
    const hasSomething = ({ isConfigured, places }: Forgotten): boolean =>
      !isConfigured || places.some(({ left }) => left === null || listOf(left) !== '');
    if (!forgotten.some(hasSomething))
      throw new RangeError(`pipeline ${name} is in use: remove it from the configuration first${this.#strictAdvice}`);
    if (dryRun) return forgotten;
    // From now on the history is not consulted, which would bring the entry back.
    if (
      !(await writeCatalog(
        this.#znodes,
        catalog,
        catalog.entries.map((entry) => ({ before: entry, after: entry })),
      ))
    )
      throw new Error('another process has changed the catalog of pipelines: try again');
    await this.#recordForgotten(chosen, topics);
    const { removePipelineStores } = await import('../../../pipelines/base/state/store-folders.ts');
    const stores = storeDirectoryOf(this.#options.config.ensemble);
    const kept = new Set(topicsOf(withStoredNames(this.#config, configuredIn(changes))).keys());
    for (const { after, wanted: pipeline } of chosen) {
      for (const place of after.earlier)
        if (topics.canReach(place)) await deleteLeftovers(topics, after, { place, kept });
      if (pipeline === null && stores !== null) await removePipelineStores(stores, after.storedName);
      const deleted = ownTopicsOf(after).filter((topic) => !kept.has(topic));
      await (pipeline === null ? this.#removeEntry(after, deleted) : this.#dropPlaces(after));
    }
    this.leftBehind = this.leftBehind.filter(({ pipeline }) => !chosen.some(({ after }) => after.name === pipeline));
    await this.#watchUnread();
    return forgotten;
  }

  /** Ends the tasks that wait for these pipelines' replies, and records where their topics end. */
  async #recordForgotten(chosen: readonly CatalogChange[], topics: StoredTopics): Promise<void> {
    const atMs = Math.floor(this.#options.seams.clock.now());
    const added: ForgottenReplier[] = [];
    for (const { after, wanted } of chosen) {
      const { storedName: pipeline, topic: own, earlier } = after;
      if (wanted === null) added.push({ pipeline, atMs, ...(await this.#endsOf(earlier, topics)) });
      else {
        for (const place of earlier.filter(({ topic }) => topic !== own))
          added.push({ pipeline, topic: place.topic, atMs, ...(await this.#endsOf([place], topics)) });
      }
    }
    for (let isDone = added.length === 0; !isDone;) {
      const { data: before, version } = await this.#znodes.ensure(FORGOTTEN_PATH);
      const data = Buffer.from(withForgotten(Buffer.from(before ?? []).toString(), added));
      isDone = (await this.#znodes.commit([{ type: 'set', path: FORGOTTEN_PATH, data, version }])) === 'committed';
    }
  }

  async #endsOf(places: readonly EarlierPlace[], topics: StoredTopics) {
    const ends = places.map(({ topic, propagator }) => (propagator === 'log' && this.#unread?.endsOf(topic)) || []);
    const read = (await Promise.all(ends)).flat();
    const onKafka = places.filter(({ propagator }) => propagator === 'kafka');
    const ranges = await Promise.all(onKafka.map(({ topic }) => topics.rangeOnKafka(topic)));
    const readOnKafka = ranges.flatMap((range) => range ?? []).map(({ starts: _, ...rest }) => rest);
    return { read, ...(readOnKafka.length > 0 && { readOnKafka }) };
  }

  /** Whether the configuration says nothing about which pipelines exist. */
  async isExempt(config: Config): Promise<boolean> {
    if (!this.#options.wantsPipelines) return true;
    // A plain ensemble must start even if other clients have closed our znodes to it.
    return config.pipelines.length === 0 && !(await readCatalog(this.#znodes).then(Boolean, () => false));
  }

  /** Whether several processes have run the configuration of the start, and another one since. */
  async #hasRunBefore(): Promise<boolean> {
    const { others, isApp, sections } = this.#options;
    if (others === null) return false;
    const history = await new ConfigHistory(this.#znodes).entries().catch(() => []);
    const matches = history.map((entry) => isEntryOf(entry, sections));
    // The first process of a rollback has recorded it again.
    return (isApp ? matches.lastIndexOf(true) : matches.indexOf(true)) > 0;
  }

  /** @param replaced  the pipelines of the configuration that a reload replaces */
  async #compare(
    wanted: readonly WantedPipeline[],
    config: Config,
    replaced: readonly string[] = [],
  ): Promise<CatalogComparison> {
    const poolFacts = this.#ownPool && (() => readPoolFacts(this.#znodes, replaced));
    const compared = await compareWithStored(wanted, {
      znodes: this.#znodes,
      inspector: this.#inspector(config),
      poolFacts,
      converted: oldKeepNamesOf(config),
    });
    const joining = compared.changes.filter(({ after: { storedName, topic, place } }) => {
      const isRunning = this.#config.pipelines.some(
        (one) => one.storedName === storedName && one.topic === topic && isReader(one),
      );
      return place?.propagator === 'log' && !isRunning && this.#options.hasMembers(storedName, topic);
    });
    return { ...compared, mismatches: [...compared.mismatches, ...joining.map(sharedGroup)] };
  }

  /** @param unjoinable  stored names */
  async #write({ catalog, changes, kept }: CatalogComparison, unjoinable: readonly string[]): Promise<boolean> {
    const joins = joinsIn(changes).filter(({ change }) => !unjoinable.includes(change.after.storedName));
    const ofJoins = await Promise.all(joins.map((join) => opsOfJoin(join, this.#znodes)));
    const ops = [...ofJoins.flat(), ...(await opsOfSeparations(changes, this.#znodes))];
    const settled = changes.map(({ before, after }) => ({ before, after: inUseRemoved(after) }));
    const same = kept.map((entry) => ({ before: entry, after: entry }));
    return await writeCatalog(this.#znodes, catalog, [...settled, ...same], ops);
  }

  async #topics(config: Config, signal: AbortSignal): Promise<StoredTopics> {
    const { StoredTopics } = await import('./stored-topics.ts');
    const onKafka = [config, this.#config].flatMap(stepsOnKafka);
    const kafkaFor = (name: string) => (onKafka.find(({ topic }) => topic === name) ?? onKafka[0])?.propagator ?? null;
    return new StoredTopics({ ...this.#options, signal, kafkaFor });
  }

  /** A process without pipelines has only its own file, which may be newer than what the others run. */
  async #checkNotShared(chosen: readonly CatalogChange[]): Promise<void> {
    const names = await this.#znodes.children(PROCESSES_PATH);
    if (names.length === 0) return;
    const applied = pipelinesIn((await this.#znodes.read(APPLIED_PATH))?.data).map(({ name }) => name);
    const processes = await this.#znodes.readMany(names.map((name) => `${PROCESSES_PATH}/${name}`));
    const used = processes
      .flatMap((found) => (found === null ? [] : (parseFacts('', found.data)?.pipelines ?? applied)))
      .find((name) => chosen.some(({ after, wanted }) => wanted === null && hasName(after, name)));
    if (used !== undefined)
      throw new RangeError(`pipeline ${used} is in use by other processes: remove it there first${this.#strictAdvice}`);
  }

  /** Otherwise the refusals of the start and of `forget` would point at each other. */
  get #strictAdvice(): string {
    return this.#config.strict && !this.#config.mayLackPipelines
      ? '. To do that without a stop, deploy once with "strict": false'
      : '';
  }

  /** The entry goes last, so that an interrupted call can be repeated. */
  async #removeEntry({ storedName }: CatalogEntry, deleted: readonly string[]): Promise<void> {
    const znodes = this.#znodes;
    // Otherwise a new pipeline of this name would be held for topics that no longer exist.
    const moves = await changeMoves(znodes, (all) => new Map([...all].filter(([topic]) => !deleted.includes(topic))));
    await (await this.#options.eventLog?.())?.followMoves(moves);
    await znodes.removeTree(`/threadkeeper/pipelines/${storedName}`);
    const pauses = new Pauses({ ...this.#options, time: this.#options.seams });
    await pauses.load();
    await pauses.change(storedName, false);
    await znodes.removeTree(`${CATALOG_PATH}/${storedName}`);
  }

  /** Where its state follows the pipeline, the place stays: the next comparison needs its partitions. */
  async #dropPlaces(after: CatalogEntry): Promise<void> {
    const earlier: EarlierPlace[] = [];
    for (const place of after.earlier.filter(({ propagator }) => propagator === after.place?.propagator)) {
      const left = await this.#inspector().leftovers(after, place);
      if (left !== null) earlier.push({ ...place, left: { ...left, hasRead: false, unhandled: 0 } });
    }
    for (let isDone = false; !isDone;) {
      const catalog = await readCatalog(this.#znodes);
      const before = catalog.entries.find(({ storedName }) => storedName === after.storedName);
      if (before === undefined) return;
      // Its name and topic change only when the configuration runs.
      const place =
        before.place?.topic === after.place?.topic && before.place?.propagator === after.place?.propagator
          ? before.place
          : null;
      isDone = await writeCatalog(this.#znodes, catalog, [{ before, after: { ...before, place, earlier } }]);
    }
  }
}

function stepsOnKafka({ propagator, topics = {}, pipelines }: Config) {
  const declared = Object.entries(topics).map(([topic, { propagator }]) => ({ topic, propagator }));
  return [...pipelines, ...declared, { topic: '', propagator }].filter((one) => one.propagator?.use === 'kafka');
}

function configuredIn(changes: readonly CatalogChange[]): ReadonlyMap<string, CatalogEntry> {
  return new Map(changes.flatMap(({ after, wanted }) => (wanted === null ? [] : [[after.name, after]])));
}

/** The pipeline, and the handler that was split from it. */
function toForget(name: string, changes: readonly CatalogChange[]): readonly CatalogChange[] {
  const found = changes.find(({ before, after }) => before !== null && hasName(after, name));
  if (found === undefined) {
    const missing = changes.flatMap(({ after, wanted }) => (wanted === null ? after.name : []));
    throw new RangeError(`no pipeline ${name} has run here (removed pipelines: ${missing.join(', ') || 'none'})`);
  }
  const { name: latest, storedName } = found.after;
  if (latest !== name)
    throw new RangeError(`the name ${name} is in use: pipeline ${latest} was called so, and has its data`);
  const part = changes.filter(
    ({ before, after }) => before !== null && after.storedName === handlerPipelineOf(storedName),
  );
  return [found, ...part.filter(({ wanted }) => wanted === null || wanted.splitFrom !== null)];
}
