/**
 * Handlers of typed topics: what the compiler checks, and the same checks at run time.
 *
 * Each emitted event names its own topic, so no single type describes a result. `defineHandler` infers what each method returns, and
 * `EmitsMatch` compares every event in it with its topic.
 */

import type { EmittedEvent, HandlerResult, LaterReply, StatefulResult } from '../events/contracts.ts';
import { type CloudEvent, type EventInit, isRecord } from '../events/envelope/envelope.ts';
import { NonRetryableError } from '../events/results/failure.ts';
import { isLaterReply } from '../events/results/reply.ts';
import { propertiesOf } from '../kit/properties.ts';
import type { ContextLog } from './context-log.ts';
import type { FailedCall, FailureVerdict, Handler, Handling, TaskHandler, Timer } from './steps.ts';
import type { Task, TaskContext, TaskOutcome, TaskSettings } from './tasks.ts';
import {
  andThen,
  EventDataError,
  type EventInitOf,
  type EventOf,
  type Frozen,
  isTopicDefinition,
  type Maybe,
  mapInOrder,
  type ReplyInitOf,
  readEvent,
  type TopicDefinition,
  type TopicRef,
  writeEvent,
  writeReply,
} from './topic-definition.ts';
import type { ZnodeReader } from './znode-definition.ts';

interface Emitting {
  readonly events?:
    | readonly { readonly topic: TopicRef; readonly event: EventInit; readonly idFrom?: string | undefined }[]
    | undefined;
}

/** What `handle` and `onTimer` may return. */
export interface TypedResult<State = unknown, Topic = string>
  extends Omit<StatefulResult<State | Frozen<State>>, 'events' | 'reply' | 'replies'>,
    Emitting {
  /** The value that a request for this event resolves with. */
  readonly reply?: ReplyInitOf<Topic> | undefined;
  /** Replies to earlier requests, whose handler called `replyLater`. */
  readonly replies?: readonly LaterReply<ReplyInitOf<Topic>>[] | undefined;
}

export interface TypedBatchResult
  extends Omit<HandlerResult, 'events' | 'reply'>,
    Emitting,
    Pick<StatefulResult, 'replies'> {}

interface LooseItem {
  readonly topic?: TopicRef | undefined;
  readonly event?:
    | { readonly [Name in keyof EventInit as Exclude<Name, 'partitionKey'>]?: EventInit[Name] }
    | undefined;
  readonly idFrom?: string | undefined;
}

/** A result whose events may be misspelt. A broken constraint gives a long error about `create`, so `EmitsMatch` reports that instead. */
export type MayMisspell<Result> = Omit<Result, 'events'> & {
  readonly events?: readonly LooseItem[] | undefined;
  readonly event?: unknown;
};

// biome-ignore lint/suspicious/noConfusingVoidType: a function without a return statement returns void, not undefined
type Returned<Result> = Result | undefined | void | Promise<Result | undefined | void>;

/** A `Handling` whose event is typed by a topic. */
export type HandlingOf<Topic, State = unknown> = Handling<State> & { readonly event: EventOf<Topic> };

/** A `Handler` whose events are typed by a topic. The type parameters `Of…` are its methods' return types. */
export interface TypedHandler<
  Topic = string,
  State = unknown,
  OfEvent = TypedResult<State, Topic>,
  OfTimer = TypedResult<State, Topic>,
  OfBatch = TypedBatchResult,
  OfFailure = TypedResult<State, Topic> & FailureVerdict,
  Access = unknown,
> extends Pick<Handler, 'close'> {
  /** Handles one event. Events with the same key run one at a time, in order. Throwing fails only this event. */
  handle?(event: EventOf<Topic>, handling: HandlingOf<Topic, State> & Access): Returned<OfEvent>;
  /**
   * Handles a batch. Events with the same key are in order. Throwing fails the batch, and its events are retried one by
   * one.
   */
  handleBatch?(events: readonly EventOf<Topic>[], handlings: readonly HandlingOf<Topic>[]): Returned<OfBatch>;
  /** Handles a key's timer. It never overlaps with that key's events, and is retried like them. */
  onTimer?(timer: Timer, handling: Handling<State> & Access): Returned<OfTimer>;
  /**
   * Called once when an event or a timer is given up, if the definition has `failures: true`. Its result is committed with the
   * dead letter. The event is untyped, because the topic's schema may be what rejected it.
   */
  onFailure?(failed: FailedCall, handling: Handling<State> & Access): Returned<OfFailure>;
}

interface TypedTaskMethods<State, OfTask, TaskResult, TaskData, Access> {
  /** Runs a task beside its key, at least once, if the definition has `tasks: true`. It returns JSON. */
  runTask?(
    task: Task<TaskData>,
    context: TaskContext<State> & Pick<ZnodeReader, 'get'> & { readonly log: ContextLog },
  ): TaskResult | Promise<TaskResult>;
  /** Handles a task's outcome. It never overlaps with that key's events, and is retried like them. */
  onTask?(outcome: TaskOutcome<TaskResult, TaskData>, handling: Handling<State> & Access): Returned<OfTask>;
}

