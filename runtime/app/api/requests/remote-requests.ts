/** The requests that carry the events of `connectRuntime`: publishes, requests, observers and consumers. */

import { type EventInit, isRecord } from '../../../../core/events/envelope/envelope.ts';
import { recordsJsonOf, withRecordJson } from '../../../../core/events/envelope/record-json.ts';
import {
  canStayText,
  isUsualStart,
  jsonCharsOf,
  TEXT_CHARS_MIN,
  withTextData,
} from '../../../../core/events/envelope/text-data.ts';
import type { FollowedPiece, FollowPosition } from '../../../../core/hooks/followed-topic.ts';
import { derived, json, list, number, oneOf, optional, text } from '../../../../core/kit/fields.ts';
import { parseJsonInput } from '../../../../core/kit/json-text.ts';
import {
  type ConsumerOptions,
  ERROR_CHARS_MAX,
  followTopic,
  PULL_MAX,
  TIMER_MAX_MS,
  UNACKED_MAX,
} from '../../../events/topics.ts';
import {
  type AdminContext,
  type AdminHandler,
  type AdminRequestGroup,
  answered,
  streamed,
} from '../../../kit/admin/admin-requests.ts';
import type { FeedOutlet } from '../../../kit/shared-feeds.ts';
import { hasCalls } from '../../../pipelines/lifecycle/end-pipelines.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import {
  type DeliveriesPiece,
  type EventsPiece,
  failureOf,
  NO_WORKER,
  type Outcome,
  outcomeOf,
  type RepliesPiece,
  STOPPING,
  valueIn,
} from '../../calls/link/messages.ts';
import { batchOf, count, eventInit, eventsIn, place } from '../../calls/operations/param-fields.ts';
import type { Stored } from '../../calls/operations/publish-queue.ts';
import { LATE_START } from '../../services/observers/external-topics.ts';
import { endOf } from '../../services/observers/log-observers.ts';
import { OPERATION_REQUESTS, onceStarted, takesCall } from './operation-requests.ts';
import { RelayedMember } from './relayed-member.ts';
import { missingSince } from './repeated-publish.ts';
import { batchesOf, withHeartbeats } from './streams.ts';

type Context = AdminContext<Runtime>;

/** By their ids. */
const MEMBERS = new Map<string, RelayedMember>();

const topic = text();
const member = text();

export const REQUEST_PARAMS = {
  topic,
  event: eventInit,
  record: derived(json()),
  pipeline: derived(text()),
  timeoutMs: derived(number({ min: 0 })),
  onDuplicate: derived(oneOf(['reply'])),
};

const REQUESTS = {
  'runtime.publish': answered(
    'traffic',
    { topic, calls: batchOf(json()), records: list(json()), firstSentMs: optional(count()) },
    publishCalls,
  ),
  'runtime.request': answered('traffic', REQUEST_PARAMS, ({ topic: name, event, record, ...options }, context) => {
    const { host, signal } = context;
    if (host.parts.role.awaitsWorker) return NO_WORKER;
    if (!takesCall(context, name)) return STOPPING;
    return outcomeOf(() => host.request(name, withRecordJson(event, record), { ...options, signal }));
  }),
  'runtime.events': streamed(
    'read',
    { topic, topicId: optional(text()), offsets: list(count()) },
    (params, { host, signal }) => {
      const { topicId, offsets } = params;
      return withHeartbeats(eventsOf(host, params.topic, topicId === null ? null : { topicId, offsets }, signal));
    },
  ),
  'runtime.consume': streamed(
    'change',
    {
      topic,
      group: text(),
      from: derived(place),
      prefetchBytes: derived(number({ min: 1, max: 64 << 20, whole: true })),
      unackedMax: derived(number({ min: 1, max: UNACKED_MAX, whole: true })),
    },
    async function* ({ topic: name, group, ...given }, { host, signal }) {
      if (host.consumers.isEnding) return yield STOPPING;
      const set = Object.entries(given).filter(([, value]) => value !== undefined);
      yield* withHeartbeats(deliveriesOf(host, name, { ...Object.fromEntries(set), group, ack: 'manual' }, signal));
    },
  ),
  'runtime.ack': answered('traffic', { member, numbers: list(count()) }, (params) =>
    outcomeOf(() => MEMBERS.get(params.member)?.acknowledge(params.numbers) ?? params.numbers),
  ),
  'runtime.heartbeat': answered('traffic', { member, longestGapMs: count() }, (params) =>
    MEMBERS.get(params.member)?.onHeartbeat(params.longestGapMs),
  ),
  'runtime.holdUp': answered(
    'traffic',
    { member, delivery: count(), events: count(), forMs: count(), error: optional(text()) },
    ({ member: id, delivery, error, ...holdUp }) =>
      MEMBERS.get(id)?.reportHoldUp(delivery, { ...holdUp, error: error?.slice(0, ERROR_CHARS_MAX) }),
  ),
  'runtime.handOver': answered('change', { member, withinMs: number({ min: 0, max: TIMER_MAX_MS }) }, (params) =>
    MEMBERS.get(params.member)?.handOverWithin(params.withinMs),
  ),
  'runtime.release': answered('change', { member, partitions: list(count()) }, (params) =>
    MEMBERS.get(params.member)?.release(params.partitions),
  ),
  'runtime.seek': answered(
    'change',
    { topic, group: text(), member: optional(member), to: place, partition: derived(count()) },
    (params, { host }) =>
      outcomeOf(async () => {
        const found = MEMBERS.get(params.member ?? '')?.source;
        // A client that has just lost its connection is no member.
        const consumer = found ?? (await host.consumer(params.topic, { group: params.group, ack: 'manual' }));
        await consumer.seek(params.to, params.partition).finally(() => found ?? consumer.close());
      }),
  ),
  'runtime.leave': answered('change', { member }, (params) => MEMBERS.get(params.member)?.source.close()),
} satisfies AdminRequestGroup<Runtime>;

