/** The requests of `connectRuntime`. Errors travel inside the answers, so that they keep their class and their fields. */

import { randomUUID } from 'node:crypto';
import { type CloudEvent, EventFormatError } from '../../../core/events/envelope/envelope.ts';
import { recordsJsonOf, withRecordJson, withRecordsJson } from '../../../core/events/envelope/record-json.ts';
import type { KeyChange } from '../../../core/events/state/key-record.ts';
import { PAGE_KEYS_MAX } from '../../../core/events/state/state-pages.ts';
import type { FollowedPiece, FollowPosition } from '../../../core/hooks/followed-topic.ts';
import { derived, json, list, number, object, oneOf, optional, text, textLike } from '../../../core/kit/fields.ts';
import { parseJson } from '../../../core/kit/json-text.ts';
import { largeBytesOf } from '../../../core/kit/large-bytes.ts';
import { type AdminContext, type AdminRequestGroup, answered, streamed } from '../../ensemble/admin/admin-requests.ts';
import {
  type ConsumerOptions,
  type DeliveryOf,
  type EventConsumer,
  UNACKED_MAX,
} from '../../events/topics/consume/consumer.ts';
import { followTopic } from '../../events/topics/consume/topic-follow.ts';
import { Observable } from '../../kit/rxjs.ts';
import { LATE_START } from '../observers/external-topics.ts';
import { endOf } from '../observers/log-observers.ts';
import {
  type DeliveriesPiece,
  type EventsPiece,
  failureOf,
  HEARTBEAT_MS,
  type Outcome,
  type RepliesPiece,
  STARTING,
  STOPPING,
  type StatePiece,
  type StreamPiece,
} from '../remote/messages.ts';
import type { Runtime } from '../runtime.ts';
import { ERASE_PARAMS, erase } from './pipeline-requests.ts';
import { missingSince } from './repeated-publish.ts';
import { cancelSelection, count, eventInit, events, place } from './request-fields.ts';

/** How much an observable may have emitted that its reader has not taken. Beyond that the stream ends, and the client reports a gap. */
const WAITING_MAX = 100_000;
const WAITING_BYTES_MAX = 64 << 20;
const PIECE_MAX = 256;

type Context = AdminContext<Runtime>;

interface RemoteConsumer {
  readonly consumer: EventConsumer<DeliveryOf<string, 'manual'>>;
  /** Deliveries that are not acknowledged, by their number. */
  readonly out: Map<number, DeliveryOf<string, 'manual'>>;
}

/** By a random id that only its client knows. */
const CONSUMERS = new Map<string, RemoteConsumer>();

const topic = text();
const member = text();
const stateKey = { pipeline: text(), key: text() };

const stateChange = { key: text(), state: derived(json()), timers: derived(json()), ifState: derived(json()) };

