/** Opens both sides of topics that move to or from one Kafka cluster, and closes them whatever happens. */

import { deletesAnything } from '../../../core/events/move/moved-records.ts';
import { type CopiedFrom, parseCopied } from '../../../core/events/topics/copied-from.ts';
import { copiedPath, deadLetterTopicOf, OWN_TOPICS_PATH, stateTopicOf } from '../../../core/events/topics/names.ts';
import type { NamedSettings } from '../../../core/events/topics/topic-settings.ts';
import { isError } from '../../../core/kit/errors.ts';
import type { EventLog } from '../topics/event-log.ts';
import type { WaitContext } from './coordinator-wait.ts';
import { JoinedPartitions } from './joined-partitions.ts';
import { type KafkaAddress, parseKafkaAddress } from './kafka-address.ts';
import { KafkaSource, KafkaTarget, loadKafkaClient } from './kafka-topic.ts';
import { LogTarget, LogTopic } from './log-topic.ts';
import type { MoveSide, MoveTarget } from './move-sides.ts';
import { type MoveProgress, type MoveReport, moveTopic } from './move-topic.ts';
import { OpenMarks } from './open-marks.ts';

export interface MoveRequest {
  /** Its name here. */
  readonly topic: string;
  readonly direction: 'to' | 'from';
  /** See `KafkaAddress`. */
  readonly address: string;
}

export interface MoveContext extends WaitContext {
  readonly log: EventLog;
  readonly nowMs: () => number;
  /** The stored names of the streams that merge. */
  readonly merging?: readonly string[];
}

export interface FinishedMove extends MoveReport {
  /** The topics with the state and waiting events of the pipelines that read the moved topic. They must move too. */
  readonly stateTopics: readonly string[];
}

/** One topic's way. Finding it changes nothing. */
export interface Route {
  readonly source: MoveSide;
  /** The id of the topic in Kafka; empty if it is not there. */
  readonly kafkaId: string;
  /** The partitions of the target; 0 if it does not exist. */
  readonly targetPartitions: number;
  /** One side is a split change log, and the target has only what an earlier move has copied. No copy can continue from that. */
  readonly mustRestart: boolean;
  /** Creates the target if it is missing. @throws for a target with other events */
  open(): Promise<MoveTarget>;
  /** Deletes the target, so that `open` starts it empty. */
  clear(): Promise<void>;
  close(): Promise<void>;
}

interface RouteOptions {
  readonly topic: string;
  readonly address: KafkaAddress;
  readonly log: EventLog;
  readonly context: WaitContext;
}

export async function* moveByAddress(
  { topic, direction, address: text }: MoveRequest,
  { log, ...context }: MoveContext,
): AsyncGenerator<MoveProgress | FinishedMove> {
  const address = parseKafkaAddress(text);
  let route: Route | null = null;
  try {
    route = await (direction === 'to' ? routeToKafka : routeFromKafka)({ topic, address, log, context });
    if (route === null)
      throw new RangeError(`there is no topic ${address.topic ?? topic} at ${address.options.brokers.join(',')}`);
    await checkMarks(new OpenMarks(topic, route.source, context.signal), direction, { address, log, context });
    if (direction === 'from' && route.mustRestart) await route.clear();
    const target = await route.open();
    for await (const piece of moveTopic({ source: route.source, target, znodes: log.znodes, ...context }))
      yield piece.type === 'report' ? { ...piece, stateTopics: await stateTopicsOf(piece, log) } : piece;
  } catch (error) {
    throw withCause(error, address);
  } finally {
    await route?.close();
  }
}

/** @throws RangeError */
async function checkMarks(
  marks: OpenMarks,
  direction: MoveRequest['direction'],
  { address, log, context }: Omit<RouteOptions, 'topic'>,
): Promise<void> {
  const routes: (Route | null)[] = [];
  const sourceOf = async (topic: string): Promise<MoveSide | undefined> => {
    if (direction === 'to') {
      const found = await log.findTopic(topic);
      return found === null ? undefined : new LogTopic(log, found);
    }
    routes.push(await routeFromKafka({ topic, address: { ...address, topic: null }, log, context }));
    return routes.at(-1)?.source;
  };
  const refusal = await marks.refusal(sourceOf).finally(() => Promise.all(routes.map((route) => route?.close())));
  if (refusal !== null) throw new RangeError(refusal);
}

/** A pipeline is a group with the same name. */
async function stateTopicsOf({ groups }: MoveReport, { znodes }: EventLog): Promise<readonly string[]> {
  const names = groups.map(({ group }) => stateTopicOf(group));
  const created = new Set(await znodes.children(OWN_TOPICS_PATH));
  return names.filter((name) => created.has(name));
}

/** Kafka's client says how often it has tried; why it failed is in the last of its errors. */
export function withCause(error: unknown, { options }: KafkaAddress): unknown {
  const isOfClient = isError(error) && 'code' in error && String(error.code).startsWith('PLT_KFK_');
  if (!isOfClient) return error;
  return new Error(`Kafka at ${options.brokers.join(', ')}: ${causeIn(error).message}`, { cause: error });
}

