/**
 * `events move` as the running process carries it out. With `--all`:
 *
 *     check every topic ─▶ copy while events flow ─▶ `closing`: hold the pipelines, refuse writes ─▶ copy the rest, and the groups ─▶ `closed`
 *
 * It can be repeated after a failure or a crash at any point. Until `closing`, the old side is not affected.
 */

import { setTimeout as pause } from 'node:timers/promises';
import {
  afterStart,
  heldTopics,
  isLogStale,
  isPending,
  type Side,
  type TopicMove,
  type TopicMoves,
  topicsWhere,
} from '../../../../core/events/move/topic-moves.ts';
import { isReader } from '../../../../core/events/plan/config-shape.ts';
import { isMergedStream, mergedTopicOf } from '../../../../core/events/plan/outline.ts';
import { OWN_TOPICS_PATH, replyTopicOf, stateTopicOf } from '../../../../core/events/topics/names.ts';
import {
  checkNotGrown,
  type FinishedMove,
  HAS_MEMBERS,
  type KafkaAddress,
  type MoveContext,
  type MoveProgress,
  type MoveReport,
  type MoveRequest,
  moveByAddress,
  OpenMarks,
  parseKafkaAddress,
  type Route,
  routeFromKafka,
  routeToKafka,
  TopicCopy,
  withCause,
} from '../../../events/moves.ts';
import { type CopyReport, copyRegistry } from '../../../events/registry/copy-registry.ts';
import { externalApi } from '../../../events/registry/external-registry.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import { absentTopicsOnKafka, stoppedBeside } from '../catalog/absent-pipelines.ts';
import { readCatalog } from '../catalog/catalog-znodes.ts';
import { PROCESSES_PATH } from '../health/process-facts.ts';
import { sidesOf, type TopicPlaces } from './topic-places.ts';

const LOOK_EVERY_MS = 50;
/** Kafka's default `transaction.timeout.ms`, and some time to abort. */
const TRANSACTIONS_END_MS = 75_000;

interface CommandContext extends MoveContext {
  readonly places: TopicPlaces;
  readonly pipelines: Pipelines;
}

interface AllRequest extends Omit<MoveRequest, 'topic'> {
  /** The URL of a schema registry beside Kafka; null: the schemas stay in the ensemble. */
  readonly registry: string | null;
  /** To Kafka: the topics that pipelines read first grow to at least so many partitions. */
  readonly partitions?: number | null;
}

export interface AllMoved {
  readonly type: 'moved';
  /** `isConfigured`: the configuration names it, or a pipeline has created it. */
  readonly topics: readonly (MoveReport & { readonly topic: string; readonly isConfigured: boolean })[];
  /** The topics that pipelines read. Each of their partitions can feed one process. */
  readonly read: readonly string[];
  /** Whether a pipeline has operators with state. */
  readonly hasChangeLogs?: boolean;
  /** Null: no registry was named. */
  readonly schemas: CopyReport | null;
  /** The versions in the ensemble's registry. */
  readonly schemasHere: number;
  /** The configuration's name, and its keys that name the old side. */
  readonly origin: string;
  readonly keys: readonly string[];
}

export type AllProgress = MoveProgress & { readonly topic: string };

/** Copies one topic, and notes that, so that a start on Kafka closes the topic here. */
export async function* moveOne(
  request: MoveRequest,
  context: CommandContext,
): AsyncGenerator<MoveProgress | FinishedMove> {
  const { places, pipelines } = context;
  const { topic, direction } = request;
  const address = parseKafkaAddress(request.address);
  const known = (await places.read()).get(topic);
  if (pipelines.lock.heldFor !== null && known !== undefined) throw new RangeError(pipelines.lock.heldFor);
  const name = address.topic ?? topic;
  // A copy from Kafka under another name is a topic of its own. One to Kafka must not open a topic that is closed.
  const isNoted = direction === 'to' ? !(known && isLogStale(known)) : known !== undefined || name === topic;
  const merging = await mergingIn(context);
  for await (const piece of withoutErases(pipelines, moveByAddress(request, { ...context, merging }))) {
    if (piece.type === 'report' && isNoted) {
      const move: TopicMove = { to: 'kafka', step: 'copied', address: shown(address), name };
      await places.change(pipelines, (moves) =>
        afterStart(new Map([...moves, [topic, move]]), sidesOf(pipelines.config)),
      );
    }
    yield piece;
  }
}

