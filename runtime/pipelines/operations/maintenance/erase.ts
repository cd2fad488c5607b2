/**
 * One erase of keys, from the pipelines to the files.
 *
 *     save the intent ─▶ close the gates ─▶ each sink ends the keys' events, and deletes their records
 *       ─▶ save where the topics end ─▶ open the gates ─▶ purge the stores ─▶ rewrite the topics below those ends
 *       ─▶ the SQL tables follow ─▶ remove the intent
 *
 * While the gates are closed, no pipeline writes anything for the keys. So everything below the ends is old, and everything after them
 * comes from later events. After a crash, the erase starts over if the ends were not saved, and otherwise continues with them.
 * Merges rest while the gates are closed, and then skip the keys' events below the ends, until those are gone.
 * A store is purged before its topic loses the tombstones, because an older store could no longer catch up with them.
 */

import { KeySelection, type SelectedKeys } from '../../../../core/events/envelope/key-selection.ts';
import {
  checkKeys,
  type EraseOptions,
  type EraseResult,
  type KeysToErase,
  type NotErased,
  type PartitionShare,
  topicsToErase,
  withSplitHandlers,
} from '../../../../core/events/erase/erase-plan.ts';
import { outputsToErase } from '../../../../core/events/erase/erased-outputs.ts';
import { ERASE_KEYS_MAX, type EraseRule, type TopicContent } from '../../../../core/events/erase/erased-records.ts';
import { isShared, keysIn } from '../../../../core/events/operators/shared-entries.ts';
import { readStateEvent } from '../../../../core/events/operators/state-log.ts';
import { inputsOf, isReader } from '../../../../core/events/plan/config-shape.ts';
import { RANGE_KEYS } from '../../../../core/events/records/known-keys.ts';
import { unfinishedText } from '../../../../core/events/scheduling/decision.ts';
import { tableLeadsIn } from '../../../../core/events/state/kept-values.ts';
import { eventOfStateKey } from '../../../../core/events/state/state-keys.ts';
import type { PageRequest } from '../../../../core/events/state/state-pages.ts';
import { pageRange } from '../../../../core/events/store/ordered-store.ts';
import { topicsOfTables } from '../../../../core/events/tables/settings.ts';
import type { SentRequest } from '../../../../core/events/tasks/task-record.ts';
import { replyTopicOf, stateTopicOf } from '../../../../core/events/topics/names.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { TextCache } from '../../../../core/kit/text-cache.ts';
import { ERASED_EVENT } from '../../../events/shared/erased-events.ts';
import { listPages } from '../../../events/shared/list-pages.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import { Corrections, hasCorrections } from '../../../streams/inputs/corrections.ts';
import type { CheckedPipeline } from '../../base/config/check-pipelines.ts';
import type { Config, PipelineConfig } from '../../base/config/pipeline-config.ts';
import { scanKeys } from '../../base/state/scan-keys.ts';
import { ownTopicPath } from '../../base/topics/own-topic.ts';
import type { Topic } from '../../base/topics/topic.ts';
import type { CatalogAccess } from '../../lifecycle/catalog-access.ts';
import type { PipelineServices } from '../../lifecycle/make-pipeline.ts';
import type { Pipeline } from '../../lifecycle/pipeline.ts';
import type { TableAccess } from '../../lifecycle/table-access.ts';
import type { Sink } from '../../sink/sink.ts';
import { eraseEmptied, leftUnderKeys } from './erase-other-keys.ts';

export interface EraseIntent extends SelectedKeys {
  /** Stored names. */
  readonly pipelines: readonly string[];
  readonly topics: readonly string[];
  /** For each local topic, where its partitions ended once the pipelines had forgotten the keys. Null before that. */
  readonly ends: readonly (readonly [topic: string, ends: readonly number[]])[] | null;
}

