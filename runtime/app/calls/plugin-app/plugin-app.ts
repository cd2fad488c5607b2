/**
 * The `app` in a plugin's `apply`. It passes calls to the runtime that has loaded the plugin, on the same thread, so it needs no
 * connection and is the same however that runtime was started. app-gate.ts decides when they pass.
 */

import type { DeadLetter } from '../../../../core/events/contracts.ts';
import { copyGiven } from '../../../../core/events/envelope/data-copy.ts';
import type { RequestOptions } from '../../../../core/events/results/reply.ts';
import type { StateUpdate, StateUpdatesOptions } from '../../../../core/events/state/state-updates.ts';
import { type PipelineRef, pipelineName } from '../../../../core/hooks/pipeline-ref.ts';
import {
  type EventInitOf,
  type EventOf,
  type ReplyOf,
  type TopicRef,
  topicName,
} from '../../../../core/hooks/topic-definition.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { ObservableClient } from '../../../client/observable-client.ts';
import type { ClientOptions } from '../../../client/options.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { DeliveryOf, EventConsumer } from '../../../events/topics.ts';
import {
  type ConsumeBatch,
  type ConsumeOptions,
  type ConsumeResult,
  type ConsumerOptions,
  type ConsumeWork,
  checkConsume,
} from '../../../events/topics.ts';
import type { Log } from '../../../kit/logger.ts';
import type { Observable } from '../../../kit/rxjs.ts';
import type { AppControl } from '../../../pipelines/base/plugins/plugin-apps.ts';
import { checkCall } from '../../../pipelines/call-options.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import type { RuntimeStatus } from '../../services/health/runtime-status.ts';
import type { EventsOptions } from '../../services/observers/typed-events.ts';
import { CoordinatedOperations } from '../coordination/coordinated-operations.ts';
import type { Coordinator } from '../coordination/coordinator.ts';
import { type AppPageOptions, checkPageOptions } from '../operations/page-options.ts';
import { requestAfterWait } from '../operations/start-wait.ts';
import type { FeedName, ItemOf, OperationName, ParamsOf, PerformArgs, ResultOf } from '../operations/table.ts';
import { AppGate } from './app-gate.ts';

type TopicCall = 'publish' | 'request' | 'events' | 'consume' | 'consumer';
/** Beside `close`, these are only for `runsOf`. */
type HiddenCall = 'close' | `peek${string}` | 'pauseAbsent' | 'removeRuns' | `commandRun${string}`;

// `core` cannot import these types, so it declares the interface without members.
declare module '../../../../core/hooks/define.ts' {
  interface PluginApp extends Omit<AppOfPlugin, HiddenCall> {}
}

/** What a runtime or a test topology gives to the apps of its plugins. */
export interface AppTarget {
  readonly topics: Pick<AppOfPlugin, TopicCall>;
  readonly seams: Required<Seams>;
  readonly log: Log;
  perform<Name extends OperationName>(...args: PerformArgs<Name>): Promise<ResultOf<Name>>;
  observe<Name extends FeedName>(name: Name, params: ParamsOf<Name>): Observable<ItemOf<Name>>;
  /** It works before the start. */
  coordinator(): Promise<Coordinator>;
  /** Null before the start. */
  pipelines(): Pipelines | null;
  /** Whether `events` reads this topic from its storage, and not as it is published. */
  isReadBack(topic: string): boolean;
  servePage(request: Request, options: AppPageOptions): Promise<Response>;
  /** Only a test topology has it, whose ids follow from its seed. */
  newEventId?(): string | undefined;
}

export function createPluginApp(plugin: string, target: AppTarget): AppControl {
  const gate = new AppGate(plugin, target.seams);
  return {
    app: new AppOfPlugin(target, gate),
    enter: (phase) => gate.enter(phase),
    untilDelivered: () => gate.untilDelivered(),
    onReplaced: () => gate.onReplaced(),
    problem: () => gate.problem,
  };
}

class AppOfPlugin extends CoordinatedOperations {
  readonly #target: AppTarget;
  readonly #gate: AppGate;

  constructor(target: AppTarget, gate: AppGate) {
    super();
    this.hostLog = target.log;
    this.#target = target;
    this.#gate = gate;
  }

  async publish<Topic extends TopicRef>(
    topic: Topic,
    events: EventInitOf<Topic> | readonly EventInitOf<Topic>[],
  ): Promise<void> {
    const kept = this.#kept(events);
    await this.#gate.call(() => this.#target.topics.publish(topic, kept));
  }