export async function* moveAll(request: AllRequest, context: CommandContext): AsyncGenerator<AllProgress | AllMoved> {
  const end = context.places.begin();
  const move = new MoveOfAll(request, context);
  try {
    yield* withoutErases(context.pipelines, move.run());
  } catch (error) {
    throw withCause(error, parseKafkaAddress(request.address));
  } finally {
    await move.close().finally(end);
  }
}

/** The stored names of the streams that merge, also of those that this process lacks. */
async function mergingIn({ log }: MoveContext): Promise<readonly string[]> {
  const { entries } = await readCatalog(log.znodes);
  return entries.flatMap(({ storedName, topic }) => (topic === mergedTopicOf(storedName) ? storedName : []));
}

async function* withoutErases<Piece>(pipelines: Pipelines, copy: AsyncGenerator<Piece>): AsyncGenerator<Piece> {
  const { begun, release } = pipelines.lock.claim('copy');
  try {
    await begun;
    yield* copy;
  } finally {
    release();
  }
}

class MoveOfAll {
  readonly #request: AllRequest;
  readonly #context: CommandContext;
  readonly #to: Side;
  readonly #routes = new Map<string, Route>();
  readonly #copies = new Map<string, TopicCopy>();
  readonly #marks = new Map<string, OpenMarks>();

  constructor(request: AllRequest, context: CommandContext) {
    this.#request = request;
    this.#context = context;
    this.#to = request.direction === 'to' ? 'kafka' : 'log';
  }

  get #address(): KafkaAddress {
    return parseKafkaAddress(this.#request.address);
  }