/** The topics that this process stores, and the place of an unfinished erase. */
export interface LocalTopics {
  names(): Promise<readonly string[]>;
  /** By partition. */
  endsOf(topic: string): Promise<readonly number[]>;
  /** Removes the records below the ends, or only counts them. */
  erase(
    topic: string,
    request: { readonly rule: EraseRule; readonly ends: readonly number[]; readonly isDryRun: boolean },
  ): Promise<{ readonly records: number; readonly keys: readonly string[]; readonly left: readonly NotErased[] }>;
  /** Empties a pipeline's stores of keys that no process has open. */
  clearUnusedStores(storedName: string): Promise<void>;
  /** Waits for temporary copies of the topics' files to go. @returns those that stay */
  copiesLeft(signal: AbortSignal): Promise<readonly NotErased[]>;
  readIntent(): EraseIntent | null;
  /** Durable on return. Null removes it. */
  writeIntent(intent: EraseIntent | null): void;
}

/** This process's role in an erase by several processes. A dry run needs only `isLeader`. */
export interface EraseRole {
  /** The leader does what concerns no partition. */
  readonly isLeader: boolean;
  /** Aborted if the leader gives up. */
  readonly signal?: AbortSignal;
  /** Called twice with the gates closed, each time once the tombstones are committed. */
  readonly untilAllForgot?: () => Promise<void>;
  readonly onCovered?: (shares: readonly PartitionShare[]) => void;
}

export interface ErasureOptions {
  readonly role?: EraseRole | undefined;
  readonly intent: EraseIntent;
  readonly local: LocalTopics;
  readonly catalog: CatalogAccess;
  readonly config: Config;
  readonly checked: readonly CheckedPipeline[];
  readonly running: ReadonlyMap<string, Pipeline>;
  readonly services: Pick<
    PipelineServices,
    'topics' | 'rounds' | 'keyStates' | 'znodes' | 'openTopic' | 'otherPools' | 'merges' | 'seams' | 'closing'
  >;
  readonly tables?: TableAccess | undefined;
  readonly discardLetters: (pipeline: string, keys: KeySelection) => Promise<unknown>;
}

const EXAMPLES_MAX = 20;
const COPIES: NotErased = {
  kind: 'copies',
  detail: 'backups, znodes, log lines, and whatever handlers copied to other keys or systems are not erased',
};

/** @throws TypeError, RangeError for invalid keys, and for names that it does not know */
export async function intentOf(
  keys: KeysToErase,
  { pipelines, topics: named }: EraseOptions,
  place: Omit<ErasureOptions, 'intent'>,
  configOf: (pipeline: string) => PipelineConfig,
): Promise<EraseIntent> {
  const { config, local, services } = place;
  if (!Array.isArray(pipelines ?? []) || !Array.isArray(named ?? []))
    throw new TypeError('expected lists of names as pipelines and topics');
  const chosen = withSplitHandlers(config.pipelines, pipelines?.map(configOf) ?? config.pipelines);
  const names = await local.names();
  const selected = checkKeys(keys);
  const storedNames = chosen.map(({ storedName }) => storedName);
  const ofTables = pipelines === undefined ? [...topicsOfTables(config.tables).keys()] : [];
  const topics = named ?? outputsOf(storedNames, { local: names, ofTables }, place);
  for (const topic of topics) {
    if (!names.includes(topic) && services.topics.get(topic) === undefined)
      throw new RangeError(`there is no topic ${topic}`);
    const reader = config.pipelines.find(({ storedName }) => stateTopicOf(storedName) === topic);
    if (reader !== undefined && !chosen.includes(reader))
      throw new RangeError(`topic ${topic} holds the state of pipeline ${reader.name}: name the pipeline instead`);
    // Only a running pipeline can erase from its state topic and its store of keys.
    const isOrphan = reader === undefined && topic.endsWith(stateTopicOf(''));
    if (isOrphan && (await services.znodes.read(ownTopicPath(topic))) !== null)
      throw new RangeError(
        `topic ${topic} holds the state of a removed pipeline: add the pipeline again, or delete its data with "threadkeeper events forget"`,
      );
  }
  return { ...selected, pipelines: storedNames, topics, ends: null };
}