  async request<Topic extends TopicRef>(
    topic: Topic,
    event: EventInitOf<Topic>,
    options: RequestOptions = {},
  ): Promise<ReplyOf<Topic>> {
    checkCall('request', options);
    const kept = this.#kept(event);
    const send = (started: () => RequestOptions) =>
      this.#gate.call(() => this.#target.topics.request(topic, kept, started()));
    if (!this.#gate.holdsCalls) return await send(() => options);
    return await requestAfterWait({ ...options }, 'the app did not start', send);
  }

  /** Like `Runtime.events`. */
  events<Topic extends TopicRef>(topic: Topic, options: EventsOptions = {}): Observable<EventOf<Topic>> {
    checkCall('events', options);
    const name = topicName(topic);
    return this.#observable(`topic ${name}`, () => {
      const events = this.#target.topics.events(topic, options);
      // A definition's schema may be asynchronous.
      const mayLag = typeof topic !== 'string' || this.#target.isReadBack(name);
      return this.#gate.readToEnd(events, mayLag ? name : null);
    });
  }

  /** Like `Runtime.consume`. */
  consume<Topic extends TopicRef, Result, Batch extends ConsumeBatch | undefined = undefined>(
    topic: Topic,
    options: ConsumeOptions<Batch>,
    work: ConsumeWork<Topic, Batch, Result>,
  ): Observable<ConsumeResult<Result>> {
    checkConsume(options, work);
    return this.#observable(`consumer ${options.group}`, () => this.#target.topics.consume(topic, options, work));
  }

  /** Like `Runtime.consumer`. */
  consumer<Topic extends TopicRef>(topic: Topic, options: ConsumerOptions): Promise<EventConsumer<DeliveryOf<Topic>>> {
    return this.#gate.call(() => this.#target.topics.consumer(topic, options));
  }

  /** Like `App.client`. */
  client(options: ClientOptions = {}): Promise<ObservableClient> {
    return this.#gate.call(async () => await (await this.coordinator()).client(options));
  }

  /** Like `App.page`. */
  page(options: AppPageOptions): (request: Request) => Promise<Response> {
    checkPageOptions(options);
    return (request) => this.#gate.call(() => this.#target.servePage(request, options));
  }

  /** Like `Runtime.status`. */
  status(): Promise<RuntimeStatus> {
    return this.perform('status', {});
  }

  deadLetters(pipeline?: string): Promise<readonly DeadLetter[]> {
    return this.perform('deadLetters', { pipeline });
  }

  async close(): Promise<void> {
    throw new TypeError('a plugin cannot close its app, which stops with the process');
  }

  /** Like `App.states$`. */
  override states$<State = unknown>(
    pipeline: PipelineRef<State>,
    options?: StateUpdatesOptions,
  ): Observable<StateUpdate<State>> {
    return this.#gate.guarded(`pipeline ${pipelineName(pipeline)}`, super.states$<State>(pipeline, options));
  }

  /** Like `App.leader`. */
  /** @internal */
  protected override followingRows<Rows>(rows: Observable<Rows>): Observable<Rows> {
    return this.#gate.guarded('a live query', rows);
  }

  override leader(path: string): Observable<boolean> {
    const changes = super.leader(path);
    return this.#observable(`election ${path}`, () => changes, false);
  }

  /** Like `App.members`. */
  override members<Data = unknown>(path: string, options?: { readonly as?: Data | Observable<Data> }) {
    const lists = super.members(path, options);
    return this.#observable(`group ${path}`, () => lists);
  }

  /** @internal */
  protected override watching<Item>(path: string, values: Observable<Item>): Observable<Item> {
    return this.#observable(`the watch of ${path}`, () => values);
  }

  /** @internal */
  protected override guardCall<Result>(
    call: () => Promise<Result>,
    early?: (runtime: CoordinatedOperations) => Promise<Result>,
  ): Promise<Result> {
    return early === undefined ? this.#gate.call(call) : early(this);
  }

  /** @internal */
  protected coordinator(): Promise<Coordinator> {
    return this.#target.coordinator();
  }

  /** @internal */
  protected override get seams(): Required<Seams> {
    return this.#target.seams;
  }

  /** @internal */
  protected perform<Name extends OperationName>(...args: PerformArgs<Name>): Promise<ResultOf<Name>> {
    return this.#gate.call(() => this.#target.perform(...args));
  }

  /** @internal */
  protected observe<Name extends FeedName>(name: Name, params: ParamsOf<Name>): Observable<ItemOf<Name>> {
    return this.#observable(`pipeline ${propertiesOf(params).pipeline}`, () => this.#target.observe(name, params));
  }

  /** @internal For `runsOf`. */
  protected get configuredPipelines() {
    return this.#target.pipelines()?.config.pipelines;
  }

  /** @internal For `runsOf`. */
  protected keepsInstances(topic: string): boolean {
    return this.#target.pipelines()?.keepsInstances(topic) === true;
  }

  /** @internal For `runsOf`. */
  protected newEventId(): string | undefined {
    return this.#target.newEventId?.();
  }

  #observable<Item>(what: string, create: () => Observable<Item>, last?: Item): Observable<Item> {
    return this.#gate.guarded(what, this.#gate.whileRunning(create, last));
  }

  /** The runtime would copy the data of a waiting call too late (E376). */
  #kept<Events>(events: Events): Events {
    return this.#gate.holdsCalls ? copyGiven(events) : events;
  }
}
