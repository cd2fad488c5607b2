/**
 * Lets this process's pipelines send events and requests to those that only other pools run (E204).
 *
 *     the catalog ──▶ the topic, and who replies ──▶ the request, in the caller's commit
 *     the replier's state topic ──▶ a mirror here ──▶ the reply
 *
 * The replier's pool mirrors the caller in the same way, to learn which replies are taken. So neither pool needs the other one to be
 * running. A topic or a mirror opens at its first use.
 */

import type { Delivery } from '../../../core/events/contracts.ts';
import { committedKey } from '../../../core/events/entries/viewed-key.ts';
import type { CatalogEntry } from '../../../core/events/plan/catalog.ts';
import { handlerPipelineOf } from '../../../core/events/plan/config-shape.ts';
import { type Replier, readersOf, replierAmong } from '../../../core/events/plan/pools.ts';
import { checkName } from '../../../core/events/topics/names.ts';
import { invariant } from '../../../core/kit/assert.ts';
import type { CheckedConfig, CheckedTopic } from '../base/config/check-pipelines.ts';
import type { Topic } from '../base/topics/topic.ts';
import type { PoolPeers } from '../tasks/requests/request-peers.ts';
import type { PoolAccess } from './catalog-access.ts';
import type { PipelineServices } from './make-pipeline.ts';
import { MirroredPeer } from './mirrored-peer.ts';
import { openOnDemand } from './open-topics.ts';
import { logsFor } from './services.ts';

/** How long a topic's readers count as known. Another pool may rename or add one at any time. */
const ROUTE_MS = 10_000;
/** Any producer can make up the name of a request's caller. */
const MIRRORS_MAX = 1000;

interface Route {
  readonly readers: readonly CatalogEntry[];
  /** Without readers: the pipeline that is expected to come. */
  readonly awaited: string | undefined;
  /** An elapsed time. */
  readonly validUntilMs: number;
}

interface Running {
  readonly checked: CheckedConfig;
  readonly services: PipelineServices;
}

export class OtherPools implements PoolPeers {
  /** The topics that it has opened. */
  readonly topics = new Set<string>();
  readonly #access: PoolAccess;
  readonly #running: Running;
  /** By the topic that the sender names. */
  readonly #routes = new Map<string, Route>();
  /** By stored name. */
  readonly #mirrors = new Map<string, MirroredPeer>();

  constructor(access: PoolAccess, running: Running) {
    this.#access = access;
    this.#running = running;
  }

  isToLookUp(topic: string, request?: { readonly pipeline?: string | undefined }): boolean {
    const { topics, seams } = this.#running.services;
    const route = this.#routes.get(topic);
    if (route !== undefined) return seams.clock.elapsedMs() >= route.validUntilMs;
    if (request !== undefined) return !this.#repliesHere(topic, request.pipeline);
    return topics.get(topics.currentName(topic)) === undefined;
  }