/** @param names  of the local topics, and of those that it covers for SQL tables @throws RangeError if the caller has to name the topics */
function outputsOf(
  storedNames: readonly string[],
  { local, ofTables }: Record<'local' | 'ofTables', readonly string[]>,
  { checked, config, services }: Omit<ErasureOptions, 'intent'>,
): readonly string[] {
  const all = checked.map((one) => one.config);
  const chosen = all.filter(({ storedName }) => storedNames.includes(storedName));
  const covered = topicsToErase(chosen, []);
  const placeOf = (topic: string) => {
    if (covered.has(topic)) return null;
    if (services.topics.get(topic)?.propagator.external !== undefined && isCompacted(topic, config)) return 'compacted';
    return local.includes(topic) ? 'local' : null;
  };
  return outputsToErase({ all, chosen, placeOf, ofTables });
}

function isCompacted(topic: string, { topics, pipelines }: Config): boolean {
  const { propagator } = topics[topic] ?? pipelines.find((one) => one.topic === topic) ?? {};
  return String(propertiesOf(propertiesOf(propagator?.options).settings)['cleanup.policy']).includes('compact');
}

export class Erasure {
  readonly #options: ErasureOptions;
  readonly #keys: KeySelection;
  /** The keys that have records. */
  readonly #found = new Set<string>();
  readonly #configs: readonly PipelineConfig[];
  /** All pipelines with `merge`, with the inputs that it declares. */
  readonly #merging: readonly PipelineConfig[];
  readonly #pipelines: readonly Pipeline[];
  readonly #sinks: readonly Sink[];
  readonly #topics: ReadonlyMap<string, TopicContent>;

  constructor(options: ErasureOptions) {
    const { intent, config, running } = options;
    this.#options = options;
    this.#keys = new KeySelection(intent);
    this.#configs = config.pipelines.filter(({ storedName }) => intent.pipelines.includes(storedName));
    this.#pipelines = this.#configs.flatMap(({ name }) => running.get(name) ?? []);
    this.#sinks = this.#pipelines.flatMap(({ stages }) => stages.sink?.sink ?? []);
    this.#merging = options.checked.map((one) => one.config).filter((one) => inputsOf(one).length > 0);
    const declared = this.#configs.map((one) => this.#merging.find(({ name }) => name === one.name) ?? one);
    this.#topics = topicsToErase(declared, intent.topics);
  }

  async preview(): Promise<EraseResult> {
    await this.#wait(this.#findInStores());
    return await this.#eraseTopics(await this.#localEnds(), 'count');
  }

  /**
   * The note of a selection has its prefix in its name, so rewriting the topic may remove it. The decision has to end first. Otherwise a
   * rebuilt store would lack it, and its tombstone would bring the prefix back.
   * @throws RangeError if it cannot end now
   */
  async awaitSweeps(): Promise<void> {
    for (const { name, stages } of this.#pipelines) {
      const { runs, intake } = stages.sink?.sink ?? {};
      if (!runs || intake?.store.kind !== 'durable' || intake.store.topic.isExternal) continue;
      const hasEnded = await this.#wait(runs.decisions.untilSwept(({ decision }) => this.#keys.has(decision.prefix)));
      if (!hasEnded) throw new RangeError(unfinishedText(name));
    }
  }