const REQUESTS: AdminRequestGroup<Runtime> = {
  'runtime.hello': answered({}, () => ({})),
  'runtime.publish': answered(
    { topic, calls: list(json()), records: list(json()), firstSentMs: optional(count()) },
    publishCalls,
  ),
  'runtime.request': answered(
    {
      topic,
      event: eventInit,
      record: derived(json()),
      pipeline: derived(text()),
      timeoutMs: derived(number({ min: 0 })),
      onDuplicate: derived(oneOf(['reply'])),
    },
    ({ topic: name, event, record, ...options }, context) => {
      const { host, signal } = context;
      if (!takesCall(context, name)) return STOPPING;
      return outcomeOf(() => host.request(name, withRecordJson(event, record), { ...options, signal }));
    },
  ),
  'runtime.cancel': answered(cancelSelection, ({ pipeline, ...selection }, context) =>
    takesChange(context, pipeline) ? outcomeOf(() => context.host.cancel(pipeline, selection)) : STOPPING,
  ),
  'runtime.events': streamed(
    { topic, topicId: optional(text()), offsets: list(count()) },
    (params, { host, signal }) => {
      const { topicId, offsets } = params;
      return withHeartbeats(eventsOf(host, params.topic, topicId === null ? null : { topicId, offsets }, signal));
    },
  ),
  'runtime.consume': streamed(
    {
      topic,
      group: text(),
      from: derived(place),
      prefetchBytes: derived(number({ min: 1, max: 64 << 20, whole: true })),
      unackedMax: derived(number({ min: 1, max: UNACKED_MAX, whole: true })),
    },
    ({ topic: name, group, ...given }, { host, signal }) => {
      const set = Object.entries(given).filter(([, value]) => value !== undefined);
      return withHeartbeats(deliveriesOf(host, name, { ...Object.fromEntries(set), group }, signal));
    },
  ),
  'runtime.ack': answered({ member, numbers: list(count()) }, (params) =>
    outcomeOf(async () => {
      const found = CONSUMERS.get(params.member);
      const deliveries = params.numbers.flatMap((one) => found?.out.get(one) ?? []);
      for (const one of params.numbers) found?.out.delete(one);
      await found?.consumer.settle(deliveries);
    }),
  ),
  'runtime.stateOf': answered(stateKey, ({ pipeline, key }, { host }) => outcomeOf(() => host.stateOf(pipeline, key))),
  'runtime.timeline': answered(
    { key: text(), limit: derived(number()), before: derived(text()), pipeline: derived(text()) },
    ({ key, ...options }, { host }) => outcomeOf(() => host.timeline(key, options)),
  ),
  'runtime.states': answered(
    {
      pipeline: text(),
      prefix: textLike({ expected: 'a string', pattern: /^/, otherwise: '' }),
      after: optional(text()),
      limit: number({ min: 1, max: PAGE_KEYS_MAX, whole: true, otherwise: 100 }),
    },
    ({ pipeline, ...request }, { host }) => outcomeOf(() => host.pipelines.keysOf(pipeline).entries(request)),
  ),
  'runtime.setState': answered({ pipeline: text(), ...stateChange }, ({ pipeline, ...change }, context) =>
    takesChange(context, pipeline) ? setState(context.host, pipeline, change) : STOPPING,
  ),
  /** Each change succeeds or fails by itself. */
  'runtime.setStates': answered(
    { pipeline: text(), changes: list(object(stateChange)) },
    ({ pipeline, changes }, { host }) =>
      host.isStopping ? STOPPING : Promise.all(changes.map((change) => setState(host, pipeline, change))),
  ),
  'runtime.erase': answered(ERASE_PARAMS, (params, { host }) => outcomeOf(() => erase(host, params))),
  'runtime.stateChanges': streamed(stateKey, ({ pipeline, key }, { host, signal }) => {
    async function* states(): AsyncGenerator<StatePiece> {
      for await (const some of batchesOf(host.stateOf$(pipeline, key), signal)) yield* some.map((state) => ({ state }));
    }
    return withHeartbeats(states());
  }),
  'runtime.seek': answered(
    { topic, group: text(), member: optional(member), to: place, partition: derived(count()) },
    (params, { host }) =>
      outcomeOf(async () => {
        const found = CONSUMERS.get(params.member ?? '')?.consumer;
        // A client that has just lost its connection is no member.
        const consumer = found ?? (await host.consumer(params.topic, { group: params.group }));
        await consumer.seek(params.to, params.partition).finally(() => found ?? consumer.close());
      }),
  ),
  'runtime.leave': answered({ member }, (params) => CONSUMERS.get(params.member)?.consumer.close()),
};

/** The port opens before the pipelines run. Until then a publish would bypass its topic's propagator and schema. */
export const REMOTE_REQUESTS: AdminRequestGroup<Runtime> = Object.fromEntries(
  Object.entries(REQUESTS).map(([name, handler]) => {
    const answer: typeof handler.answer = (params, context) => {
      if (context.host.hasStarted) return handler.answer(params, context);
      return handler.type === 'value'
        ? { type: 'value', value: Promise.resolve(STARTING) }
        : { type: 'stream', pieces: starting() };
    };
    return [name, { ...handler, answer }];
  }),
);

/** Only on the socket for the guests of `joinRuntime`. See remote/request-batches.ts. */
export const GUEST_REQUESTS: AdminRequestGroup<Runtime> = {
  'runtime.requests': streamed({ requests: list(json()) }, async function* ({ requests }, context) {
    const answer = async (body: unknown): Promise<unknown> => {
      const one = REQUESTS['runtime.request']?.answer(Object(parseJson(String(body))), context);
      return one?.type === 'value' ? await one.value : null;
    };
    const ready: RepliesPiece[number][] = [];
    let wake = (): void => {};
    for (const [index, body] of requests.entries()) {
      void answer(body)
        .catch((error: unknown) => ({ failure: failureOf(error) }))
        .then((value) => {
          if (ready.push([index, value]) === 1) setImmediate(() => wake());
        });
    }
    for (let left = requests.length; left > 0; ) {
      if (ready.length === 0) await new Promise<void>((resolve) => (wake = resolve));
      left -= ready.length;
      yield { piece: ready.splice(0) };
    }
  }),
};

