/** `threadkeeper events move` as the running process carries it out: opens both sides, and closes them whatever happens. */

import { stateTopicOf } from '../../../core/events/state/state-log.ts';
import { OWN_TOPICS_PATH } from '../../../core/events/topics/names.ts';
import type { Client } from '../../client/client.ts';
import { clientZnodes } from '../shared/client-znodes.ts';
import { EventZnodes } from '../shared/event-znodes.ts';
import { SYSTEM_SEAMS } from '../shared/seams.ts';
import type { EventLog } from '../topics/event-log.ts';
import { type KafkaAddress, parseKafkaAddress } from './kafka-address.ts';
import { KafkaSource, KafkaTarget, loadKafkaClient } from './kafka-topic.ts';
import { LogTarget, LogTopic } from './log-topic.ts';
import { type MoveProgress, type MoveReport, moveTopic } from './move-topic.ts';

interface MoveRequest {
  /** Its name here. */
  readonly topic: string;
  readonly direction: 'to' | 'from';
  /** See `KafkaAddress`. */
  readonly address: string;
}

interface MoveContext {
  readonly log: EventLog;
  /** Makes a client of the ensemble; closed at the end. */
  readonly connect: () => Client;
  readonly nowMs: number;
  readonly signal: AbortSignal;
}

export interface FinishedMove extends MoveReport {
  /** The topics with the state and waiting events of the pipelines that read the moved topic. They must move too. */
  readonly stateTopics: readonly string[];
}

export async function* moveByAddress(
  { topic, direction, address }: MoveRequest,
  { connect, ...context }: MoveContext,
): AsyncGenerator<MoveProgress | FinishedMove> {
  const clients: Client[] = [];
  const znodes = clientZnodes(() => {
    const client = connect();
    clients.push(client);
    return client;
  });
  const parsed = parseKafkaAddress(address);
  const there = {
    address: parsed,
    topic: parsed.topic ?? topic,
    znodes: new EventZnodes(znodes, SYSTEM_SEAMS, context.signal),
  };
  try {
    for await (const piece of (direction === 'to' ? moveToKafka : moveFromKafka)(topic, there, context))
      yield piece.type === 'report' ? { ...piece, stateTopics: await stateTopicsOf(piece, there.znodes) } : piece;
  } catch (error) {
    const isOfClient = error instanceof Error && 'code' in error && String(error.code).startsWith('PLT_KFK_');
    if (!isOfClient) throw error;
    throw new Error(`Kafka at ${parsed.options.brokers.join(', ')}: ${causeIn(error).message}`, {
      cause: error,
    });
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
}

/** A pipeline is a group with the same name. */
async function stateTopicsOf({ groups }: MoveReport, znodes: EventZnodes): Promise<readonly string[]> {
  const names = groups.map(({ group }) => stateTopicOf(group));
  const created = new Set(await znodes.children(OWN_TOPICS_PATH));
  return names.filter((name) => created.has(name));
}

/** Kafka's client says how often it has tried; why it failed is in the last of its errors. */
function causeIn(error: Error): Error {
  const inner: unknown = error instanceof AggregateError ? error.errors.at(-1) : error.cause;
  return inner instanceof Error ? causeIn(inner) : error;
}

interface TopicThere {
  readonly address: KafkaAddress;
  readonly topic: string;
  readonly znodes: EventZnodes;
}

type SideContext = Omit<MoveContext, 'connect'>;

async function* moveToKafka(
  name: string,
  there: TopicThere,
  { log, ...context }: SideContext,
): AsyncGenerator<MoveProgress | MoveReport> {
  const source = new LogTopic(log, await log.openTopic(name));
  const target = new KafkaTarget({ client: await loadKafkaClient(), ...there });
  try {
    await target.begin(source);
    yield* moveTopic({ source, target, ...context });
  } finally {
    await target.close();
  }
}

async function* moveFromKafka(
  name: string,
  there: TopicThere,
  { log, ...context }: SideContext,
): AsyncGenerator<MoveProgress | MoveReport> {
  const source = new KafkaSource({ client: await loadKafkaClient(), ...there });
  try {
    if (!(await source.find())) throw new RangeError(`there is no ${source.name}`);
    const { id, settings } = source;
    const placeBehind = (partition: number, highWater: number) => source.placeBehind(partition, highWater);
    const intake = await log.intake(name, { source: id, partitions: settings.partitions, placeBehind });
    const target = new LogTarget(log, intake, there.topic);
    try {
      yield* moveTopic({ source, target, ...context });
    } finally {
      target.close();
    }
  } finally {
    await source.close();
  }
}