  async lookUp(topic: string, child?: string): Promise<void> {
    if (this.#propagatorOf(topic) === undefined) return;
    const readers = readersOf(await this.#access.entries(), topic);
    const awaited = readers.length > 0 ? undefined : ((await this.#access.awaitedOn(topic)) ?? child);
    if (readers.length === 0 && awaited === undefined) return void this.#routes.delete(topic);
    checkName('topic', topic);
    if (awaited !== undefined) checkName('group', awaited);
    await this.#open(readers[0]?.topic ?? topic, 'events');
    if (awaited !== undefined) await this.#access.expect({ storedName: awaited, topic });
    const validUntilMs = this.#running.services.seams.clock.elapsedMs() + ROUTE_MS;
    this.#routes.set(topic, { readers, awaited, validUntilMs });
  }

  /** Where events for this topic go. That is another topic if another pool has renamed it with its pipeline. */
  currentTopic(topic: string): string {
    return this.#routes.get(topic)?.readers[0]?.topic ?? topic;
  }

  replierOf(topic: string, wanted: string | undefined): string | undefined {
    const route = this.#routes.get(topic);
    if (route === undefined || this.#repliesHere(topic, wanted)) return undefined;
    const { readers, awaited } = route;
    const others = readers.filter(({ storedName }) => !this.#runsHere(storedName));
    return replierAmong(others, wanted)?.storedName ?? (awaited && (wanted ?? awaited));
  }

  peerOf(pipeline: string): MirroredPeer | undefined {
    return this.#mirrors.size < MIRRORS_MAX || this.#mirrors.has(pipeline) ? this.#mirrorOf(pipeline) : undefined;
  }

  #mirrorOf(pipeline: string): MirroredPeer | undefined {
    const { services } = this.#running;
    const { watch, closing } = services;
    if (watch === null || closing.aborted || this.#runsHere(pipeline) || this.#kafka === undefined) return undefined;
    const known = this.#mirrors.get(pipeline);
    if (known !== undefined) return known;
    const openTopic = async (name: string): Promise<Topic> => {
      const entry = (await this.#access.entries()).find(({ storedName }) => storedName === pipeline);
      return await this.#open(name, 'state', entry?.topic);
    };
    const onForgotten = (): void => void this.#drop(peer);
    const peer = new MirroredPeer({ pipeline, openTopic, watch, onForgotten }, logsFor(pipeline, services));
    this.#mirrors.set(pipeline, peer);
    return peer;
  }

  repliersOf(pipeline: string): readonly MirroredPeer[] {
    if (this.#runsHere(pipeline)) return [];
    return [pipeline, handlerPipelineOf(pipeline)].flatMap((name) => this.#mirrorOf(name) ?? []);
  }

  async isSplit(pipeline: string): Promise<boolean> {
    return (await this.#access.entries()).some(({ storedName }) => storedName === handlerPipelineOf(pipeline));
  }

  async readUnsettled(replier: Replier, visit: (delivery: Delivery) => void): Promise<void> {
    const { propagator } = await this.#open(replier.topic, 'events');
    await this.#access.readUnsettled(replier, await propagator.writtenEnds(), visit);
  }

  redrive(replier: string, replyIds: ReadonlySet<unknown>, discards: boolean): Promise<void> {
    return this.#access.redrive({ replier, replyIds: [...replyIds], discards });
  }

  async childrenNeededBy(pipeline: string, key: string): Promise<readonly string[] | undefined> {
    const rules = await this.#access.parentRules();
    const store = this.peerOf(pipeline)?.intake.store;
    return await store?.query(() => store.mirror.read((all) => rules.childrenNeededBy(committedKey(all, key))));
  }

  async purge(): Promise<void> {
    for (const { intake } of this.#mirrors.values()) await intake.store.mirror.purge();
  }

  async list(): Promise<readonly Replier[]> {
    return (await this.#access.entries()).filter(({ storedName }) => !this.#runsHere(storedName));
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#mirrors.values(), (peer) => peer.close()));
  }

  /** Never rejects. */
  async #drop(peer: MirroredPeer): Promise<void> {
    const { topics, seams } = this.#running.services;
    const { pipeline, store } = peer.intake;
    const { name } = store.topic;
    this.#mirrors.delete(pipeline);
    this.topics.delete(name);
    await Promise.all([peer.close(), topics.remove(name)]).catch((error: unknown) =>
      seams.log.warn(`closing topic ${name} failed: ${String(error)}`),
    );
  }

  #repliesHere(topic: string, wanted: string | undefined): boolean {
    const { requests, topics } = this.#running.services;
    const handling = requests.handling(topics.currentName(topic));
    return handling.some(({ config }) => wanted === undefined || [config.name, ...config.formerNames].includes(wanted));
  }

  #runsHere(storedName: string): boolean {
    return this.#running.checked.pipelines.some(({ config }) => config.storedName === storedName);
  }

  /** The catalog has no options, because a znode must not decide where a password goes. So the pools have to share their cluster. */
  get #kafka(): CheckedTopic['propagator'] | undefined {
    const { common, topics } = this.#running.checked;
    return [common, ...topics].find((one) => one?.use === 'kafka')?.propagator;
  }

  /** Undefined unless the topic is on Kafka. */
  #propagatorOf(topic: string): CheckedTopic['propagator'] | undefined {
    const declared = this.#running.checked.topics.find(({ name }) => name === topic);
    if (declared === undefined) return this.#kafka;
    return declared.use === 'kafka' ? declared.propagator : undefined;
  }

  /** @param beside  the topic whose propagator it shares */
  async #open(name: string, purpose: CheckedTopic['purpose'], beside = name): Promise<Topic> {
    const propagator = this.#propagatorOf(beside) ?? this.#kafka;
    invariant(propagator !== undefined, 'only a configuration with Kafka reaches other pools');
    this.topics.add(name);
    return await openOnDemand({ name, pipeline: null, use: 'kafka', propagator, purpose }, this.#running.services);
  }
}