/** `runTask` and `onTask`. Only a handler that declares tasks is checked: others may use these names for anything. */
export type TaskMethods<HasTasks, State, OfTask, TaskResult, TaskData, Access> =
  | TypedTaskMethods<State, OfTask, TaskResult, TaskData, Access>
  | ([HasTasks] extends [true] ? never : Pick<Handler, 'close'>);

type Emitted<Result> = Result extends { readonly events?: infer Events } ? ItemOf<Events> : never;
type Requested<Result> = Result extends { readonly tasks?: infer Tasks } ? RequestOf<ValueOf<Tasks>> : never;
type ValueOf<Tasks> = Tasks extends object ? Tasks[keyof Tasks] : never;
type RequestOf<Setting> = Setting extends { readonly request: infer Request } ? Request : never;
type ItemOf<List> = List extends readonly (infer Item)[] ? Item : never;

/** The names that an object sets, without those of an index signature. */
type NamesIn<Value> = keyof { [Name in keyof Value & string as string extends Name ? never : Name]: unknown } & string;

/** In a list of objects, the compiler gives each the names of the others, as `undefined`. */
type IfSet<Value, Name, Fault> = Name extends keyof Value ? ([Value[Name]] extends [undefined] ? never : Fault) : never;

type CapitalFault<Event, Name = NamesIn<Event>> = Name extends string
  ? Name extends Lowercase<Name>
    ? never
    : IfSet<Event, Name, `an emitted event has ${Name}: write ${Lowercase<Name>}, or put it into data`>
  : never;

type FieldFault<Data, Expected, Name = keyof Expected> = Name extends keyof Expected & string
  ? Name extends keyof Data
    ? [Data[Name]] extends [Expected[Name]]
      ? never
      : `a wrong data.${Name}`
    : undefined extends Expected[Name]
      ? never
      : `no data.${Name}`
  : never;

type DataFault<Event, Expected> = Event extends { readonly data: infer Data }
  ? [FieldFault<Data, Expected>] extends [never]
    ? 'wrong data'
    : FieldFault<Data, Expected>
  : 'no data';

type TopicFault<One> = One extends { readonly topic: infer Topic extends TopicDefinition; readonly event: infer Event }
  ? [Event] extends [EventInitOf<Topic>]
    ? never
    : `an emitted event does not match its topic: it has ${DataFault<Event, EventInitOf<Topic>['data']>}`
  : never;

/** One fault is enough, and the second may only follow from the first. */
type FirstOf<First, Second> = [First] extends [never] ? Second : First;

type Fault<One> = unknown extends One
  ? never
  : FirstOf<One extends { readonly event: infer Event } ? CapitalFault<Event> : never, TopicFault<One>>;

/** The compiler infers `LooseItem` itself for a method that returns nothing. */
type ShapeFault<One> = unknown extends One
  ? never
  : One extends { readonly topic: TopicRef; readonly event: { readonly type: string } }
    ? never
    : One extends { readonly topic: TopicRef; readonly event: object }
      ? 'an emitted event has no type'
      : [LooseItem, keyof LooseItem] extends [One, keyof One]
        ? never
        : 'an item of events needs the fields topic and event';

type NameFault<Result> = Result extends { readonly event: infer Given }
  ? unknown extends Given
    ? never
    : [Extract<Given | ItemOf<Given>, { readonly topic: TopicRef; readonly event: object }>] extends [never]
      ? never
      : 'a result has event: write events'
  : never;

type FaultIn<Result> = FirstOf<
  NameFault<Result> | ShapeFault<Emitted<Result>>,
  Fault<Emitted<Result>> | Fault<Requested<Result>>
>;

/** Makes a fault the type of the definition's `name`. An error about the whole definition would fill the screen with its types. */
export type EmitsMatch<Result> = [FaultIn<Result>] extends [never] ? unknown : { readonly name: FaultIn<Result> };

type WrongTasks<Result, Data> = Result extends { readonly tasks?: infer Tasks }
  ? unknown extends Tasks
    ? never
    : Exclude<Tasks, TaskSettings<Data | Frozen<Data>> | undefined>
  : never;

/** Like `EmitsMatch`, for `tasks`. Only a handler that declares them is checked: others may use that name for anything. */
export type TasksMatch<HasTasks, Result, Data> = [HasTasks] extends [true]
  ? [WrongTasks<Result, Data>] extends [never]
    ? unknown
    : { readonly 'a task does not match runTask': { expected: TaskSettings<Data>; found: WrongTasks<Result, Data> } }
  : unknown;