  async *run(): AsyncGenerator<AllProgress | AllMoved> {
    await this.#checkRequest();
    if (this.#to === 'kafka') await this.#grow(this.#request.partitions ?? 1);
    yield* this.#addTopics(() => this.#copySchemas());
    yield* this.#copy();
    // Also before the pause, so that a refusal seldom stops the application.
    await this.#checkMarks();
    // A first dead letter may create its topic while the pipelines drain.
    do await this.#store('closing');
    while (yield* this.#addTopics());
    await this.#untilTransactionsEnd();
    yield* this.#copy();
    await this.#checkMarks();
    const topics = await this.#finish();
    const schemas = await this.#copySchemas();
    await this.#store('closed');
    const { pipelines, places } = this.#context;
    const here = await (await pipelines.registry())('GET', '/schemas');
    const schemasHere = Array.isArray(here) ? here.length : 0;
    const { hasChangeLogs } = pipelines;
    yield {
      type: 'moved',
      topics,
      read: this.#read,
      hasChangeLogs,
      schemas,
      schemasHere,
      origin: places.origin,
      keys: this.#keys(),
    };
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#routes.values(), (route) => route.close()));
  }

  async #checkRequest(): Promise<void> {
    const { places, pipelines, log } = this.#context;
    if (this.#address.topic !== null)
      throw new RangeError('with --all, topics keep their names: end the address with the port');
    const moves = await places.read();
    const held = new Set(heldTopics(moves, sidesOf(pipelines.config)));
    const [opposite] = topicsWhere(
      moves,
      (move, topic) => move.to !== this.#to && (move.step === 'closing' || held.has(topic)),
    );
    if (opposite !== undefined)
      throw new RangeError(`topic ${opposite} is in a move the other way: finish that, or run events move --abort`);
    if ((await log.znodes.children(PROCESSES_PATH)).length > 0)
      throw new RangeError('other processes run pipelines on this ensemble: stop them first');
    if (this.#to === 'log') await this.#checkKnowsTopics(moves);
  }

  /** Kafka also has the topics of other programs, so only the configuration says which are ours. */
  async #checkKnowsTopics(moves: TopicMoves): Promise<void> {
    const { log, pipelines } = this.#context;
    const running = pipelines.config.pipelines.map(({ storedName }) => storedName);
    const [stopped] = stoppedBeside(running, (await readCatalog(log.znodes)).entries);
    const remedy = 'start it with the configuration that uses Kafka, and without --no-pipelines';
    if (stopped !== undefined)
      throw new RangeError(
        `this process does not run pipeline ${stopped.name}, whose topics would stay behind: ${remedy}`,
      );
    if (sidesOf(pipelines.config).size === 0 && (await this.#topics(moves)).length === 0)
      throw new RangeError(`this process knows no topic to move from Kafka: ${remedy}`);
  }

  /** The values of a merged stream have to meet in one partition. */
  get #read(): readonly string[] {
    const readers = this.#context.pipelines.config.pipelines.filter(isReader);
    const merged = readers.filter(isMergedStream).map(({ topic }) => topic);
    return [...new Set(readers.map(({ topic }) => topic))].filter((topic) => !merged.includes(topic));
  }

  /** Here and not in Kafka, because the event log can pause its writers, and both sides stay the same. */
  async #grow(partitions: number): Promise<void> {
    const { log, places } = this.#context;
    const small: string[] = [];
    for (const topic of await this.#topics(await places.read())) {
      if (!this.#read.includes(topic) || (await log.openTopic(topic)).settings.partitions >= partitions) continue;
      const route = await routeToKafka({ topic, address: this.#address, log, context: this.#context });
      await route.close();
      if (route.targetPartitions > 0 && route.targetPartitions !== partitions)
        throw new RangeError(
          `topic ${topic} is in Kafka already, with ${route.targetPartitions} partitions: move without --partitions, and run events grow after the restart`,
        );
      small.push(topic);
    }
    for (const topic of small) await log.growTopic(topic, partitions);
  }

  /**
   * Checks the topics that are not part of the move yet. Nothing is created or deleted before all that exist have passed.
   * @returns whether there were any
   */
  async *#addTopics(afterChecks: () => Promise<unknown> = async () => {}): AsyncGenerator<AllProgress, boolean> {
    const moves = await this.#context.places.read();
    const added = await this.#findRoutes(moves);
    for (const [topic, { source, targetPartitions }] of added)
      if (targetPartitions > 0 && this.#continues(moves.get(topic))) await checkNotGrown(source, targetPartitions);
    const outdated = new Set(added.filter(([topic, route]) => this.#isOutdated(topic, route, moves.get(topic))));
    for (const entry of added) {
      // An outdated topic here is known to have nothing of its own. One in Kafka has to show that.
      const { targetPartitions, mustRestart } = entry[1];
      const isChecked = targetPartitions > 0 && !mustRestart && !(outdated.has(entry) && this.#to === 'log');
      if (isChecked && !(yield* this.#check(...entry))) outdated.delete(entry);
    }
    await afterChecks();
    for (const [topic, route] of outdated) {
      this.#copies.delete(topic);
      // A start must not take the empty topic for a finished copy.
      if (this.#continues(moves.get(topic))) await this.#store('closing', [topic]);
      await route.clear();
    }
    for (const [topic, route] of added) if (!this.#copies.has(topic)) yield* this.#check(topic, route);
    return added.length > 0;
  }

  /** @returns whether the target has records */
  async *#check(topic: string, route: Route): AsyncGenerator<AllProgress, boolean> {
    const { source } = route;
    const target = await route.open();
    for (const { group } of await source.groups()) {
      if (await target.hasMembers(group))
        throw new RangeError(
          `group ${group} has members at ${target.name}: stop them first. A killed process stays a member until its session expires`,
        );
    }
    const merging = await mergingIn(this.#context);
    const copy = new TopicCopy({ ...this.#context, source, target, merging, znodes: this.#context.log.znodes });
    for await (const progress of copy.check()) yield { ...progress, topic };
    this.#copies.set(topic, copy);
    return target.places.some((place) => place > 0);
  }

  async #findRoutes(moves: TopicMoves): Promise<readonly (readonly [string, Route])[]> {
    const { log } = this.#context;
    const found: (readonly [string, Route])[] = [];
    for (const topic of await this.#topics(moves)) {
      if (this.#routes.has(topic)) continue;
      const options = { topic, address: this.#address, log, context: this.#context, takesSettings: true };
      const route = await (this.#to === 'kafka'
        ? routeToKafka(options)
        : routeFromKafka({ ...options, isCopied: wasClosed(moves.get(topic)) }));
      if (route !== null) this.#routes.set(topic, route);
      if (this.#to === 'log') await this.#checkSource(topic, route);
      if (route !== null) found.push([topic, route]);
    }
    return found;
  }

  /** Replies are read at once or never, so they stay. */
  async #topics(moves: TopicMoves): Promise<readonly string[]> {
    const { log, pipelines } = this.#context;
    const { config } = pipelines;
    const sides = sidesOf(config);
    if (this.#to === 'log') {
      const moved = topicsWhere(moves, (move, topic) => isLogStale(move) && move.name === topic);
      const configured = [...sides.keys()].filter((topic) => sides.get(topic) === 'kafka');
      const waiting = (await absentTopicsOnKafka(log.znodes)).filter((topic) => !sides.has(topic));
      return [...new Set([...moved, ...configured, ...waiting])].sort();
    }
    const replies = new Set(config.pipelines.map(({ storedName }) => replyTopicOf(storedName)));
    const isHere = (topic: string): boolean => {
      const move = moves.get(topic);
      return sides.get(topic) !== 'kafka' && (move === undefined || !isLogStale(move) || move.step === 'closed');
    };
    const names = (await log.topics()).map(({ topic }) => topic);
    return names.filter((topic) => isHere(topic) && (sides.has(topic) || !replies.has(topic)));
  }

  /** With a wrong address, the pipelines would continue without their events or their state. */
  async #checkSource(topic: string, route: Route | null): Promise<void> {
    const { pipelines, log } = this.#context;
    if (sidesOf(pipelines.config).get(topic) !== 'kafka') return;
    const used = (await pipelines.externalTopic(topic)?.end())?.topicId;
    const isOpen = pipelines.hasTopic(topic) && !pipelines.isUnstored(topic);
    const isUsed = isOpen || (await log.znodes.children(OWN_TOPICS_PATH)).includes(topic);
    if (route === null ? isUsed : used !== undefined && used !== route.kafkaId)
      throw new RangeError(`${shown(this.#address)} does not have the topic ${topic} that the pipelines use`);
  }

  /**
   * Whether an earlier copy must be replaced. A compacted source forgets its deletions, so continuing would bring back deleted keys, such
   * as timers that have fired. And a topic may have got more partitions in Kafka.
   */
  #isOutdated(topic: string, { source, targetPartitions, mustRestart }: Route, move: TopicMove | undefined): boolean {
    if (mustRestart) return true;
    if (targetPartitions === 0 || this.#continues(move)) return false;
    const isCompacted = source.settings.cleanup !== 'delete';
    if (this.#to === 'kafka') return isCompacted;
    // Before a start on Kafka, `--abort` still needs the topic here.
    const hasLeft = move?.step === 'moved' || (move?.step === 'switched' && topic.endsWith(stateTopicOf('')));
    const isOldCopy = hasLeft && move.to === 'kafka';
    return isOldCopy && (isCompacted || targetPartitions !== source.settings.partitions);
  }

  /** Whether this command repeats one that has already closed the topic. */
  #continues(move: TopicMove | undefined): boolean {
    return move?.to === this.#to && isPending(move);
  }

  async *#copy(): AsyncGenerator<AllProgress> {
    for (const [topic, copy] of this.#copies) for await (const progress of copy.copy()) yield { ...progress, topic };
  }

  async #checkMarks(): Promise<void> {
    const { pipelines, signal } = this.#context;
    for (const [topic, { source }] of this.#routes) {
      const marks = this.#marks.getOrInsertComputed(topic, () => new OpenMarks(topic, source, signal));
      const refusal = await marks.refusal((read) => this.#routes.get(read)?.source);
      if (refusal !== null)
        throw new RangeError(pipelines.lock.heldFor === null ? refusal : `run events move --abort first: ${refusal}`);
    }
  }

  async #store(step: 'closing' | 'closed', topics = [...this.#copies.keys()]): Promise<void> {
    const { places, pipelines, signal } = this.#context;
    signal.throwIfAborted();
    const move = { to: this.#to, step, address: shown(this.#address) };
    const moving = [...topics, ...(await this.#mergedBeside(topics))].map(
      (topic) => [topic, { ...move, name: topic }] as const,
    );
    await places.change(pipelines, (moves) => new Map([...moves, ...moving]), { signal });
  }

  /** A stream's merged topic may store nothing. The catalog still has it as that pipeline's place, so it moves with the state. */
  async #mergedBeside(topics: readonly string[]): Promise<readonly string[]> {
    const merging = await mergingIn(this.#context);
    return merging.filter((name) => topics.includes(stateTopicOf(name))).map(mergedTopicOf);
  }

  /** A client's transaction that began before the topic was closed may still commit. */
  async #untilTransactionsEnd(): Promise<void> {
    const { nowMs, signal } = this.#context;
    const lateMs = nowMs() + TRANSACTIONS_END_MS;
    for (const { source } of this.#routes.values()) {
      while (await source.hasOpenTransaction()) {
        if (nowMs() > lateMs) throw new Error(`${source.name} has an open transaction: end it, and repeat the move`);
        await pause(LOOK_EVERY_MS, undefined, { signal });
      }
    }
  }

  async #finish(): Promise<AllMoved['topics']> {
    const sides = sidesOf(this.#context.pipelines.config);
    const reports: AllMoved['topics'][number][] = [];
    for (const [topic, copy] of this.#copies) {
      const report = await copy.finish('exact');
      const busy = report.groups.find(({ problem }) => problem === HAS_MEMBERS);
      if (busy !== undefined)
        throw new Error(`group ${busy.group} has members at ${report.to}: stop them, and repeat the move`);
      if (report.behind > 0) throw new Error(`another program writes to ${report.from}: stop it, and repeat the move`);
      reports.push({ ...report, topic, isConfigured: sides.has(topic) });
    }
    return reports;
  }

  async #copySchemas(): Promise<CopyReport | null> {
    const { pipelines, signal } = this.#context;
    if (this.#request.registry === null) return null;
    const [own, other] = [await pipelines.registry(), externalApi(this.#request.registry, signal)];
    return await copyRegistry(this.#to === 'kafka' ? { from: own, to: other } : { from: other, to: own });
  }

  #keys(): readonly string[] {
    const { topics, pipelines } = this.#context.pipelines.config;
    const old = this.#to === 'kafka' ? 'log' : 'kafka';
    const declared = Object.values(topics).flatMap(({ propagator, key }) => (propagator.use === old ? key : []));
    const own = pipelines.flatMap(({ name, topic, propagator, splitFrom }) =>
      propagator.use === old && splitFrom === null && !Object.hasOwn(topics, topic)
        ? `the propagator of pipeline ${name}`
        : [],
    );
    return [...new Set([...declared, ...own])];
  }
}

/** Whether `--all` has closed the topic here, so that it has nothing that Kafka did not get. */
function wasClosed(move: TopicMove | undefined): boolean {
  return move !== undefined && isLogStale(move) && move.step !== 'switched';
}

function shown({ options: { brokers, prefix, tls } }: KafkaAddress): string {
  return `${tls === undefined ? 'kafka' : 'kafkas'}://${brokers.join(',')}${prefix ? `?prefix=${prefix}` : ''}`;
}
