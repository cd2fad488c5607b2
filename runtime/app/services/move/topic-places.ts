/**
 * Makes a process obey what `events move` has stored (core/events/move/topic-moves.ts): at a start, a reload, and each step of a move.
 * The event log closes the topics that are elsewhere, and pipelines and consumers are held while the configuration names a side that is closed.
 */

import {
  afterAbort,
  afterStart,
  heldTopics,
  placeOf,
  type Side,
  staleTopics,
  type TopicMoves,
  type TopicSides,
  topicsWhere,
  unfinishedTopics,
} from '../../../../core/events/move/topic-moves.ts';
import { type StepShape, topicsOf } from '../../../../core/events/plan/config-shape.ts';
import { deadLetterTopicOf, stateTopicOf, TOPICS_PATH } from '../../../../core/events/topics/names.ts';
import { ConfigError } from '../../../../core/kit/errors.ts';
import { changeMoves, readMoves } from '../../../events/moves.ts';
import { EventZnodes, type ZnodesWithChildren } from '../../../events/shared/event-znodes.ts';
import { seamsWith } from '../../../events/shared/seams.ts';
import type { EventLog, MemberSource } from '../../../events/topics.ts';
import type { Log } from '../../../kit/logger.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { Config } from '../../../pipelines/base/config/pipeline-config.ts';
import { DRAIN_TIMEOUT_MS } from '../../../pipelines/lifecycle/lifecycle.ts';
import type { Readers } from '../../../pipelines/operations/maintenance/grow.ts';
import type { HoldOptions } from '../../../pipelines/operations/maintenance/maintenance.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';

const NAMED_MAX = 5;

interface TopicPlacesOptions {
  readonly znodes: ZnodesWithChildren;
  /** Opens it. Null with an external ensemble. */
  readonly eventLog: (() => Promise<EventLog>) | null;
  /** The configuration's name in messages. */
  readonly origin: string;
  readonly log: Log;
  readonly signal: AbortSignal;
}

interface Growth {
  readonly topic: string;
  readonly partitions: number;
  readonly others: Readers;
}

export class TopicPlaces {
  readonly origin: string;
  readonly #options: TopicPlacesOptions;
  readonly #znodes: EventZnodes;
  /** Topics in Kafka with a namesake in the event log that no move has noted. */
  readonly #namesakes = new Set<string>();
  /** With their names for the log. */
  readonly #consumers = new Map<MemberSource, string>();
  #holdsConsumers = false;
  #isBusy = false;

  constructor(options: TopicPlacesOptions) {
    this.origin = options.origin;
    this.#options = options;
    this.#znodes = new EventZnodes(options.znodes, seamsWith(options.log), options.signal);
  }

