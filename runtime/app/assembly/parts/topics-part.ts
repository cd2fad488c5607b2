/** Knows where each topic is: in memory, in the event log or on Kafka. Observers and consumers read it there. */

import { isReader } from '../../../../core/events/plan/config-shape.ts';
import type { EventLogAccess } from '../../../../core/hooks/steps.ts';
import type { ConsumerOptions, DeliverySource, MemberSource } from '../../../events/topics.ts';
import { type GroupSigns, type StuckGroup, StuckGroups } from '../../../events/topics.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { settlesWithin } from '../../../kit/race-abort.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import { HealthFiles } from '../../data/directory/health-files.ts';
import { AbsentGroups, type GroupName, type GroupPlace } from '../../services/health/absent-groups.ts';
import type { AbsentGroup } from '../../services/health/progress-findings.ts';
import type { TopicPlaces } from '../../services/move/topic-places.ts';
import { ExternalTopics, type OpenExternalTopic } from '../../services/observers/external-topics.ts';
import { LogObservers } from '../../services/observers/log-observers.ts';
import type { EnsemblePart } from './ensemble-part.ts';
import type { EventLogPart } from './event-log-part.ts';
import type { Part, PartContext, PartStart } from './part.ts';
import type { RolePart } from './role-part.ts';

/** `status` must also respond while the ensemble, which has the offsets, does not. */
const OFFSETS_WITHIN_MS = 1000;

interface Uses {
  readonly ensemble: EnsemblePart;
  readonly role: RolePart;
  readonly eventLog: EventLogPart;
}

export class TopicsPart implements Part {
  readonly #context: PartContext;
  readonly #uses: Uses;
  readonly #logObservers = new LogObservers();
  #usedExternalTopics: ExternalTopics | undefined;
  #stuck: StuckGroups | null = null;
  /** Null with an external ensemble, where a group's members may join in any process. */
  #absent: AbsentGroups | null = null;
  #measuring: Promise<unknown> | null = null;
  #places: TopicPlaces | null = null;

  constructor(context: PartContext, uses: Uses) {
    this.#context = context;
    this.#uses = uses;
  }

  async start({ loaded }: PartStart): Promise<void> {
    const { ensemble, role, eventLog } = this.#uses;
    const { log, signal } = this.#context;
    if (eventLog.opener !== null)
      this.#absent = new AbsentGroups(HealthFiles.of(loaded.config.ensemble, log), monotonicMs);
    const { TopicPlaces } = await import('../../services/move/topic-places.ts');
    const origin = loaded.file ?? 'the configuration';
    this.#places = new TopicPlaces({ znodes: ensemble.znodes, eventLog: eventLog.opener, origin, log, signal });
    await this.#places.check(role.config, 'start');
  }

  async stop(): Promise<void> {
    await this.#logObservers.finish();
  }

  /** @throws RangeError before the start */
  get places(): TopicPlaces {
    if (this.#places === null) throw new RangeError('the runtime has not started yet');
    return this.#places;
  }

  isInEventLog(topic: string): boolean {
    if (this.#context.pipelines()?.hasTopic(topic) === true) return this.#logObservers.topic(topic) !== undefined;
    return this.#uses.eventLog.opener !== null;
  }

  /** What propagators get of the event log. */
  eventLogAccess(): EventLogAccess {
    const { eventLog } = this.#uses;
    return {
      topic: async (name, ...asked) => {
        const log = await eventLog.open();
        const propagator = await log.topic(name, ...asked);
        return this.#logObservers.track(await log.openTopic(name), propagator);
      },
      reader: async (topic) => await (await eventLog.open()).reader(topic),
    };
  }

  /** Emits a topic's events, and the reason for each gap. @throws RangeError for an unknown topic */
  observe(pipelines: Pipelines, name: string) {
    const published$ = pipelines.events(name);
    const logged = this.#observedLog(pipelines, name);
    if (logged !== undefined) {
      return this.#logObservers.observe({
        topic: logged,
        open: async () => await (await this.#uses.eventLog.open()).openTopic(name),
        decode: (deliveries) => pipelines.decode(name, deliveries),
        life$: published$,
      });
    }
    const external = this.#external(name);
    return external === null ? published$ : this.#externalTopics.observe(external);
  }

  /** Whether `observe` reads this topic from its storage. */
  isReadBack(pipelines: Pipelines, name: string): boolean {
    return this.#observedLog(pipelines, name) !== undefined || this.#external(name) !== null;
  }

  /** Returns the topic's log if that can differ from what this process publishes. */
  #observedLog(pipelines: Pipelines, name: string) {
    const logged = this.#logObservers.topic(name);
    return logged?.settings.dedupeMs !== 0 || pipelines.config.ensemble.kafkaPort !== null ? logged : undefined;
  }