interface PublishCalls {
  readonly topic: string;
  readonly calls: readonly unknown[];
  /** For each call, the Kafka records of its events, or null. */
  readonly records: readonly unknown[];
  /** Set if a guest repeats the calls, because the owner that got them has ended. */
  readonly firstSentMs: number | null;
}

/** @returns null for repeated calls if the topic cannot show what it has stored */
async function publishCalls({ topic: name, calls, records, firstSentMs }: PublishCalls, context: Context) {
  const { host } = context;
  if (!takesEvents(context, name)) return STOPPING;
  const missingOf = firstSentMs === null ? undefined : await missingSince(host, name, firstSentMs);
  if (!takesEvents(context, name)) return STOPPING;
  if (missingOf === null) return null;
  const publish = async (call: unknown, at: number): Promise<Outcome | null> => {
    // A record may be stored without its event's id, so a repeat could store it twice.
    if (missingOf !== undefined && Array.isArray(records[at])) return null;
    return await outcomeOf(async () => {
      const given = withRecordsJson(eventsIn(call), records[at]);
      await host.publish(name, missingOf?.(given) ?? given);
    });
  };
  return await Promise.all(calls.map(publish));
}

/** During a stop, the sender may be a running handler on a pool thread. Other events wait for the next process. */
function takesEvents({ host: { isStopping, pipelines }, isOwnCall }: Context, name: string): boolean {
  if (!isStopping) return true;
  const isHandling = pipelines.status().pipelines.some(({ running }) => running > 0);
  return isHandling && (isOwnCall === true || !pipelines.isInMemory(name)) && pipelines.admits(name, 'publish');
}

/** A stop leaves calls to the next process, except those that may come from a running handler: the stop waits for that handler. */
function takesCall({ host, isOwnCall }: Context, name: string): boolean {
  return !host.isStopping || (isOwnCall === true && host.pipelines.admits(name, 'request'));
}

function takesChange(context: Context, pipeline: string): boolean {
  return takesCall(context, context.host.pipelines.config.pipelines.find(({ name }) => name === pipeline)?.topic ?? '');
}

async function* starting(): AsyncGenerator<typeof STARTING> {
  yield STARTING;
}

/** Checked for each call, so that one wrong event does not fail the calls that came with it. */
function eventsIn(call: unknown) {
  const read = events.read(call, [], []);
  if (read === undefined || !Array.isArray(call) || read.length !== call.length)
    throw new EventFormatError(['expected an object with a type']);
  return read;
}

function setState(
  host: Runtime,
  pipeline: string,
  { key, ifState, ...change }: { readonly key: string; readonly ifState: unknown },
): Promise<Outcome> {
  return outcomeOf(() => host.setState(pipeline, key, change as KeyChange, { ifState }));
}

async function outcomeOf(act: () => Promise<unknown>): Promise<Outcome> {
  try {
    return { value: await act() };
  } catch (error) {
    return { failure: failureOf(error) };
  }
}

async function* eventsOf(
  host: Runtime,
  name: string,
  resumed: FollowPosition | null,
  signal: AbortSignal,
): AsyncGenerator<EventsPiece> {
  const external = host.pipelines.externalTopic(name);
  if (external === undefined && !host.isInEventLog(name)) {
    const items = new Observable<CloudEvent | string>((subscriber) =>
      host.events(name, { onGap: ({ reason }) => subscriber.next(reason) }).subscribe(subscriber),
    );
    for await (const some of batchesOf(items, signal)) {
      const gaps = some.filter((item) => typeof item === 'string');
      const seen = some.filter((item) => typeof item !== 'string');
      yield { events: seen, records: recordsJsonOf(seen), gaps, place: null };
    }
    return;
  }
  let pieces: AsyncIterable<FollowedPiece>;
  if (external === undefined) {
    const open = async () => await (await host.eventLog()).openTopic(name);
    pieces = followTopic({ open, from: resumed ?? (await endOf(await open())), signal });
  } else {
    const from = resumed ?? (await external.end());
    if (from === null) yield { events: [], gaps: [LATE_START], place: null };
    pieces = external.follow(from, signal);
  }
  for await (const { deliveries, gaps, place: reached } of pieces) {
    const seen = (await host.pipelines.decode(name, deliveries)).map(({ event }) => event);
    yield { events: seen, records: recordsJsonOf(seen), gaps, place: reached };
  }
}

