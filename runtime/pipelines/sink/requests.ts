/**
 * The requests of this process that wait for their replies.
 *
 * The process that commits a reply hands it over directly, after the state is visible. If the caller may be in another process, the
 * transaction also writes the reply to the pipeline's reply topic. We read that topic only where several processes share the pipeline.
 *
 * With `onDuplicate: 'reply'`, a request and its duplicates wait for the same `replyid`. A duplicate whose first request this
 * process has handled is answered here, and never published. duplicates.ts finds the others.
 */

import { hash } from 'node:crypto';
import { type CloudEvent, type EventInit, keyOf } from '../../../core/events/envelope/envelope.ts';
import type { KeyMatcher } from '../../../core/events/envelope/key-selection.ts';
import { handlerPipelineOf } from '../../../core/events/plan/config-shape.ts';
import {
  asRequest,
  checkTimeout,
  digestIn,
  FINGERPRINT_LENGTH,
  fingerprintIn,
  type GeneratorRequestOptions,
  REQUEST_TIMEOUT_MS,
  type Reply,
  RequestError,
  readReply,
  refusalMessage,
  repeatableReplyId,
  withDigest,
} from '../../../core/events/results/reply.ts';
import { counterIn } from '../../../core/events/results/request-ids.ts';
import { notPipelineOfTopic } from '../../../core/events/results/unknown-pipeline.ts';
import { decisionIdIn } from '../../../core/events/scheduling/decision.ts';
import type { UnfinishedEvent } from '../../../core/events/scheduling/unfinished.ts';
import { addressInId } from '../../../core/events/task-requests/task-reply.ts';
import { replyTopicOf } from '../../../core/events/topics/names.ts';
import type { TopicCursor } from '../../../core/hooks/steps.ts';
import { CountedIds } from '../../../core/kit/counted-ids.ts';
import { canonicalJson } from '../../../core/kit/json-text.ts';
import { type Seams, systemTimer } from '../../events/shared/seams.ts';
import { type CheckedPipeline, hasKeyState } from '../base/config/check-pipelines.ts';
import { writtenTopicOf } from '../base/config/merged-operators.ts';
import type { Topic } from '../base/topics/topic.ts';
import type { Topics } from '../base/topics/topics.ts';
import type { Sink } from './sink.ts';

/** After this long, a request that still waits behind a running event gets a hint. */
const SLOW_MS = 5000;

const MISMATCH = { reason: 'conflict', message: 'an earlier request with this id had other data' } as const;

export interface RunningEvents {
  readonly slots: number;
  readonly events: readonly UnfinishedEvent[];
}

interface RequestsOptions {
  readonly pipelines: () => readonly CheckedPipeline[];
  readonly openTopic: (pipeline: CheckedPipeline, name: string) => Promise<Topic>;
  readonly topics: Topics;
  /** The events that have been running since an elapsed time. */
  readonly runningSince: (pipeline: string, sinceMs: number) => RunningEvents;
  readonly sinkOf: (pipeline: string) => Sink | undefined;
  /** Whether other processes run the same pipelines. */
  readonly isShared: boolean;
  readonly run: string;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

interface SendRequestOptions extends GeneratorRequestOptions {
  readonly topic: string;
  /** Publishes the event, with the attributes of a request. */
  readonly send: (event: EventInit) => Promise<void>;
  /** The event as `send` has published it. Absent if the sender cannot be a handler. */
  readonly sent?: () => CloudEvent | undefined;
  /** A generator asks for a sender outside. */
  readonly isRelayed?: true;
}

interface TimeoutOptions {
  readonly timeoutMs: number;
  readonly sent: SendRequestOptions['sent'];
  readonly fail: (error: RequestError) => void;
}

interface PendingReply {
  readonly replier: CheckedPipeline;
  readonly key: string | undefined;
  /** Its event is handled, and the reply may take days, so a stop does not wait for it. */
  isLater: boolean;
  /** The hash of its data, if it takes only a reply to the same data. */
  readonly digest: string | undefined;
  /** The topic has dropped its event as a duplicate. */
  isDropped: boolean;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
}

export class Requests {
  readonly #options: RequestsOptions;
  readonly #idPrefix: string;
  readonly #ids: CountedIds;
  readonly #pending = new Map<string, PendingReply[]>();
  readonly #waiters = new Set<{ readonly pipeline: string }>();
  /** The number of pending replies, by pipeline. */
  readonly #counts = new Map<string, number>();
  /** The pipelines whose log has the hint about a handler that waits for itself. */
  readonly #hinted = new Set<string>();
  readonly #opening = new Map<string, Promise<Topic>>();
  /** By reply topic: resolves once it is followed. */
  readonly #following = new WeakMap<Topic, Promise<void>>();