  async joinGroup(topic: string, options: ConsumerOptions): Promise<DeliverySource> {
    this.#checkGroup(topic, options.group);
    this.#context.pipelines()?.checkStored(topic);
    const member = await this.#joinAsMember(topic, options).catch((error: unknown) => {
      this.#requireGroups(topic);
      throw error;
    });
    this.#places?.addConsumer(`consumer ${options.group} of topic ${topic}`, member);
    this.#stuck ??= new StuckGroups(monotonicMs);
    member.notes = this.#stuck.add(member, { topic, group: options.group });
    member.onConsume = () => this.#absent?.addMember({ topic, group: options.group }, member.ended);
    return member;
  }

  busyGroups(): readonly string[] {
    return this.#stuck?.busyGroups() ?? [];
  }

  groupSigns(): readonly GroupSigns[] {
    return this.#stuck?.signs() ?? [];
  }

  /** See `AbsentGroups.measure`. If the ensemble or a broker does not respond, the last lags stand in. */
  async absentGroups(which: 'new' | 'all'): Promise<readonly AbsentGroup[]> {
    const absent = this.#absent;
    // Until the pipelines run, we don't know where the topics are.
    if (absent?.hasDue(which) && this.#context.pipelines() !== null && !this.#context.signal.aborted) {
      this.#measuring ??= absent.measure(which, (name) => this.#placeOf(name)).finally(() => (this.#measuring = null));
      await settlesWithin(this.#measuring, OFFSETS_WITHIN_MS);
    }
    return absent?.list() ?? [];
  }

  async #placeOf({ group, topic }: GroupName): Promise<GroupPlace | null> {
    const external = this.#external(topic);
    if (external !== null) return await this.#placeAtBroker({ group, topic }, external);
    const log = await this.#uses.eventLog.open();
    if (!this.isInEventLog(topic) || log.movedTo(topic) !== null || !(await log.hasTopic(topic))) return null;
    const summary = (await log.groups(topic)).find((one) => one.group === group);
    if (summary === undefined) return null;
    const offset = summary.partitions.reduce((sum, one) => sum + one.offset, 0);
    return { offset, lag: summary.lag, isRead: summary.members > 0 };
  }

  /** @throws Error while the broker does not respond */
  async #placeAtBroker(name: GroupName, { topic }: OpenExternalTopic): Promise<GroupPlace | null> {
    const { sumsOfGroup } = await import('../../../events/topics.ts');
    const end = await topic.end();
    if (end === null) throw new Error('the broker does not respond');
    const sums = await sumsOfGroup(this.#uses.ensemble.znodes, name, end);
    return sums && { ...sums, isRead: this.#stuck?.hasMembers(name) === true };
  }

  async stuckGroups(): Promise<readonly StuckGroup[]> {
    const log = this.#uses.eventLog.current;
    if (this.#stuck === null) return [];
    const logged = this.#stuck.list().filter(({ topic }) => this.isInEventLog(topic));
    if (log != null && logged.length > 0) {
      const checking = log.groups().then((summaries) => {
        for (const { topic } of logged) this.#stuck?.dropPassed(topic, summaries);
      });
      await settlesWithin(checking, OFFSETS_WITHIN_MS);
    }
    return this.#stuck.list();
  }

  async endGroups(): Promise<void> {
    (await this.#uses.eventLog.ifOpened())?.endGroups();
    await this.#usedExternalTopics?.endGroups();
  }

  async #joinAsMember(topic: string, options: ConsumerOptions): Promise<MemberSource> {
    const external = this.#external(topic);
    if (external !== null) return await this.#externalTopics.join(external, options);
    const [{ joinAsSource }, log] = await Promise.all([
      import('../../../events/topics.ts'),
      this.#uses.eventLog.open(),
    ]);
    return await joinAsSource(
      log,
      topic,
      options,
      (pulled) => this.#context.pipelines()?.decode(topic, pulled) ?? pulled,
    );
  }

  /** Of a topic that another propagator carries, the event log says only that it does not exist. */
  #requireGroups(topic: string): void {
    const pipelines = this.#context.pipelines();
    if (pipelines?.hasTopic(topic) !== true || this.isInEventLog(topic) || pipelines.externalTopic(topic)) return;
    const why = pipelines.isInMemory(topic) ? 'it is in memory' : 'its propagator has no external.join';
    throw new RangeError(
      `a consumer cannot read topic ${topic}, because ${why}: read it with a handler, or use the propagator log or kafka`,
    );
  }

  /** Members of a group share its events, so a consumer would take them from the pipeline. */
  #checkGroup(topic: string, group: string): void {
    const { strict = false, pipelines = [] } = this.#context.pipelines()?.config ?? {};
    const reader = pipelines.find((one) => one.storedName === group && one.topic === topic && isReader(one));
    if (reader === undefined) return;
    const problem = `a consumer in group ${group} takes events of topic ${topic} away from pipeline ${reader.name}: give it another group`;
    if (strict) throw new RangeError(problem);
    this.#context.log('warn', problem);
  }

  get #externalTopics(): ExternalTopics {
    this.#usedExternalTopics ??= new ExternalTopics();
    return this.#usedExternalTopics;
  }

  /** Null: no pipeline has this topic at an external broker. */
  #external(name: string): OpenExternalTopic | null {
    const pipelines = this.#context.pipelines();
    const topic = pipelines?.externalTopic(name);
    if (pipelines === null || topic === undefined) return null;
    return { topic, decode: (deliveries) => pipelines.decode(name, deliveries), life$: pipelines.events(name) };
  }
}