async function* deliveriesOf(
  host: Runtime,
  name: string,
  options: ConsumerOptions,
  signal: AbortSignal,
): AsyncGenerator<DeliveriesPiece> {
  const consumer = await host.consumer(name, { ...options, ack: 'manual' });
  const id = randomUUID();
  const out: RemoteConsumer['out'] = new Map();
  const close = (): Promise<void> => consumer.close().catch(() => {}); // the event log has closed
  CONSUMERS.set(id, { consumer, out });
  signal.addEventListener('abort', close, { once: true });
  try {
    let sent = 0;
    for (
      let pulled: Awaited<ReturnType<typeof consumer.pull>> = [];
      pulled !== null && !signal.aborted;
      pulled = await consumer.pull()
    ) {
      for (const delivery of pulled) out.set(sent++, delivery);
      const records = recordsJsonOf(pulled.map(({ event }) => event));
      yield { member: id, partitions: consumer.partitions, lag: consumer.lag, deliveries: pulled, records };
    }
  } finally {
    await close();
    CONSUMERS.delete(id);
  }
}

/**
 * Yields an observable's emissions in batches, on demand. The first batch comes right after subscribing, and may be
 * empty.
 */
async function* batchesOf<Item>(source: Observable<Item>, signal: AbortSignal): AsyncGenerator<readonly Item[]> {
  const waiting: { readonly item: Item; readonly bytes: number }[] = [];
  let waitingBytes = 0;
  const end: { error?: unknown; isReached: boolean } = { isReached: signal.aborted };
  let wake = (): void => {};
  const finish = (error?: unknown): void => {
    if (!end.isReached) Object.assign(end, { error, isReached: true });
    wake();
  };
  const next = (item: Item): void => {
    const isFull = waiting.length === WAITING_MAX || waitingBytes > WAITING_BYTES_MAX;
    if (isFull) finish(new Error(`the reader is ${waiting.length} events behind`));
    if (end.isReached) return;
    const bytes = largeBytesOf(item);
    waiting.push({ item, bytes });
    waitingBytes += bytes;
    wake();
  };
  const take = (): Item[] => {
    const taken = waiting.splice(0, PIECE_MAX);
    for (const { bytes } of taken) waitingBytes -= bytes;
    return taken.map(({ item }) => item);
  };
  const subscription = source.subscribe({ next, error: finish, complete: finish });
  signal.addEventListener('abort', () => finish(), { once: true });
  try {
    yield [];
    while (waiting.length > 0 || !end.isReached) {
      if (waiting.length > 0) yield take();
      else await new Promise<void>((resolve) => (wake = resolve));
    }
    if (end.error !== undefined) throw end.error;
  } finally {
    subscription.unsubscribe();
  }
}

/** Lets a client tell a quiet stream from a dead connection, and ends a stream that fails with the failure. */
async function* withHeartbeats<Piece>(pieces: AsyncGenerator<Piece>): AsyncGenerator<StreamPiece<Piece>> {
  try {
    for (let next = pieces.next(); ; ) {
      let timer: NodeJS.Timeout | undefined;
      const result = await new Promise<IteratorResult<Piece> | null>((resolve, reject) => {
        timer = setTimeout(resolve, HEARTBEAT_MS, null).unref();
        next.then(resolve, reject);
      }).finally(() => clearTimeout(timer));
      if (result?.done === true) return;
      yield result === null ? {} : { piece: result.value };
      if (result !== null) next = pieces.next();
    }
  } catch (error) {
    yield { failure: failureOf(error) };
  } finally {
    // Not awaited: it may be waiting for the signal that the end of this stream aborts.
    pieces.return(undefined).catch(() => {});
  }
}