  constructor(options: RequestsOptions) {
    this.#options = options;
    this.#idPrefix = `${options.run}-${options.seams.clock.now().toString(36)}-`;
    this.#ids = new CountedIds(this.#idPrefix);
    options.signal.addEventListener('abort', () => this.#onClose(), { once: true });
  }

  /**
   * The pipeline that replies for a topic.
   * @param preferred  chosen if several pipelines qualify
   * @throws RangeError if no pipeline qualifies, or the choice is ambiguous
   */
  replierOf(topic: string, wanted: string | undefined, preferred?: string): CheckedPipeline {
    const handling = this.handling(topic);
    const name = wanted ?? preferred ?? '';
    const named = handling.find(({ config }) => config.name === name || config.formerNames.includes(name));
    const found = named ?? (wanted === undefined && handling.length === 1 ? handling[0] : undefined);
    if (found !== undefined) return found;
    const names = handling.map(({ config }) => config.name).join(', ');
    if (handling.length === 0) throw new RangeError(`no pipeline handles topic ${topic}, so nothing can reply`);
    if (wanted !== undefined) throw notPipelineOfTopic(wanted, topic, `${names} do`);
    throw new RangeError(`several pipelines handle topic ${topic} (${names}): choose one with the option pipeline`);
  }

  /** The pipelines of this process that can reply for a topic. */
  handling(topic: string): readonly CheckedPipeline[] {
    const all = this.#options.pipelines();
    return all.filter(
      ({ config, config: { storedName, to }, operators, handler }) =>
        writtenTopicOf(config) === topic &&
        (handler !== null || to === handlerPipelineOf(storedName) || hasKeyState({ operators, handler })),
    );
  }

  /** The stored name of the pipeline that replies to a task's request. Throws like `replierOf`. */
  replierForTask(topic: string, wanted: string | undefined): string {
    const { storedName } = this.replierOf(topic, wanted).config;
    this.#options.topics.named(topic).onDuplicates = this.#onDuplicates;
    return storedName;
  }

  /** The sinks that a request to this stored name passes, in order. Empty unless all of them run. */
  sinksOf(storedName: string): readonly Sink[] {
    const stages = this.#options.pipelines().filter((one) => replyTopicFor(one) === replyTopicOf(storedName));
    const sinks = stages.flatMap(({ config }) => this.#options.sinkOf(config.name) ?? []);
    if (sinks.length < stages.length || sinks.some(({ isRunning }) => !isRunning)) return [];
    return sinks[0]?.intake.pipeline === storedName ? sinks : sinks.reverse();
  }

  sinks(): readonly Sink[] {
    return this.#options.pipelines().flatMap(({ config }) => this.#options.sinkOf(config.name) ?? []);
  }

  /** @throws RequestError; RangeError for invalid options; any error from `send` */
  async ask(event: EventInit, options: SendRequestOptions): Promise<unknown> {
    const { topic, send, sent, pipeline: wanted, timeoutMs = REQUEST_TIMEOUT_MS, signal, onDuplicate } = options;
    checkTimeout(timeoutMs);
    if (onDuplicate !== undefined && onDuplicate !== 'reply')
      throw new RangeError(`expected 'reply' as onDuplicate, found ${JSON.stringify(onDuplicate)}`);
    if (Array.isArray(event)) throw new TypeError('a request is one event, not a list');
    if (event == null) throw new TypeError(`expected an event with a type, found ${event}`);
    if (this.#options.signal.aborted) throw new RequestError('closed', 'the pipelines are closed');
    signal?.throwIfAborted();
    const replier = this.replierOf(this.#options.topics.currentName(topic), wanted);
    const pipeline = replier.config.name;
    const fingerprint = onDuplicate === undefined ? null : fingerprintOf(topic, event);
    const id = fingerprint === null ? this.#ids.next() : repeatableReplyId(fingerprint, replier.config.storedName);
    const digest = fingerprint !== null && options.mustMatch === true ? digestOf(event) : undefined;
    const pending: PendingReply = {
      replier,
      key: event.partitionkey,
      digest,
      isLater: false,
      isDropped: false,
      resolve: ignore,
      reject: ignore,
    };
    const reply = new Promise<unknown>((resolve, reject) => Object.assign(pending, { resolve, reject }));
    const fail = pending.reject;
    this.#pending.set(id, this.#pending.get(id)?.concat(pending) ?? [pending]);
    // Only the owner of a partition has its notes, so duplicates must meet there.
    const needsKey = fingerprint !== null && this.#options.isShared && event.partitionkey === undefined;
    const request = needsKey ? { ...event, partitionkey: fingerprint } : event;
    const onAbort = (): void => fail(signal?.reason);
    const stopTimer = this.#startTimeout(replier, { timeoutMs, sent, fail });
    this.#count(pipeline, 1);
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#options.topics.addressed(topic).onDuplicates = this.#onDuplicates;
    const replyTopic = replyTopicOf(replier.config.storedName);
    this.#send(replier, id, () => send(asRequest(request, replyTopic, withDigest(id, digest)))).catch(fail);
    try {
      return await reply;
    } catch (error) {
      throw options.isRelayed ? this.#withCause(error, replier) : error;
    } finally {
      stopTimer();
      signal?.removeEventListener('abort', onAbort);
      if (!pending.isLater) this.#count(pipeline, -1);
      const others = this.#pending.get(id)?.filter((one) => one !== pending) ?? [];
      if (others.length > 0) this.#pending.set(id, others);
      else this.#pending.delete(id);
    }
  }

  /**
   * Registers a read that waits for the pipeline's work, such as a job's `result`. A stop treats that read like a request. While the
   * read waits for events, it counts as a request whose event is not handled yet.
   */
  addWaiter(pipeline: string): { waitsForEvents(waits: boolean): void; end(): void } {
    const waiter = { pipeline, count: 0 };
    const waitsForEvents = (waits: boolean): void => {
      this.#count(pipeline, Number(waits) - waiter.count);
      waiter.count = Number(waits);
    };
    const end = (): void => {
      waitsForEvents(false);
      this.#waiters.delete(waiter);
    };
    this.#waiters.add(waiter);
    waitsForEvents(true);
    return { waitsForEvents, end };
  }

  /** How many requests wait for a pipeline, or for the one that it was split from. */
  countFor(pipeline: string): number {
    const counts = this.#options
      .pipelines()
      .filter(({ config }) => config.name === pipeline || this.handlerNameOf(config) === pipeline)
      .map(({ config }) => this.#counts.get(config.name) ?? 0);
    return counts.reduce((sum, count) => sum + count, 0);
  }

  /** The pipelines whose handlers owe a reply, also one that comes later. */
  get awaited(): ReadonlySet<string> {
    const repliers = new Set([...this.#pending.values()].flat().map(({ replier }) => replier.config));
    const names = [...repliers].flatMap((config) => [config.name, this.handlerNameOf(config)]);
    return new Set([...names, ...Array.from(this.#waiters, ({ pipeline }) => pipeline)]);
  }

  /** Whether a caller may read this reply from the topic. Writing it there costs two syncs. */
  needsTopic({ id }: Reply): boolean {
    if (addressInId(id) !== null || decisionIdIn(id) !== undefined) return false;
    return this.#options.isShared || (!id.startsWith(this.#idPrefix) && fingerprintIn(id) === undefined);
  }

  /** Takes a committed reply. Ignores those that nobody here waits for. */
  deliver(reply: Reply): void {
    const { id } = reply;
    const digest = digestIn(id);
    for (const pending of this.#callersOf(id)) {
      const differs = digest !== undefined && pending.digest !== undefined && digest !== pending.digest;
      const { json, error, isLater }: Reply = differs ? { id, error: MISMATCH } : reply;
      const { name } = pending.replier.config;
      if (isLater) {
        if (!pending.isLater) this.#count(name, -1);
        pending.isLater = true;
      } else if (error === undefined) pending.resolve(json === undefined ? undefined : JSON.parse(json));
      else pending.reject(new RequestError(error.reason, refusalMessage(name, error)));
    }
  }

  /** The erase has removed the state that had the addresses of these keys' callers, so no later reply will come. */
  onErased(replyTopic: string, keys: KeyMatcher): void {
    const isErased = ({ replier, key, isLater }: PendingReply): boolean =>
      isLater && keys.has(key) && replyTopicOf(replier.config.storedName) === replyTopic;
    for (const [id, callers] of this.#pending)
      if (callers.some(isErased)) this.deliver({ id, error: { reason: 'cancelled', message: 'its key was erased' } });
  }

  /** Opens a pipeline's reply topic, unless it is already open. @throws any error from the propagator */
  async topicOf(pipeline: CheckedPipeline): Promise<Topic> {
    const name = replyTopicFor(pipeline);
    const opening = this.#opening.getOrInsertComputed(name, () => this.#options.openTopic(pipeline, name));
    return await opening.finally(() => this.#opening.delete(name));
  }

  /** The pipeline that runs the handler: another one, if `order: 'key'` has split it off. */
  handlerNameOf({ name, storedName, to }: CheckedPipeline['config']): string {
    if (to !== handlerPipelineOf(storedName)) return name;
    return this.#options.pipelines().find(({ config }) => config.topic === to)?.config.name ?? name;
  }

  /** The `dedupeMs` of the topic whose requests have this reply topic. */
  dedupeMsOf(replyTopic: string): number {
    const { pipelines, topics } = this.#options;
    const replier = pipelines().find(({ config }) => replyTopicOf(config.storedName) === replyTopic);
    return (replier && topics.get(writtenTopicOf(replier.config))?.propagator.dedupeMs()) ?? 0;
  }

  /** A job or a workflow replies with what its code has thrown. The `cause` tells that from an error that is meant for the caller. */
  #withCause(error: unknown, { config }: CheckedPipeline): unknown {
    if (!(error instanceof RequestError) || error.reason !== 'failed') return error;
    const name = this.handlerNameOf(config);
    const { handler } = this.#options.pipelines().find((one) => one.config.name === name) ?? {};
    const isOfHandler = handler != null && handler.startOn === undefined;
    return isOfHandler ? error : Object.assign(error, { cause: new Error(error.message) });
  }

  #callersOf(replyId: string): readonly PendingReply[] {
    return this.#pending.get(withDigest(replyId, undefined)) ?? [];
  }

  #count(pipeline: string, change: number): void {
    this.#counts.set(pipeline, (this.#counts.get(pipeline) ?? 0) + change);
  }

  /** One timer, which first looks for a handler that waits for itself: before the handler's own timeout hides the cause. */
  #startTimeout({ config, handler }: CheckedPipeline, { timeoutMs, sent, fail }: TimeoutOptions): () => void {
    const { startTimer = systemTimer, clock } = this.#options.seams;
    const sentMs = clock.elapsedMs();
    const slowMs = Math.min(timeoutMs, SLOW_MS, Math.ceil((handler?.config.timeoutMs ?? Infinity) / 2));
    let stop = startTimer(slowMs, () => {
      const hint = this.#hintFor(config, sent?.(), sentMs);
      const message = `pipeline ${config.name} did not reply within ${timeoutMs} ms; it may still handle the event`;
      const timeOut = (): void => fail(new RequestError('timeout', hint === null ? message : `${message}. It ${hint}`));
      if (slowMs === timeoutMs) timeOut();
      else stop = startTimer(timeoutMs - slowMs, timeOut);
    });
    return () => stop();
  }

  /** Only the handler knows whether it sent the request, so this goes by what has been running since then. */
  #hintFor(replier: CheckedPipeline['config'], event: CloudEvent | undefined, sentMs: number): string | null {
    if (event === undefined) return null;
    const { runningSince, seams } = this.#options;
    const { slots, events } = runningSince(this.handlerNameOf(replier), sentMs);
    const earlier = events.filter(({ id }) => id !== event.id);
    const sameKey = earlier.find(({ key }) => key !== null && key === keyOf(event));
    const blocker = sameKey ?? (earlier.length === slots ? earlier[0] : undefined);
    if (blocker === undefined) return null;
    const held = sameKey === undefined ? 'the last free slot' : `its key ${JSON.stringify(sameKey.key)}`;
    const wayOut = sameKey === undefined ? 'raise concurrency, or return the event' : 'return the event';
    const hint =
      `waits for event ${blocker.id}, which holds ${held}. If that event's handler sent the request, ` +
      `it waits for itself: ${wayOut} in \`events\` instead`;
    if (!this.#hinted.has(replier.name)) seams.log.warn(`${replier.name}: a request ${hint}`);
    this.#hinted.add(replier.name);
    return hint;
  }

  async #send(replier: CheckedPipeline, id: string, send: () => Promise<void>): Promise<void> {
    const { isShared, topics } = this.#options;
    // Before the request is sent, or its reply could pass unseen.
    if (isShared && topics.named(writtenTopicOf(replier.config)).propagator.hasCursor)
      await this.#follow(await this.topicOf(replier));
    if (fingerprintIn(id) === undefined) return await send();
    if (this.#deliverEarlier(replier, id)) return;
    await send();
    // Looks for the first reply again: the topic or an operator may drop this duplicate, and the store may have been loading.
    const { intake } = this.#options.sinkOf(this.handlerNameOf(replier.config)) ?? {};
    if (intake?.loadingSinceMs != null) await intake.loaded();
    this.#deliverEarlier(replier, id);
  }

  /** @returns whether the first request has been handled here */
  #deliverEarlier({ config }: CheckedPipeline, id: string): boolean {
    const reply = this.#options.sinkOf(this.handlerNameOf(config))?.keys.earlierReply(id) ?? null;
    if (reply !== null) this.deliver(reply);
    return reply !== null;
  }

  #follow(topic: Topic): Promise<void> {
    const known = this.#following.get(topic);
    if (known !== undefined) return known;
    const { signal, seams, topics } = this.#options;
    const opening = topic.propagator.hasCursor ? topic.propagator.cursor('end', signal) : Promise.resolve(null);
    opening
      .then((cursor) => cursor && this.#read(cursor))
      .catch((error: unknown) => {
        this.#following.delete(topic);
        if (!signal.aborted && topics.get(topic.name) === topic)
          seams.log.warn(`cannot read replies from topic ${topic.name}; the next request tries again: ${error}`);
      });
    const following = opening.then(() => {});
    this.#following.set(topic, following);
    return following;
  }

  async #read(cursor: TopicCursor): Promise<never> {
    const { signal } = this.#options;
    for (;;) {
      await cursor.untilMore(signal);
      for await (const events of cursor.rest(signal)) {
        for (const event of events) {
          const reply = this.#callersOf(String(event.replyid)).length > 0 ? readReply(event) : null;
          if (reply !== null) this.deliver(reply);
        }
      }
    }
  }

  readonly #onDuplicates = (events: readonly CloudEvent[]): void => {
    for (const { replyid, id, source } of events) {
      const message = `its topic already has event ${id} from ${source}`;
      const refusal = { id: withDigest(String(replyid), undefined), error: { reason: 'duplicate', message } } as const;
      const caller = addressInId(refusal.id)?.caller;
      const sink = caller === undefined ? undefined : this.sinks().find(({ intake }) => intake.pipeline === caller);
      sink?.replies.refuse([refusal]).catch(ignore); // closed
      if (fingerprintIn(refusal.id) === undefined) this.deliver(refusal);
      else this.#refuseIfForgotten(refusal).catch(ignore); // closed, or its store is being rebuilt
    }
  };

  /**
   * For a dropped duplicate without a reply. That may have expired, or the original had no `onDuplicate`, which is certain
   * only once the pipeline is idle.
   */
  async #refuseIfForgotten(refusal: Reply): Promise<void> {
    const { id } = refusal;
    const caller = this.#callersOf(id).findLast(({ isDropped }) => !isDropped);
    if (caller === undefined) return;
    caller.isDropped = true;
    const { replier } = caller;
    const handling = this.handlerNameOf(replier.config);
    const { sinkOf } = this.#options;
    await sinkOf(handling)?.intake.loaded();
    for (const name of sinkOf(handling)?.keys.hasReplied(id) ? [] : new Set([replier.config.name, handling])) {
      const sink = sinkOf(name);
      if (sink === undefined || (await sink.lag()) !== 0 || sink.inFlight + sink.setAside > 0) return;
    }
    if (!this.#deliverEarlier(replier, id) && this.#callersOf(id).every(({ isDropped }) => isDropped))
      this.deliver(refusal);
  }

  #onClose(): void {
    for (const { replier, reject } of [...this.#pending.values()].flat()) {
      const message = `pipeline ${replier.config.name} was closed before it replied; it may still handle the event`;
      reject(new RequestError('closed', message));
    }
  }
}

function ignore(): void {}

/** Null for an event without an id, which gets a new one and so has no duplicates. */
function fingerprintOf(topic: string, { source = '/api', id }: EventInit): string | null {
  if (id === undefined || id === null) return null;
  const counter = counterIn(id);
  const stem = counter === '' ? id : id.slice(counter.length);
  return hashOf(JSON.stringify([topic, source, stem])).slice(counter.length) + counter;
}

/** A sender may serialize its data anew for each attempt, so neither the order of properties nor a form's boundary counts. */
function digestOf({ type, partitionkey, data, data_base64: base64 = '', datacontenttype = '' }: EventInit): string {
  const boundary = /^multipart\/.*boundary="?([^";]+)/i.exec(String(datacontenttype))?.[1];
  const bytes =
    boundary === undefined ? base64 : Buffer.from(String(base64), 'base64').toString('latin1').split(boundary);
  return hashOf(canonicalJson([type, partitionkey, data, bytes]));
}

function hashOf(text: string): string {
  return hash('sha256', text, 'base64url').slice(0, FINGERPRINT_LENGTH);
}

/** The handler of `order: 'key'` replies in the name of the pipeline that it was split from. */
export function replyTopicFor({ config: { storedName: name, topic }, handler }: CheckedPipeline): string {
  const written = name.slice(0, name.lastIndexOf('.'));
  const isSplit = handler?.config.order === 'key' && topic === name && handlerPipelineOf(written) === name;
  return replyTopicOf(isSplit ? written : name);
}