/** Gives a handler the schema's output, and checks its replies. Data that the schema rejects is not retried. */
export function withTopic(handler: TaskHandler, topic: TopicDefinition): TaskHandler {
  const read = (event: CloudEvent): Maybe<CloudEvent> =>
    andThen(readEvent(topic, event), (typed) => {
      if (typed instanceof EventDataError)
        throw Object.assign(new NonRetryableError(`the event ${typed.message}`), { code: 'invalid-event' });
      return typed;
    });
  const checked = <Result>(returned: Maybe<Result>): Maybe<Result> =>
    topic.reply === undefined ? returned : andThen(returned, (result) => withCheckedReplies(result, topic));
  const { handle, handleBatch, onTimer, runTask, onTask, onFailure, close } = handler;
  const typed: TaskHandler = {};
  if (handle !== undefined) {
    typed.handle = (stored, handling) =>
      andThen(read(stored), (event) => checked(handle.call(handler, event, Object.assign(handling, { event }))));
  }
  if (handleBatch !== undefined) {
    typed.handleBatch = (stored, handlings) =>
      andThen(mapInOrder(stored, read), (events) => {
        const own = handlings.map((handling, at) => Object.assign(handling, { event: events[at] }));
        return checked(handleBatch.call(handler, events, own));
      });
  }
  if (onTimer !== undefined) typed.onTimer = (timer, handling) => checked(onTimer.call(handler, timer, handling));
  if (runTask !== undefined) typed.runTask = (task, context) => runTask.call(handler, task, context);
  if (onTask !== undefined) typed.onTask = (outcome, handling) => checked(onTask.call(handler, outcome, handling));
  if (onFailure !== undefined)
    typed.onFailure = (failed, handling) => checked(onFailure.call(handler, failed, handling));
  if (close !== undefined) typed.close = close.bind(handler);
  return typed;
}

function withCheckedReplies<Result>(returned: Result, topic: TopicDefinition): Maybe<Result> {
  return andThen(withCheckedReply(returned, topic), (result) => {
    if (!isRecord(result) || !Array.isArray(result.replies)) return result;
    const check = (one: unknown): Maybe<unknown> => (isLaterReply(one) ? withCheckedReply(one, topic) : one);
    return andThen(mapInOrder(result.replies, check), (replies) => ({ ...result, replies }));
  });
}

function withCheckedReply<Result>(result: Result, topic: TopicDefinition): Maybe<Result> {
  if (!isRecord(result) || result.reply === undefined) return result;
  const { reply: given } = result;
  return refusing('the reply', () => andThen(writeReply(topic, given), (reply) => ({ ...result, reply })));
}

/** Checks the events that a result emits or requests on typed topics, and replaces each definition by its name. */
export function withTopicNames(result: unknown): Maybe<unknown> {
  return andThen(withEventTopics(result), withRequestTopics);
}

function withRequestTopics(result: unknown): Maybe<unknown> {
  if (!isRecord(result) || !isRecord(result.tasks)) return result;
  const { tasks } = result;
  if (!Object.values(tasks).some(hasTypedRequest)) return result;
  const typed = Object.entries(tasks).filter(([, setting]) => hasTypedRequest(setting));
  const named = ([name, setting]: [string, unknown]) =>
    andThen(withTopicName(propertiesOf(setting).request), (request) => [name, { ...propertiesOf(setting), request }]);
  return refusing('a request', () =>
    andThen(mapInOrder(typed, named), (all) => ({ ...result, tasks: { ...tasks, ...Object.fromEntries(all) } })),
  );
}

function hasTypedRequest(setting: unknown): boolean {
  return isTyped(propertiesOf(setting).request);
}

function withTopicName(one: unknown): Maybe<unknown> {
  return isTyped(one)
    ? andThen(writeEvent(one.topic, one.event), (event) => ({ ...one, topic: one.topic.name, event }))
    : one;
}

function withEventTopics(result: unknown): Maybe<unknown> {
  if (!isRecord(result) || !Array.isArray(result.events) || !result.events.some(isTyped)) return result;
  const emitted: readonly unknown[] = result.events;
  return refusing('an emitted event', () =>
    andThen(mapInOrder(emitted, withTopicName), (events) => ({ ...result, events })),
  );
}

function isTyped(emitted: unknown): emitted is Pick<EmittedEvent, 'event'> & { readonly topic: TopicDefinition } {
  return isRecord(emitted) && isTopicDefinition(emitted.topic);
}

/** Names what was rejected: otherwise the failure would read as if the handled event were at fault. */
function refusing<Value>(what: string, check: () => Maybe<Value>): Maybe<Value> {
  const refuse = (error: unknown): never => {
    if (!(error instanceof EventDataError)) throw error;
    // The handler has done its work, and a retry would repeat it.
    throw Object.assign(new TypeError(`${what} ${error.message}`), { retryable: false });
  };
  try {
    const checked = check();
    return checked instanceof Promise ? checked.catch(refuse) : checked;
  } catch (error) {
    return refuse(error);
  }
}