  read(): Promise<TopicMoves> {
    return readMoves(this.#znodes);
  }

  /** Aborted when the process begins to stop. */
  get stopping(): AbortSignal {
    return this.#options.signal;
  }

  hasNamesake(topic: string): boolean {
    return this.#namesakes.has(topic);
  }

  /** A move holds it, because what it finished after the last copy would come again on the new side. */
  addConsumer(name: string, consumer: MemberSource): void {
    this.#consumers.set(consumer, name);
    void consumer.ended.then(() => this.#consumers.delete(consumer));
    if (this.#holdsConsumers) void consumer.hold();
  }

  /** Lets one command run at a time. @returns how to end its turn */
  begin(): () => void {
    if (this.#isBusy) throw new RangeError('another events move is running: wait for it, or interrupt it');
    this.#isBusy = true;
    return () => {
      this.#isBusy = false;
    };
  }

  /** Call it before any topic is opened. @throws ConfigError */
  async check(config: Config, at: 'start' | 'reload'): Promise<void> {
    await checkMoves(config, { znodes: this.#znodes, origin: this.origin, at });
  }

  /** Call it once the pipelines have a new configuration. At a start, call it before events flow. */
  async follow(pipelines: Pipelines): Promise<void> {
    const sides = sidesOf(pipelines.config);
    this.#reportUnread(pipelines.config).catch(() => {}); // the runtime closes, or our znodes are closed to it
    if (sides.size === 0) return;
    const before = await this.read();
    const moves =
      before.size === 0 ? before : await this.change(pipelines, (known) => afterStart(known, sides), { drainMs: 0 });
    const arrived = stepped(before, moves, 'moved');
    if (arrived.length > 0) this.#options.log('info', `the move of ${listed(arrived)} is complete`);
    if (this.#options.eventLog !== null) await this.#findNamesakes(pipelines, moves);
  }

  /** @returns the topics that are back on the old side */
  async abort(pipelines: Pipelines): Promise<readonly string[]> {
    const sides = sidesOf(pipelines.config);
    const before = await this.read();
    const moves = await this.change(pipelines, (known) => afterStart(afterAbort(known, sides), sides));
    const turned = topicsWhere(moves, ({ to }, topic) => to !== before.get(topic)?.to);
    return [...turned, ...stepped(before, moves, 'copied')];
  }

  /** @throws RangeError during a move, whose two sides must keep the same partitions */
  checkMayGrow({ lock }: Pipelines, topic: string): void {
    if (this.#isBusy || lock.heldFor !== null)
      throw new RangeError(`topic ${topic} cannot grow during a move: finish that, or run events move --abort`);
  }

  /** Pipelines keep the order of their keys, or refuse the growth. Consumers cannot, so it names those that are behind. */
  async growExternal(pipelines: Pipelines, { topic, partitions, others }: Growth): Promise<void> {
    this.checkMayGrow(pipelines, topic);
    const { laggingGroups } = await import('../../../events/topics.ts');
    const end = await pipelines.externalTopic(topic)?.end();
    const lagging = end && end.offsets.length < partitions ? await laggingGroups(this.#znodes, topic, end) : [];
    await pipelines.growExternalTopic(topic, partitions, others);
    const own = pipelines.config.pipelines.map(({ storedName }) => storedName);
    for (const group of lagging.filter((one) => !own.includes(one)))
      this.#options.log(
        'warn',
        `group ${group} had unread events when topic ${topic} grew, so it may get a key's events out of order`,
      );
  }

  /** Stores a change, and resolves once this process obeys it. */
  async change(
    pipelines: Pipelines,
    change: (moves: TopicMoves) => TopicMoves,
    { drainMs = DRAIN_TIMEOUT_MS, signal = this.#options.signal }: Partial<HoldOptions> = {},
  ): Promise<TopicMoves> {
    const moves = await changeMoves(this.#znodes, change);
    const reason = holdReason(moves, sidesOf(pipelines.config));
    if (reason !== null && reason !== pipelines.lock.heldFor) this.#options.log('warn', reason);
    try {
      if (reason !== null) {
        // First, because their running work may still publish.
        await raceAbort(this.#holdConsumers(), signal);
        await pipelines.maintenance.hold(reason, { drainMs, signal });
      }
    } finally {
      await (await this.#options.eventLog?.())?.followMoves(moves);
    }
    if (reason !== null) return moves;
    await pipelines.maintenance.endHold();
    this.#holdsConsumers = false;
    for (const consumer of this.#consumers.keys()) consumer.endHold();
    return moves;
  }

  async #holdConsumers(): Promise<void> {
    const isNew = !this.#holdsConsumers;
    this.#holdsConsumers = true;
    const hold = async ([consumer, name]: [MemberSource, string]): Promise<void> => {
      if (isNew) this.#options.log('warn', `${name} gets no more events until the restart, or events move --abort`);
      if (await consumer.hold()) return;
      this.#options.log(
        'warn',
        `${name} has not finished its work within stopTimeoutMs, so it may get those events again after the move`,
      );
    };
    await Promise.all(Array.from(this.#consumers, hold));
  }

  /** A process with another configuration may have stored events under the same name. */
  async #reportUnread(config: Config): Promise<void> {
    const inMemory = [...topicsOf(config)].flatMap(([topic, { use }]) => (use === 'memory' ? topic : []));
    if (inMemory.length === 0 || this.#options.eventLog === null) return;
    const stored = new Set(await this.#znodes.children(TOPICS_PATH));
    for (const topic of inMemory.filter((one) => stored.has(one)))
      this.#options.log(
        'warn',
        `topic ${topic} is in memory, and no pipeline reads the topic with the same name in the event log. Set its propagator to log to handle the events that are stored there`,
      );
  }

  /** MirrorMaker may still copy such a topic, so it stays open. The start does not wait for Kafka. */
  async #findNamesakes(pipelines: Pipelines, moves: TopicMoves): Promise<void> {
    for (const topic of this.#namesakes)
      if (pipelines.externalTopic(topic) === undefined) this.#namesakes.delete(topic);
    const external = [...topicsOf(pipelines.config).keys()].filter((one) => pipelines.externalTopic(one) !== undefined);
    const local = new Set(external.length === 0 ? [] : await this.#znodes.children(TOPICS_PATH));
    for (const topic of external.filter((one) => local.has(one) && !moves.has(one) && !this.#namesakes.has(one)))
      this.#reportNamesake(topic, pipelines).catch(() => {}); // the runtime closes
  }

  async #reportNamesake(topic: string, pipelines: Pipelines): Promise<void> {
    const there = await pipelines.externalTopic(topic)?.end();
    const eventLog = await this.#options.eventLog?.();
    const here = await eventLog?.findTopic(topic);
    // The broker may be this process.
    if (!there || !here || there.topicId.replaceAll('-', '') === Buffer.from(here.id, 'base64url').toString('hex'))
      return;
    const { log } = this.#options;
    this.#namesakes.add(topic);
    log('warn', `topic ${topic} is in Kafka, and no pipeline reads the topic with the same name in the event log`);
    let hasWarned = false;
    for (const partition of here.partitions) {
      let end = (await partition.visibleEnd()) ?? Infinity;
      partition.watch(() => {
        if (eventLog?.isReceivingCopy(topic) === true) end = partition.highWater;
        if (hasWarned || partition.highWater <= end) return;
        hasWarned = true;
        log('warn', `a client writes to topic ${topic} in the event log, but its pipelines read it from Kafka`);
      });
    }
  }
}

interface MovesCheck {
  readonly znodes: Pick<EventZnodes, 'read'>;
  readonly origin: string;
  readonly at: 'start' | 'reload';
}

/** Compares the propagators with the stored moves. A start may name a side that `--all` has closed, and is then held. @throws ConfigError */
export async function checkMoves(config: Config, { znodes, origin, at }: MovesCheck): Promise<void> {
  const sides = sidesOf(config);
  if (sides.size === 0) return;
  const moves = await readMoves(znodes);
  const unfinished = unfinishedTopics(moves, sides);
  const held = at === 'start' ? [] : heldTopics(moves, sides);
  const refuse = (expected: string, found: string): never => {
    throw new ConfigError([{ origin, key: 'propagator', expected, found }]);
  };
  if (unfinished.length > 0) {
    const remedy = 'start with it, and repeat events move --all or run events move --abort';
    refuse(
      `the old value, because the last copy of ${listed(unfinished)} has not finished: ${remedy}`,
      'the new value',
    );
  }
  const stale = staleTopics(moves, sides);
  if (stale.length > 0) refuse(staleRefusal(stale, moves), 'log');
  if (held.length > 0) refuse(`the side that events move has taken ${listed(held)} to`, 'the old side');
}

function staleRefusal(stale: readonly string[], moves: TopicMoves): string {
  const commands = [...moves]
    .filter(([topic]) => stale.includes(topic))
    .map(([topic, { address, name }]) => {
      const from = name === topic ? address : address.replace(/(?=\?)|$/, `/${name}`);
      return `"threadkeeper events move ${topic} --from ${from}"`;
    });
  const why = `kafka for ${listed(stale)}, because the event log lacks the events that Kafka has got since the move`;
  const back = `To move back, start with --no-pipelines (pipelines: false), and run ${commands.join(' and ')}`;
  return `${why}. ${back}. To do without those events, start in the same way, and run "threadkeeper events move --abort". After either, start once with "strict": false`;
}

/** With the topics that pipelines create for themselves. */
export function sidesOf(config: Config): TopicSides {
  const own = config.pipelines.flatMap(({ storedName, propagator }) =>
    [stateTopicOf(storedName), deadLetterTopicOf(storedName)].map((topic): [string, StepShape] => [topic, propagator]),
  );
  return new Map(
    [...own, ...topicsOf(config)].flatMap(([topic, { use }]): [string, Side][] =>
      use === 'log' || use === 'kafka' ? [[topic, use]] : [],
    ),
  );
}

function holdReason(moves: TopicMoves, sides: TopicSides): string | null {
  const held = heldTopics(moves, sides);
  const move = moves.get(held[0] ?? '');
  if (move === undefined) return null;
  const isCopied = held.every((topic) => moves.get(topic)?.step !== 'closing');
  const next = isCopied
    ? `Set the propagator to ${move.to} and restart`
    : 'If that has stopped, repeat events move --all';
  const what = `events move ${isCopied ? 'has taken' : 'is taking'} ${listed(held)} to ${placeOf(move)}`;
  return `${what}, so the pipelines are paused and refuse new events. ${next}, or run events move --abort`;
}

function stepped(before: TopicMoves, after: TopicMoves, to: 'moved' | 'copied'): readonly string[] {
  return topicsWhere(after, ({ step }, topic) => step === to && before.get(topic)?.step !== to);
}

function listed(topics: readonly string[]): string {
  const more = topics.length > NAMED_MAX ? ` and ${topics.length - NAMED_MAX} more` : '';
  return `${topics.length === 1 ? 'topic' : 'topics'} ${topics.slice(0, NAMED_MAX).join(', ')}${more}`;
}