  /** The gates are closed when it returns, so at a start you can call it before events flow. */
  async run(): Promise<EraseResult> {
    try {
      return await this.#run();
    } finally {
      RANGE_KEYS.clear();
      TextCache.clearAll();
      if (this.#merging.length > 0) this.#options.services.merges().resume();
    }
  }

  async #run(): Promise<EraseResult> {
    const { intent, local, services } = this.#options;
    const ends = await this.#forget().catch((error: unknown) => {
      // The pipelines continue, so starting over at the next start would also erase what comes later.
      if (!services.closing.aborted && intent.ends === null) local.writeIntent(null);
      throw error;
    });
    if (this.#merging.length > 0) services.merges().resume({ keys: this.#keys, ends: new Map(ends) });
    for (const { intake } of this.#sinks) await this.#wait(intake.store.mirror.purge());
    for (const { stages } of this.#pipelines) await this.#wait(Promise.resolve(stages.sink?.states?.purge()));
    for (const storedName of intent.pipelines) await local.clearUnusedStores(storedName);
    await this.#purgeMirrors();
    if (this.#isLeader) await this.#wait(this.#discardExternalLetters());
    await this.#wait(eraseEmptied(this.#covered(), this.#options));
    const result = await this.#eraseTopics(ends, 'erase');
    const erased = {
      keys: { keys: intent.keys, ...(intent.prefix && { prefix: intent.prefix }) },
      ends: new Map(ends),
    };
    if (this.#options.role === undefined) await this.#wait(Promise.resolve(this.#options.tables?.erase(erased)));
    const copies = await local.copiesLeft(services.closing);
    local.writeIntent(null);
    const records = result.topics.reduce((sum, topic) => sum + topic.records, 0);
    services.seams.log.info(
      `erase finished: keys=${result.found?.count ?? intent.keys.length} records=${records} topics=${result.topics.length}`,
    );
    return { ...result, left: [...copies, ...result.left] };
  }

  /** This process, or an earlier one on its disk, may have mirrored the pipelines of other pools. */
  async #purgeMirrors(): Promise<void> {
    const { otherPools } = this.#options.services;
    if (otherPools === null) return;
    await this.#wait(otherPools.purge());
    for (const { storedName } of await otherPools.list()) await this.#options.local.clearUnusedStores(storedName);
  }

  #covered(): readonly CheckedPipeline[] {
    const { checked, intent } = this.#options;
    return checked.filter(({ config }) => intent.pipelines.includes(config.storedName));
  }

  get #isLeader(): boolean {
    return this.#options.role?.isLeader ?? true;
  }

  /** The pipelines' part. @returns the ends of the local topics */
  async #forget(): Promise<NonNullable<EraseIntent['ends']>> {
    const { intent, local, role } = this.#options;
    for (const { intake } of this.#sinks) intake.gate.close(this.#keys);
    try {
      local.writeIntent(intent);
      if (intent.ends === null) await this.#wait(this.#noteInStreams());
      if (this.#merging.length > 0) await this.#options.services.merges().suspend();
      await this.#wait(Promise.all(this.#sinks.map(({ intake }) => intake.subscription.joined())));
      await this.#wait(Promise.all(this.#sinks.map(({ intake }) => intake.loaded())));
      role?.signal?.throwIfAborted();
      const shares = role === undefined ? [] : await this.#wait(Promise.all(this.#sinks.map(watchShare)));
      if (intent.ends === null) {
        await this.#wait(Promise.all(this.#sinks.map(({ intake }) => intake.gate.passed())));
        await this.#wait(this.#findInStores());
        await this.#wait(Promise.all(this.#sinks.map((sink) => sink.keys.erase(this.#keys))));
        if (role !== undefined) await this.#forgetForwarded(role);
        for (const { letters } of this.#pipelines) letters.erase(this.#keys);
        await this.#wait(Promise.resolve(role?.untilAllForgot?.()));
        if (this.#isLeader) await this.#writeTombstones();
        await this.#wait(Promise.all(this.#sinks.map(({ parts }) => parts.erasedUnread.mark(this.#keys))));
        if (this.#isLeader) await this.#wait(this.#hideExternal());
      }
      const ends = intent.ends ?? (await this.#localEnds());
      local.writeIntent({ ...intent, ends });
      for (const { intake } of this.#sinks) {
        const { name, propagator } = intake.topic;
        const isLocal = propagator.guarantee === 'at-least-once' && propagator.external === undefined;
        const own = isLocal && intake.topic.isStored ? new Map(ends).get(name) : undefined;
        // After a restart, it is too late to ask where another topic ended.
        if (own !== undefined || intent.ends === null) await this.#wait(intake.dropUnread(this.#keys, own ?? null));
      }
      await this.#wait(this.#refuseRequests());
      role?.onCovered?.(shares.flatMap((kept) => kept()));
      return ends;
    } finally {
      for (const { intake } of this.#sinks) intake.gate.open();
    }
  }

  async #noteInStreams(): Promise<void> {
    const streams = this.#covered().filter(hasCorrections);
    const { services, running } = this.#options;
    const note = ({ config }: CheckedPipeline) =>
      new Corrections(config, services).onErase(this.#keys, {
        intake: running.get(config.name)?.intake ?? null,
        isLeader: this.#isLeader,
      });
    await Promise.all(streams.map(note));
  }

  /** Forwarded events pass no gate at their home. They can arrive until every process has closed its gates and finished its writes. */
  async #forgetForwarded({ untilAllForgot }: EraseRole): Promise<void> {
    const sinks = this.#sinks.filter(({ intake }) => intake.movesKeys);
    await this.#wait(Promise.all(sinks.map(({ intake }) => intake.forwarded())));
    await this.#wait(Promise.resolve(untilAllForgot?.()));
    await this.#wait(Promise.all(sinks.map(({ intake }) => intake.store.mirror.catchUp())));
    await this.#wait(Promise.all(sinks.map((sink) => sink.keys.erase(this.#keys))));
  }

  /** The events of these requests are gone, or the addresses for their replies. So only their callers can still find them. */
  async #refuseRequests(): Promise<void> {
    const { intent, running, services } = this.#options;
    const isErased = ({ key, pipeline, topic }: SentRequest): boolean =>
      key !== null && this.#keys.has(key) && (intent.pipelines.includes(pipeline) || this.#topics.has(topic));
    for (const sink of [...running.values()].flatMap(({ stages }) => stages.sink?.sink ?? [])) {
      const mayWait = sink.tasks !== null || sink.report.status().tasks !== undefined;
      if (mayWait) await sink.replies.refuseOwn(isErased, 'its key was erased');
      // Another pool erases its keys only if it runs, so a search has to find out which requests are gone.
      if (services.otherPools !== null) sink.requests?.follow();
    }
  }

  /** Writes tombstones to compacted external topics. The sinks write those of their own state topics. */
  async #writeTombstones(): Promise<void> {
    const { topics, closing } = this.#options.services;
    for (const name of this.#external().filter((topic) => this.#isCompacted(topic))) {
      const { propagator } = topics.named(name);
      const tombstones = [...(await this.#keysIn(propagator))].map((partitionkey) => ({
        type: ERASED_EVENT,
        partitionkey,
      }));
      for (let at = 0; at < tombstones.length; at += propagator.batchMax)
        await propagator.publish(topics.completeAll(tombstones.slice(at, at + propagator.batchMax), '/api'), closing);
    }
  }

  /** Their records stay, so readers have to skip them. */
  async #hideExternal(): Promise<void> {
    const { topics, closing } = this.#options.services;
    for (const { letters } of this.#pipelines) await letters.find();
    for (const name of this.#external()) await topics.get(name)?.erased?.hide(this.#keys, closing);
  }

  /** Only the topic itself knows which keys of a prefix it has. */
  async #keysIn(propagator: Topic['propagator']): Promise<ReadonlySet<string>> {
    if (this.#keys.prefix === null) return this.#keys.listed;
    const keys = new Set<string>();
    for await (const events of propagator.scan(this.#options.services.closing))
      for (const { partitionkey = '' } of events) if (this.#keys.has(partitionkey)) keys.add(partitionkey);
    return keys;
  }

  /** State in memory or on Kafka is in no local topic. */
  async #findInStores(): Promise<void> {
    const { prefix } = this.#keys;
    if (prefix === null) return;
    for (const store of this.#sinks.map(({ intake }) => intake.store)) {
      const pageOf = async (page: PageRequest) => {
        if (page.after !== null) await takeTurn(this.#options.services.seams.clock);
        const entries = await store.query(() => store.mirror.read((records) => records.keyNames(pageRange(page))));
        return { entries, next: entries[page.limit - 1] ?? null };
      };
      for (const lead of ['', ...(await store.query(() => store.mirror.read(tableLeadsIn)))])
        for await (const key of listPages(pageOf, { prefix: lead + prefix, limit: ERASE_KEYS_MAX }))
          this.#found.add(key.slice(lead.length));
    }
  }

  /** Their records stay, and a redrive would bring the keys back. */
  async #discardExternalLetters(): Promise<void> {
    for (const { name, letters } of this.#pipelines) {
      const topic = await letters.find();
      if (topic?.propagator.external !== undefined) await this.#options.discardLetters(name, this.#keys);
    }
  }

  async #localEnds(): Promise<NonNullable<EraseIntent['ends']>> {
    const { local } = this.#options;
    const names = (await local.names()).filter((name) => this.#topics.has(name)).sort();
    return await this.#wait(Promise.all(names.map(async (name) => [name, await local.endsOf(name)] as const)));
  }

  async #eraseTopics(allEnds: NonNullable<EraseIntent['ends']>, mode: 'erase' | 'count'): Promise<EraseResult> {
    const { intent, local, catalog } = this.#options;
    const { keys, prefix } = intent;
    const names = await local.names();
    const topics: { readonly topic: string; readonly records: number }[] = [];
    const left: NotErased[] = [];
    for (const [topic, ends] of allEnds) {
      const found = this.#topics.get(topic);
      if (found === undefined || !names.includes(topic)) continue;
      const content = found.type === 'state' ? await this.#stateContent(topic, mode, left) : found;
      const request = {
        rule: { keys, ...(prefix !== undefined && { prefix }), content },
        ends,
        isDryRun: mode === 'count',
      };
      const erased = await this.#wait(local.erase(topic, request));
      topics.push({ topic, records: erased.records });
      left.push(...erased.left);
      for (const key of erased.keys) this.#found.add(key);
    }
    left.push(...(await this.#wait(leftUnderKeys(this.#covered(), topics, this.#options))));
    const known = [...names, ...(await catalog.absentTopicsOnKafka()), ...(await this.#openTopics())];
    left.push(...(await this.#keylessReplies(names)), ...this.#leftInPipelines(), ...this.#leftInTopics(known), COPIES);
    const result = { pipelines: this.#configs.map(({ name }) => name), topics, left };
    if (prefix !== undefined) {
      const found = [...this.#found].slice(0, ERASE_KEYS_MAX).sort();
      // Takes examples from both ends, which shows whether the prefix also matches another tenant.
      const examples = found.filter((_, at) => at < EXAMPLES_MAX / 2 || at >= found.length - EXAMPLES_MAX / 2);
      return { ...result, found: { count: found.length, examples } };
    }
    const notFound = topics.length === 0 ? [] : keys.filter((key) => !this.#found.has(key));
    return { ...result, ...(notFound.length > 0 && { notFound }) };
  }

  async #stateContent(topic: string, mode: 'erase' | 'count', left: NotErased[]): Promise<TopicContent> {
    const { inUse, ...ofOperators } = await this.#operatorEntries(topic, left);
    const { intake } = this.#sinks.find((sink) => sink.intake.store.topic.name === topic) ?? {};
    const keepsPacks = intake === undefined || intake.feed.backlog.hasOthers;
    const detail = `topic ${topic} keeps events that were read ahead for tenants or priorities, if it has any: erase again once a handler runs all partitions of its pipeline`;
    if (keepsPacks) left.push({ kind: 'pipeline', detail });
    // A dry run has split nothing.
    return { type: 'state', ...ofOperators, inUse: mode === 'erase' ? inUse : [], keepsPacks };
  }

  /** The entries that the keys have or once had, by their keys in the state topic. */
  async #operatorEntries(
    topic: string,
    left: NotErased[],
  ): Promise<Record<'entries' | 'operators' | 'inUse', readonly string[]>> {
    const { running, services } = this.#options;
    const { name = '' } = this.#configs.find(({ storedName }) => stateTopicOf(storedName) === topic) ?? {};
    const keyFinders = running.get(name)?.stages.sink?.loop?.runner.entryKeyFinders;
    if (keyFinders === undefined) return { entries: [], operators: [], inUse: [] };
    const [entries, removed] = [new Set<string>(), new Set<string>()];
    // A key from `keyBy` passes no gate, so it may be in a new shared entry already (E717).
    const inUse = new Map<string, string>();
    const propagator = services.topics.get(topic)?.propagator;
    for await (const records of propagator === undefined ? [] : scanKeys(propagator, services.closing)) {
      for (const record of records) {
        const { key: topicKey } = record;
        const head = eventOfStateKey(topicKey);
        const change = head && readStateEvent(head);
        if (change === null) continue;
        if (!keyFinders.has(change.operator)) removed.add(change.operator);
        const shared = isShared(change.key) ? record.event : null;
        if (shared !== null && keysIn(shared.data).some((key) => this.#keys.has(key))) inUse.set(topicKey, shared.id);
        else if (inUse.size > 0) inUse.delete(topicKey);
        const key = keyFinders.get(change.operator)?.(change.key) ?? null;
        if (key === null || !this.#keys.has(key)) continue;
        entries.add(topicKey);
        this.#found.add(key);
      }
    }
    for (const operator of removed)
      left.push({ kind: 'operator', detail: `topic ${topic} keeps the entries of the removed operator ${operator}` });
    const operators = [...keyFinders.keys()].filter((name) => keyFinders.get(name) !== null);
    return { entries: [...entries], operators, inUse: [...inUse.values()] };
  }

  /** Replies without a key are the oldest in their topic, so one read finds them. */
  async #keylessReplies(local: readonly string[]): Promise<readonly NotErased[]> {
    const { services } = this.#options;
    const left: NotErased[] = [];
    for (const pipeline of this.#covered()) {
      const topic = replyTopicOf(pipeline.config.storedName);
      if (!local.includes(topic) || this.#external().includes(topic)) continue;
      const { propagator } = await services.openTopic(pipeline, topic, 'replies');
      let hasKeyless = !propagator.canScan;
      for await (const events of propagator.scan(services.closing)) {
        hasKeyless = events.some(({ partitionkey }) => partitionkey === undefined);
        if (events.length > 0) break;
      }
      const detail = `topic ${topic} may have replies without a key, such as those of earlier releases: they expire after an hour`;
      if (hasKeyless) left.push({ kind: 'replies', detail });
    }
    return left;
  }

  #leftInPipelines(): readonly NotErased[] {
    const left: NotErased[] = [];
    for (const { name, stages } of this.#pipelines) {
      const sink = stages.sink?.sink;
      if (
        this.#options.role === undefined &&
        sink?.intake.topic.propagator.hasPartitionCount === true &&
        !sink.intake.hasAllPartitions
      )
        left.push({ kind: 'process', detail: `other processes run partitions of pipeline ${name}: erase there too` });
      for (const [operator, keyOfEntry] of stages.sink?.loop?.runner.entryKeyFinders ?? []) {
        const detail = `operator ${operator} of pipeline ${name} keeps its state, because it has no keyOfEntry`;
        if (keyOfEntry === null) left.push({ kind: 'operator', detail });
      }
    }
    for (const merge of this.#merging) {
      for (const topic of inputsOf(merge).filter((one) => this.#topics.has(one))) {
        if (!this.#topics.has(merge.topic))
          left.push({ kind: 'pipeline', detail: `pipeline ${merge.name} keeps what it has read from topic ${topic}` });
      }
    }
    for (const other of this.#options.config.pipelines) {
      if (this.#configs.includes(other) || !isReader(other) || !this.#topics.has(other.topic)) continue;
      left.push({
        kind: 'pipeline',
        detail: `pipeline ${other.name} keeps what it has read from topic ${other.topic}`,
      });
    }
    return left;
  }

  /** Without those of other pools. A pool that runs speaks for itself, and the catalog names the topics of a stopped one. */
  async #openTopics(): Promise<readonly string[]> {
    const { topics, otherPools } = this.#options.services;
    const theirs = ((await otherPools?.list()) ?? []).flatMap(({ storedName, topic }) => [
      topic,
      stateTopicOf(storedName),
    ]);
    return topics
      .all()
      .flatMap(durableName)
      .filter((name) => !theirs.includes(name));
  }

  #leftInTopics(known: readonly string[]): readonly NotErased[] {
    const others = [...new Set(known)].filter((name) => !this.#topics.has(name)).sort();
    const left = this.#external().map((topic): NotErased => {
      const hasTombstones = this.#isCompacted(topic) || this.#topics.get(topic)?.type === 'state';
      const until = hasTombstones
        ? 'it gets tombstones, and keeps the records until compaction'
        : 'it keeps the records';
      const isRead = this.#configs.some((one) => isReader(one) && one.topic === topic);
      const unread = isRead ? '. Your pipelines skip them' : '';
      return { kind: 'external', detail: `topic ${topic} is external: ${until}${unread}` };
    });
    if (others.length > 0) left.push({ kind: 'topics', detail: `these topics are not covered: ${others.join(', ')}` });
    return left;
  }

  /** A pipeline opens its own topics only when it needs them. */
  #external(): readonly string[] {
    const { topics } = this.#options.services;
    const isExternal = (name: string): boolean => topics.get(name)?.propagator.external !== undefined;
    const replies = this.#configs.flatMap(({ storedName, topic }) =>
      isExternal(topic) ? replyTopicOf(storedName) : [],
    );
    return [...this.#topics.keys()].filter((name) => isExternal(name) || replies.includes(name));
  }

  #isCompacted(topic: string): boolean {
    return this.#topics.get(topic)?.type === 'events' && isCompacted(topic, this.#options.config);
  }

  async #wait<Result>(work: Promise<Result>): Promise<Result> {
    const { closing } = this.#options.services;
    const result = await raceAbort(work, closing);
    // A sink that closes ends its waits without doing the work.
    closing.throwIfAborted();
    return result;
  }
}

/** @returns a function that tells which of its partitions the sink has had ever since */
async function watchShare({ intake }: Sink): Promise<() => readonly PartitionShare[]> {
  const { propagator } = intake.topic;
  if (propagator.external === undefined) return () => [];
  const known = (await propagator.external.end())?.offsets.length ?? 1;
  const count = Math.max(known, propagator.partitionCount() ?? 1);
  const own = Array.from({ length: count }, (_, partition) => partition).filter(
    (one) => intake.partitionOf(one) !== null,
  );
  const isKept = own.map((partition) => intake.stillOwns([partition]));
  return () => [{ pipeline: intake.pipeline, count, partitions: own.filter((_, at) => isKept[at]?.()) }];
}

function durableName({ name, propagator }: Topic): readonly string[] {
  return propagator.guarantee === 'at-least-once' ? [name] : [];
}