function causeIn(error: Error): Error {
  const inner: unknown = error instanceof AggregateError ? error.errors.at(-1) : error.cause;
  return isError(inner) ? causeIn(inner) : error;
}

export async function routeToKafka({ topic, address, log, context }: RouteOptions): Promise<Route> {
  const source = new LogTopic(log, await log.openTopic(topic));
  const client = await loadKafkaClient();
  const target = new KafkaTarget({ client, address, topic: address.topic ?? topic, znodes: log.znodes, context });
  const isSplit = (await findOrClose(target)) === 'split';
  return {
    source,
    kafkaId: target.id,
    targetPartitions: target.settings.partitions,
    mustRestart: isSplit && (await copiedTo(topic, log))?.source === target.id,
    async open() {
      const purpose = purposeOf(topic, source.settings);
      if (purpose !== null) target.useFor(purpose);
      await target.begin(source, await copiedTo(topic, log));
      return target;
    },
    clear: () => target.delete(),
    close: () => target.close(),
  };
}

/** What the topic here has received from Kafka. */
async function copiedTo(topic: string, { znodes }: EventLog): Promise<CopiedFrom | null> {
  const path = copiedPath(topic);
  const copied = await znodes.read(path);
  return copied === null ? null : parseCopied(path, copied.data);
}

/** Whether nothing was written here since the last copy from this source. */
async function endsWithCopy(topic: string, source: MoveSide, log: EventLog): Promise<boolean> {
  const [copied, found] = [await copiedTo(topic, log), await log.findTopic(topic)];
  if (found === null || copied?.source !== source.id) return false;
  return (await new LogTopic(log, found).ends()).every((end, partition) => end === copied.partitions[partition]?.end);
}

/** Null unless the topic here keeps all that a pipeline stores in it. You may have chosen to let dead letters expire. */
function purposeOf(topic: string, settings: MoveSide['settings']): 'state' | 'letters' | null {
  if (topic.endsWith(stateTopicOf('')) && settings.cleanup === 'compact' && settings.partitions === 1) return 'state';
  return topic.endsWith(deadLetterTopicOf('')) && !deletesAnything(settings) ? 'letters' : null;
}

/** A pipeline's own topic does not inherit a retention that an administrator has given it in Kafka. @throws RangeError */
function ownSettings(topic: string, { name, settings: { partitions } }: MoveSide): NamedSettings {
  const isState = topic.endsWith(stateTopicOf(''));
  if (isState && partitions > 1)
    throw new RangeError(`${name} has ${partitions} partitions, and a state topic here has one: it cannot move back`);
  return { partitions, cleanup: isState ? 'compact' : 'delete', retentionMs: null, retentionBytes: null };
}

interface ReturnOptions extends RouteOptions {
  /** Whether Kafka has got all events of the topic here, even if it has deleted them since. Default false. */
  readonly isCopied?: boolean;
  /** Whether a new topic here deletes events as Kafka's does. Default false: it keeps them. */
  readonly takesSettings?: boolean;
}

/** @returns null if Kafka has no such topic */
export async function routeFromKafka({
  topic,
  address,
  log,
  context,
  ...options
}: ReturnOptions): Promise<Route | null> {
  const client = await loadKafkaClient();
  const kafka = new KafkaSource({ client, address, topic: address.topic ?? topic, znodes: log.znodes, context });
  const before = (await log.findTopic(topic))?.settings;
  const isOwn = (await log.znodes.children(OWN_TOPICS_PATH)).includes(topic);
  const found = await findOrClose(kafka);
  if (found === 'absent') return await kafka.close().then(() => null);
  const source = found === 'split' ? new JoinedPartitions(kafka, client.isSplitMark) : kafka;
  const { partitions } = source.settings;
  const placeBehind = async (partition: number, highWater: number): Promise<number | null> =>
    (await kafka.placeBehind(partition, highWater)) ?? (options.isCopied === true ? 0 : null);
  let settings: NamedSettings | null = before === undefined && options.takesSettings === true ? source.settings : null;
  let target: LogTarget | null = null;
  return {
    source,
    kafkaId: source.id,
    targetPartitions: before?.partitions ?? 0,
    mustRestart: found === 'split' && (await endsWithCopy(topic, source, log)),
    async open() {
      const own = isOwn ? ownSettings(topic, source) : null;
      if (settings !== null) await log.openTopic(topic, before === undefined ? (own ?? settings) : settings);
      target = new LogTarget(log, await log.intake(topic, { source: source.id, partitions, placeBehind }), kafka.topic);
      return target;
    },
    async clear() {
      target?.close();
      await log.deleteTopic(topic);
      settings = { ...before, partitions };
    },
    async close() {
      target?.close();
      await kafka.close();
    },
  };
}

async function findOrClose(topic: KafkaSource | KafkaTarget): Promise<'absent' | 'split' | 'found'> {
  try {
    if (!(await topic.find())) return 'absent';
    return (await topic.isSplit()) ? 'split' : 'found';
  } catch (error) {
    await topic.close();
    throw error;
  }
}