export const REMOTE_REQUESTS = onceStarted(REQUESTS);

/** Only on the socket for guests. See link/request-batches.ts. */
export const GUEST_REQUESTS = {
  'runtime.requests': batched('traffic', REQUESTS['runtime.request']),
  'runtime.peeksUntil': batched('read', OPERATION_REQUESTS['runtime.peekUntil']),
} satisfies AdminRequestGroup<Runtime>;

/** Makes several calls of one route, and sends each response once it is ready. */
function batched(access: 'traffic' | 'read', route: AdminHandler<Runtime> | undefined): AdminHandler<Runtime> {
  return streamed(access, { requests: list(json()) }, async function* ({ requests }, context: Context) {
    const answer = async (body: unknown): Promise<unknown> => {
      const params = parseJsonInput(String(body));
      const one = route?.answer(isRecord(params) ? params : {}, context);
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
    for (let left = requests.length; left > 0;) {
      if (ready.length === 0) await new Promise<void>((resolve) => (wake = resolve));
      left -= ready.length;
      yield { piece: ready.splice(0) };
    }
  });
}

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
  const store = async (call: unknown, at: number): Promise<Outcome<Stored> | null> => {
    // A record may be stored without its event's id, so a repeat could store it twice.
    if (missingOf !== undefined && Array.isArray(records[at])) return null;
    return await outcomeOf(() => {
      const parsed = eventsIn(call, records[at]);
      const given = Array.isArray(records[at]) ? parsed : parsed.map(encodeLargeStart);
      return host.publishes.store(name, missingOf?.(given) ?? given);
    });
  };
  const stored = await Promise.all(calls.map(store));
  if (host.untilBackedUp === undefined) return stored;
  context.onStored?.();
  return await Promise.all(stored.map((outcome) => outcome && outcomeOf(() => valueIn(outcome)?.response)));
}

/** The topic and the job both need the JSON of a start's data, so we write it once for both (E377). */
function encodeLargeStart(event: EventInit): EventInit {
  const isLargeStart = isUsualStart(event) && jsonCharsOf(event.data) > TEXT_CHARS_MIN;
  const json = isLargeStart ? JSON.stringify(event.data) : '';
  return canStayText(json) ? withTextData(event, json) : event;
}

/** During a stop, the sender may be a running handler on a pool thread. Other events wait for the next process. */
function takesEvents({ host: { refusesCalls, pipelines }, isOwnCall }: Context, name: string): boolean {
  if (!refusesCalls) return true;
  const isHandling = pipelines.status().pipelines.some(hasCalls);
  return isHandling && (isOwnCall === true || !pipelines.isInMemory(name)) && pipelines.admits(name, 'publish');
}

async function* eventsOf(
  host: Runtime,
  name: string,
  resumed: FollowPosition | null,
  signal: AbortSignal,
): AsyncGenerator<EventsPiece> {
  const external = host.pipelines.externalTopic(name);
  if (external === undefined && !host.isInEventLog(name)) return yield* eventsInMemory(host, name, signal);
  let pieces: AsyncIterable<FollowedPiece>;
  if (external === undefined) {
    const open = async () => await (await host.eventLog()).openTopic(name);
    pieces = followTopic({ open, from: resumed ?? (await endOf(await open())), signal });
  } else {
    const from = resumed ?? (await external.end());
    // The subscriber's later calls wait for the first piece, and `follow` may have none until there is an event.
    yield { events: [], gaps: from === null ? [LATE_START] : [], place: from };
    pieces = external.follow(from, signal);
  }
  for await (const { deliveries, gaps, place: reached } of pieces) {
    const seen = (await host.pipelines.decode(name, deliveries)).map(({ event }) => event);
    yield { events: seen, records: recordsJsonOf(seen), gaps, place: reached };
  }
}

async function* eventsInMemory(host: Runtime, name: string, signal: AbortSignal): AsyncGenerator<EventsPiece> {
  const open = ({ onPosition }: FeedOutlet) => host.pipelines.eventsWithPositions(name, onPosition);
  for await (const { items: events, position } of batchesOf(open, signal))
    yield { events, records: recordsJsonOf(events), gaps: [], place: null, position };
}

async function* deliveriesOf(
  host: Runtime,
  name: string,
  options: ConsumerOptions,
  signal: AbortSignal,
): AsyncGenerator<DeliveriesPiece> {
  const source = await host.parts.topics.joinGroup(name, options);
  const warn = (text: string): void => host.warn(`consumer ${options.group} of topic ${name} ${text}`);
  const { unackedMax = PULL_MAX } = options;
  const relayed = new RelayedMember(source, { unackedMax, sessionTimeoutMs: host.sessionTimeoutMs, warn });
  const close = (): Promise<void> => source.close().catch(() => {}); // the event log has closed
  MEMBERS.set(relayed.id, relayed);
  host.consumers.add(relayed, source.ended);
  signal.addEventListener('abort', close, { once: true });
  try {
    // The stop may have begun during the join.
    if (!signal.aborted && !host.consumers.isEnding) yield* relayed.pieces();
  } finally {
    await close();
    MEMBERS.delete(relayed.id);
  }
}
