/**
 * Runs pipelines in a test: the runtime's own code on a virtual clock, with handlers on this thread and znodes in a Map. Time passes only
 * in `advance`, for retries, windows, cron, delays and timeouts. The propagators `log` and `kafka` keep their topics in memory, with
 * the same transactions as on disk. The same configuration, seed and calls give the same events at the same times.
 *
 * The clock waits for files that plugins read and write, but not for their sockets and timers (virtual-clock.ts).
 * Whatever moves a topology's clock waits for those too, while an attempt is running (running-calls.ts).
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { firstValueFrom, type Observable, Subject } from 'rxjs';
import type { DeadLetter } from '../../core/events/contracts.ts';
import type { CloudEvent, EventInit } from '../../core/events/envelope/envelope.ts';
import { streamsMerging } from '../../core/events/plan/outline.ts';
import type { RequestOptions } from '../../core/events/results/reply.ts';
import { noSuchPipeline } from '../../core/events/results/unknown-pipeline.ts';
import type { Plugin } from '../../core/hooks/define.ts';
import type { PluginLog } from '../../core/hooks/steps.ts';
import { sectionOfTables, type TableDefinition } from '../../core/hooks/table-definition.ts';
import {
  type EventInitOf,
  type ReplyOf,
  readReply,
  type TopicRef,
  topicName,
  writeEvent,
  writeEvents,
} from '../../core/hooks/topic-definition.ts';
import { noticesMember } from '../../core/kit/findings/notice.ts';
import { checkOptionNames } from '../../core/kit/option-names.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { CoordinatedOperations } from '../app/calls/coordination/coordinated-operations.ts';
import { Coordinator } from '../app/calls/coordination/coordinator.ts';
import { LocalCalls } from '../app/calls/operations/local-calls.ts';
import type { OperationHost } from '../app/calls/operations/operation.ts';
import {
  type FeedName,
  type ItemOf,
  OPERATIONS,
  type OperationName,
  type ParamsOf,
  type PerformArgs,
  type ResultOf,
} from '../app/calls/operations/table.ts';
import { ZnodeHost } from '../app/calls/operations/znode-host.ts';
import { SECTIONS } from '../app/config/configuration.ts';
import { withDefinitions } from '../app/config/definitions.ts';
import { withoutSettings } from '../app/config/environment.ts';
import { loadConfig } from '../app/config/load.ts';
import { findingsOf } from '../app/services/health/findings.ts';
import { definitionsAmong, readHandler, withHandlers } from '../app/start/define-app/app-config.ts';
import type { Seams } from '../events/shared/seams.ts';
import { parentsOf } from '../events/shared/znodes.ts';
import type { ConsumeBatch, ConsumeOptions, ConsumeResult, ConsumerOptions, ConsumeWork } from '../events/topics.ts';
import { checkConsume, consume, OpenConsumers, openBrokerGroups } from '../events/topics.ts';
import { topologyStoreDirectory } from '../kit/test-checks.ts';
import type { Config } from '../pipelines/base/config/pipeline-config.ts';
import type { PipelinesStatus } from '../pipelines/base/pipeline-status.ts';
import { checkCall } from '../pipelines/call-options.ts';
import { type Pipelines, startPipelines } from '../pipelines/pipelines.ts';
import { AppTables } from '../tables/app-tables.ts';
import { type InjectedFault, InjectedFaults, type TopologyFault } from './injected-faults.ts';
import { mapRecipes, mapStore } from './map-coordination.ts';
import { historyOf } from './map-history.ts';
import { mapTree, withChildren } from './map-tree.ts';
import { MapZnodes } from './map-znodes.ts';
import { MemoryEventLog } from './memory-event-log.ts';
import { mergesCatalog } from './merges-catalog.ts';
import { RunningCalls } from './running-calls.ts';
import { continuedChance } from './seeded-chance.ts';
import { withStandIns } from './stand-ins.ts';
import { type EarlyParts, TopologyApps } from './topology-apps.ts';
import { type SeenEvent, TopologyRecord } from './topology-record.ts';
import { VirtualClock } from './virtual-clock.ts';
import { type AwaitedRun, WaitReports } from './wait-reports.ts';

/** The options of `testTopology`. It accepts your production configuration. */
export interface TestTopologyOptions {
  /** As in the configuration. For a plugin next to the test file, use `new URL('./own.js', import.meta.url).href`. */
  readonly plugins?: readonly unknown[];
  /** As for `defineApp`: each becomes a pipeline, whose options an entry of `pipelines` with its name can set. Default: none. */
  readonly handlers?: readonly (Plugin | string | URL)[] | undefined;
  /** SQL tables, as for `defineApp`, or as in the configuration. They are in memory, and `timeoutMs` ends no statement. Default: none. */
  readonly tables?: readonly TableDefinition[] | Readonly<Record<string, unknown>> | undefined;
  /** As in the configuration. Default `log`. */
  readonly propagator?: unknown;
  /** As in the configuration. Default: none. */
  readonly topics?: Readonly<Record<string, unknown>> | undefined;
  /** As in the configuration, except that handlers always run with `threads: 0`. */
  readonly pipelines?: readonly unknown[] | undefined;
  /** As in the configuration. Default: none. */
  readonly schemas?: Readonly<Record<string, unknown>>;
  /** As in the configuration. Default: none. */
  readonly limiters?: Readonly<Record<string, unknown>> | undefined;
  /** As in the configuration. Default: off. */
  readonly timeline?: { readonly keepMs?: number } | undefined;
  /** Values for `${env:NAME}` in the configuration, in addition to the process's environment. */
  readonly env?: Readonly<Record<string, string>>;
  /** The integer seed for all randomness, such as jitter and event ids. Default 1. */
  readonly seed?: number;
  /** The base of relative paths, as a path or a `file:` URL. Default: the working directory. */
  readonly directory?: string;
  /** Milliseconds per frame of a marble diagram. Default 10. */
  readonly frameMs?: number;
  /** Topologies and ensembles may share a clock. Default: a new one that starts on 1 January 2024. */
  readonly clock?: VirtualClock;
  /**
   * Initial znodes as strings by path, as in the configuration. To simulate a restart, pass an earlier topology's
   * `znodes`: its durable topics carry over too. Default: none.
   */
  readonly znodes?: MapZnodes | Readonly<Record<string, unknown>>;
  /**
   * How many events per topic are recorded for `events` and `expect`. Both throw if there are more. Default 100,000.
   */
  readonly eventsMax?: number;
  /**
   * For how many real milliseconds the clock waits for an attempt that does real I/O, unless the attempt's timeout is shorter. After that,
   * the attempt counts as hanging, and can time out. With 0, the clock never waits. Default 1,000, which `advance` skips if nothing real
   * is under way.
   *
   * A job that your test holds back with a promise costs this time once for each pipeline. The clock waits for that pipeline again
   * once you publish or change something. A step that waits for the virtual clock should pass its `signal` to `clock.wait`, or
   * that wait counts as real.
   */
  readonly realWaitMs?: number | undefined;
}

/** You may pass your rc file as it is, so every section is an option. */
const OPTIONS = [
  ...Object.keys(SECTIONS),
  ...'handlers env seed directory frameMs clock eventsMax realWaitMs'.split(' '),
];

/**
 * Starts pipelines for a test. Resolves once they are idle, without advancing the clock.
 *
 * It differs from production in these details:
 * - A short job or an eager task is stored before it runs, so a fault at `commit` meets two commits.
 * - Retention and compaction follow virtual time, and count uncompressed events. `keepHandledMs` removes nothing, and `events`
 *   still lists what was removed. A topic keeps at most 1,000,000 events.
 * - A topic's `schema` goes to the topology's own registry. Without `schema`, its data is not checked.
 * - The generator `znode-watch` sees `znodes.put` and `znodes.remove` after `advance(0)`.
 * - Idle time is skipped. Operators tick each virtual second only if one has your own `tick`, an ensemble shares the clock, or a
 *   call waits for its result.
 * @throws ConfigError or PluginError, like `threadkeeper start`; RangeError for an invalid `seed`, `frameMs`, `realWaitMs` or
 * `eventsMax`; Error if something never becomes idle (see `VirtualClock.advance`). Nothing is left running.
 *
 * @example
 * const topology = await testTopology({
 *   pipelines: [{ name: 'ticks', topic: 'ticks', generator: { use: 'interval', options: { everyMs: 1000 } } }],
 * });
 * await topology.advance(3000);
 * topology.events('ticks').map(({ atMs }) => atMs); // → [1000, 2000, 3000]
 * await topology.close();
 */
export async function testTopology(options: TestTopologyOptions): Promise<TestTopology> {
  checkOptionNames('testTopology', options, OPTIONS);
  const { clock = new VirtualClock(), seed = 1, frameMs = 10, realWaitMs, directory } = options;
  checkTimes(frameMs, realWaitMs);
  const record = new TopologyRecord(options.eventsMax);
  const reports = new WaitReports(record);
  reports.checkTimers();
  const faults = new InjectedFaults();
  const startMs = clock.elapsedMs();
  const znodes = options.znodes instanceof MapZnodes ? options.znodes : new MapZnodes();
  const random = continuedChance(znodes, seed);
  const config = await readConfig(options, directory ?? process.cwd(), record.log);
  historyOf(znodes).now = () => Math.floor(clock.now());
  putZnodes(znodes, config.config.znodes);
  const calls = new RunningCalls(clock, realWaitMs, (owner, what) => reports.onHang(owner, what));
  const stopFaults = znodes.interfere((ops) => faults.ofCommit(ops));
  const stop = (): void => {
    stopFaults();
    calls.close();
  };
  const eventLog = new MemoryEventLog(znodes, clock, record.log);
  const znodeHost = new ZnodeHost(mapStore(znodes), record.log);
  const seams: Required<Seams> = { clock, random, log: record.log, startTimer: calls.startTimer };
  let pipelines: Pipelines | null = null;
  eventLog.definitionsOf = (topic) => pipelines && streamsMerging(topic, pipelines.declared);
  const apps = new TopologyApps({ znodes, znodeHost, seams });
  const parts = { clock, startMs, znodes, znodeHost, seams, record, faults, calls, reports, frameMs, eventLog, stop };
  const tables = new AppTables({ storeDirectory: null, restoredFrom: undefined, keepsOthers: false, isPrivate: false });
  let topology: TestTopology | undefined;
  try {
    pipelines = await startPipelines({
      ...config,
      origin: 'the test',
      catalog: mergesCatalog(znodes, eventLog, seams),
      znodes,
      watch: (path) => znodes.watch(path),
      znodeSource: znodeHost,
      tree: mapTree(znodes),
      eventLog,
      brokerGroups: async (own, signal) => openBrokerGroups(withChildren(znodes), own, signal),
      localTopics: eventLog.localTopics(),
      storeDirectory: topologyStoreDirectory(),
      seams,
      onPublished: (topic, events) => {
        record.take(topic, events, clock.elapsedMs() - startMs);
      },
      wrapHandler: (pipeline, handler) => faults.handlerOf(pipeline, handler, calls),
      aroundCall: (pipeline, signal, call) => calls.track(`pipeline ${pipeline}`, signal, call),
      apps: apps.all,
      tables,
      async beforeStart(opened) {
        await tables.open(opened);
        topology = new TestTopology({ ...parts, apps, tables, pipelines: opened, config: config.config });
      },
    });
    tables.start();
    apps.all.start();
    await clock.advance(0);
    // `startPipelines` has called `beforeStart`.
    return topology as TestTopology;
  } catch (error) {
    await pipelines?.close();
    stop();
    throw error;
  }
}

function checkTimes(frameMs: number, realWaitMs = 0): void {
  if (!Number.isSafeInteger(frameMs) || frameMs < 1)
    throw new RangeError(`expected a whole number from 1 as frameMs, found ${frameMs}`);
  if (!(typeof realWaitMs === 'number' && realWaitMs >= 0))
    throw new RangeError(`expected 0 or more milliseconds as realWaitMs, found ${realWaitMs}`);
}

function putZnodes(znodes: MapZnodes, texts: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(texts)) {
    for (const parent of parentsOf(path)) if (znodes.text(parent) === null) znodes.put(parent, '');
    znodes.put(path, text);
  }
}

interface TopologyParts extends EarlyParts {
  readonly clock: VirtualClock;
  /** The clock's elapsed time at the start. */
  readonly startMs: number;
  readonly record: TopologyRecord;
  readonly faults: InjectedFaults;
  readonly calls: RunningCalls;
  readonly reports: WaitReports;
  readonly frameMs: number;
  readonly eventLog: MemoryEventLog;
  readonly pipelines: Pipelines;
  readonly tables: AppTables;
  readonly config: Config;
  readonly apps: TopologyApps;
  readonly stop: () => void;
}

/**
 * Running pipelines on a virtual clock. In the examples, `topology` has a pipeline `ship`, whose handler forwards events from topic
 * `orders` to topic `shipped`, with up to two retries after 100 ms and 200 ms.
 *
 * A change, such as `setState` or `redrive`, advances the clock if it has to wait, and resolves once the pipelines are idle.
 */
export class TestTopology extends CoordinatedOperations {
  readonly clock: VirtualClock;
  readonly znodes: MapZnodes;
  /** The last 10,000 lines that pipelines and plugins have logged. */
  readonly lines: readonly string[];
  readonly #localCalls = new LocalCalls((text) => this.#parts.record.log.warn(text));
  readonly #parts: TopologyParts;
  readonly #host: OperationHost;
  readonly #coordinator: Coordinator;
  readonly #consumers = new OpenConsumers();
  /** Emits after each change, such as a resume. */
  readonly #changes = new Subject<void>();
  /** When the last `play` began. */
  #playedMs: number;

  /** @internal Use `testTopology`. */
  constructor(parts: TopologyParts) {
    super();
    const { pipelines, tables } = parts;
    const status = async () => {
      const { notices = [], ...own } = this.status();
      const facts = { replicas: [], pipelines: own, ...tables.status(), plugins: await pipelines.health() };
      return { ...facts, findings: findingsOf(facts), ...noticesMember(notices) };
    };
    this.#host = { pipelines, tables, status, znodeHost: async () => parts.znodeHost };
    this.#parts = parts;
    this.clock = parts.clock;
    this.znodes = parts.znodes;
    this.lines = parts.record.lines;
    this.#playedMs = parts.startMs;
    this.#coordinator = new Coordinator({
      perform: (name, params) => this.perform(name, params),
      observe: (name, params) => this.observe(name, params),
      isHost: () => true,
      openRecipes: async () => mapRecipes(parts.znodes),
      pipelines: () => parts.config.pipelines,
      seams: parts.seams,
    });
    const consume = this.consume.bind(this);
    parts.apps.connect({ pipelines, tables, status, consume, consumers: this.#consumers, join: this.#join });
  }

  /**
   * Publishes events. Resolves once the pipelines are idle, without advancing the clock.
   * @throws EventFormatError for an invalid event, or RangeError for a topic without a pipeline. Nothing is published.
   * @throws Error if something never becomes idle (see `advance`)
   *
   * @example
   * await topology.publish('orders', [{ type: 'order', data: { cups: 2 } }]);
   * topology.events('shipped').map(({ event }) => event.data); // → [{ cups: 2 }]
   */
  async publish<Topic extends TopicRef>(
    topic: Topic,
    events: EventInitOf<Topic> | readonly EventInitOf<Topic>[],
  ): Promise<void> {
    this.#onNewWork();
    const { pipelines } = this.#parts;
    const name = topicName(topic);
    await pipelines.store(name, await writeEvents(topic, pipelines.copyFor(name, events)));
    await this.#runDueWork();
  }

  /** @internal For the handle of a job or a workflow, which names its events before it publishes them. */
  protected newEventId(): string {
    return this.#parts.pipelines.services.topics.newId();
  }

  /** @internal For a handle's `check`, which needs the options of its workflow. */
  protected get configuredPipelines() {
    return this.#parts.pipelines.config.pipelines;
  }

  /** @internal For the handle of a job or a workflow, which otherwise turns large data into text. */
  protected keepsInstances(topic: string): boolean {
    return this.#parts.pipelines.keepsInstances(topic);
  }

  /** @internal For such a handle, whose `get` must not move the clock. */
  protected hasVirtualClock(): boolean {
    return true;
  }

  /** @internal For such a handle, whose `result` must not wait in silence. */
  protected watchResult(run: AwaitedRun, result: Promise<unknown>): void {
    void this.#parts.reports.watch(this, run, result);
  }

  /**
   * Advances the clock, and runs everything that is due on the way. While an attempt waits for something real, such as a mock server,
   * the clock stands still, for `realWaitMs` at most.
   * @throws RangeError for a negative time; Error if something never becomes idle (see `VirtualClock.advance`)
   *
   * @example
   * topology.fail('ship', { at: 'handler' });
   * await topology.publish('orders', [{ type: 'order' }]);
   * topology.events('shipped').length; // → 0
   * await topology.advance(100);
   * topology.events('shipped').length; // → 1
   */
  async advance(ms: number): Promise<void> {
    this.#parts.reports.checkTimers();
    await this.#parts.calls.advance(ms);
    await this.#measureNotices();
  }

  /**
   * Publishes events from a marble diagram that starts now, and advances the clock. Each character or group is one
   * frame of `frameMs` (10 ms). `-` publishes nothing, a letter or digit publishes one event, and `(ab)` publishes two
   * at once. Spaces are ignored, and a final `|` is optional.
   * @param values  the event for each marble; default: an event with the marble as its type
   * @throws SyntaxError for an invalid diagram; the errors of `publish` and `advance`
   *
   * @example
   * await topology.play('orders', 'a-(bb)', { a: { type: 'order', data: 1 }, b: { type: 'order', data: 2 } });
   * topology.events('orders').map(({ atMs, event }) => [atMs, event.data]); // → [[0, 1], [20, 2], [20, 2]]
   */
  async play(topic: string, marbles: string, values: Readonly<Record<string, EventInit>> = {}): Promise<void> {
    const { frames } = parseMarbles(marbles);
    this.#playedMs = this.clock.elapsedMs();
    for (const events of frames) {
      const published = [...events].map((marble) => values[marble] ?? { type: marble });
      if (published.length > 0) await this.publish(topic, published);
      await this.advance(this.#parts.frameMs);
    }
  }

  /**
   * Checks a topic's events against a marble diagram. The diagram starts where the last `play` started, or else at the
   * topology's start. The clock first advances to the end of the diagram. `(ab)` means two events in the same frame. A
   * final `|` forbids later events; without it, they are ignored.
   * @param values  the attributes that an event must have to match each marble; default: the marble as its type
   * @throws Error that shows both diagrams, with `?` for an event that matches no marble
   * @throws SyntaxError for an invalid diagram; RangeError as in `events`
   *
   * @example
   * topology.fail('ship', { at: 'handler' });
   * await topology.play('orders', 'a----------b');
   * await topology.expect('shipped', '----------ab|');
   */
  async expect(
    topic: string,
    marbles: string,
    values: Readonly<Record<string, Partial<EventInit>>> = {},
  ): Promise<void> {
    const { frameMs, startMs } = this.#parts;
    const expected = parseMarbles(marbles);
    const leftMs = this.#playedMs + expected.frames.length * frameMs - 1 - this.clock.elapsedMs();
    if (leftMs > 0) await this.advance(leftMs);
    const offsetMs = this.#playedMs - startMs;
    const seen = this.events(topic).map(({ atMs, event }) => ({
      frame: Math.floor((atMs - offsetMs) / frameMs),
      marble: marbleOf(event, values),
    }));
    const [wanted, found] = [drawMarbles(expected), drawMarbles(diagramOf(seen, expected))];
    if (wanted !== found) {
      this.#parts.reports.onFailure(`topic ${topic} does not match`);
      throw new Error(`topic ${topic} does not match\n  expected  ${wanted}\n  found     ${found}`);
    }
  }

  /**
   * Injects a fault: a handler that throws or hangs, or a transaction whose request or reply is lost. Several faults occur in the order in
   * which they were injected.
   * @returns the fault's state. Assert on `hits` to make sure that the fault really fired.
   * @throws RangeError if the pipeline is unknown or has no handler, `times` is invalid, or 1000 faults are pending
   *
   * @example
   * const fault = topology.fail('ship', { at: 'handler', times: 2, when: ({ type }) => type === 'order' });
   * await topology.publish('orders', [{ type: 'order' }]);
   * await topology.advance(300);
   * fault.hits; // → 2
   * topology.events('shipped').map(({ atMs }) => atMs); // → [300]
   */
  fail(pipeline: string, fault: TopologyFault): InjectedFault {
    const { pipelines } = this.#parts.config;
    const found = pipelines.find(({ name }) => name === pipeline);
    const names = pipelines.map(({ name }) => name).join(', ') || 'none';
    if (found === undefined) throw noSuchPipeline(pipeline, `pipelines: ${names}`);
    if (fault.at === 'handler' && found.handler === null) throw new RangeError(`pipeline ${pipeline} has no handler`);
    return this.#parts.faults.add({ pipeline, storedName: found.storedName, topic: found.topic }, fault);
  }

  /**
   * Returns a topic's events since the start or the last `forget`, in order, with their data as it was published.
   * @throws RangeError for a topic without a pipeline, or with more than `eventsMax` (100,000) events
   *
   * @example
   * await topology.publish('orders', [{ type: 'order', id: 'a' }]);
   * topology.events('orders').map(({ atMs, event }) => [atMs, event.id]); // → [[0, 'a']]
   */
  events<Topic extends TopicRef>(ref: Topic): readonly SeenEvent<EventInitOf<Topic>['data']>[] {
    const topic = topicName(ref);
    const { pipelines, record } = this.#parts;
    if (!pipelines.hasTopic(topic)) throw new RangeError(`no pipeline uses topic ${topic}`);
    pipelines.checkStored(topic);
    // Publishers that use the definition have validated this data.
    return record.eventsOf(topic) as readonly SeenEvent<EventInitOf<Topic>['data']>[];
  }

  /**
   * Like `Runtime.consume`, for a topic with the propagator `log` or `kafka`. A batch waits on the virtual clock, and a group has one
   * subscription at a time.
   *
   * @example
   * const shop = await testTopology({ topics: { orders: {} } });
   * const sizes = [];
   * shop.consume('orders', { group: 'bulk', batch: { max: 500, ms: 1000 } }, (events) => sizes.push(events.length)).subscribe();
   * await shop.publish('orders', [{ type: 'order' }, { type: 'order' }]);
   * await shop.advance(1000);
   * sizes; // → [2]
   * await shop.close();
   */
  consume<Topic extends TopicRef, Result, Batch extends ConsumeBatch | undefined = undefined>(
    topic: Topic,
    options: ConsumeOptions<Batch>,
    work: ConsumeWork<Topic, Batch, Result>,
  ): Observable<ConsumeResult<Result>> {
    const { clock, pipelines, record } = this.#parts;
    this.#consumers.ownerHooks = () => pipelines.loader.hooks;
    const warn = (text: string, stack?: string): void => record.log.warn(text, stack);
    checkConsume(options, work);
    const tracked: ConsumeWork<Topic, Batch, Promise<Awaited<Result>>> = (events, context) =>
      this.#parts.calls.track(`consumer ${options.group}`, context.signal, () => work(events, context));
    return consume(
      { consumers: this.#consumers, clock, join: this.#join, warn },
      topic,
      options,
      tracked,
    ) as Observable<ConsumeResult<Result>>;
  }

  readonly #join = async (name: string, given: ConsumerOptions) => {
    const { eventLog, pipelines } = this.#parts;
    pipelines.checkStored(name);
    const source = await eventLog.join(name, given, (pulled) => pipelines.decode(name, pulled));
    const life = pipelines.events(name).subscribe({ complete: source.end });
    void source.ended.then(() => life.unsubscribe());
    return source;
  };

  /**
   * Clears the recorded events and log lines, so that a long test stays below `eventsMax`. The pipelines are not
   * affected.
   *
   * @example
   * await topology.publish('orders', [{ type: 'order' }]);
   * topology.forget();
   * topology.events('orders'); // → []
   */
  forget(): void {
    this.#parts.record.forget();
  }

  /**
   * The last 1000 dead letters of one pipeline or of each pipeline, oldest first.
   * @throws RangeError for an unknown pipeline
   *
   * @example
   * topology.fail('ship', { at: 'handler', times: 3 });
   * await topology.publish('orders', [{ type: 'order' }]);
   * await topology.advance(1000);
   * topology.deadLetters('ship').map(({ attempts, event }) => [attempts, event.type]); // → [[3, 'order']]
   */
  deadLetters(pipeline?: string): readonly DeadLetter[] {
    return this.#parts.pipelines.deadLetters(pipeline);
  }

  /**
   * Like `runtime.request`. Advances the clock until the reply arrives or the request times out. While a handler
   * waits for something real, such as a mock server, the clock stands still, for `realWaitMs` at most.
   *
   * @example
   * topology.fail('ship', { at: 'handler' });
   * await topology.request('orders', { type: 'order' }); // → undefined
   * topology.events('shipped').map(({ atMs }) => atMs); // → [100]
   */
  async request<Topic extends TopicRef>(
    topic: Topic,
    event: EventInitOf<Topic>,
    options: RequestOptions = {},
  ): Promise<ReplyOf<Topic>> {
    checkCall('request', options);
    this.#onNewWork();
    const { pipelines } = this.#parts;
    const name = topicName(topic);
    const reply = pipelines.ask(name, await writeEvent(topic, pipelines.copyFor(name, event)), options);
    return await readReply(topic, await this.#advanceUntilSettled(reply));
  }

  /** @internal */
  protected async perform<Name extends OperationName>(...args: PerformArgs<Name>): Promise<ResultOf<Name>> {
    const [name, params] = args;
    const run = () => this.#localCalls.perform(this.#host, ...args);
    const { access, isLong } = OPERATIONS[name];
    // A table's build takes no virtual time.
    const advances = isLong === true && name !== 'query';
    if (access === 'read') return await (advances ? this.#advanceUntilSettled(run()) : run());
    this.#onNewWork();
    // The clock must not run while the code loads.
    if (name === 'erase') await import('../pipelines/operations/maintenance/erase.ts');
    if (name === 'backfill') await import('../streams/backfill/backfill.ts');
    if (name === 'reprocess') await import('../pipelines/operations/reprocess/reprocessing.ts');
    const result = await this.#advanceUntilSettled(run(), () => this.#waitsForResume(name, params));
    await this.#runDueWork();
    this.#changes.next();
    return result;
  }

  #waitsForResume(operation: OperationName, params: unknown): boolean {
    const { command, pipeline } = propertiesOf(params);
    if (operation !== 'commandRuns' || command !== 'retry') return false;
    return this.#parts.pipelines.statuses
      .known()
      .pipelines.some(({ name, state }) => name === pipeline && state === 'paused');
  }

  /** @internal */
  protected observe<Name extends FeedName>(name: Name, params: ParamsOf<Name>): Observable<ItemOf<Name>> {
    return this.#localCalls.observe(name, params, this.#host);
  }

  /** @internal */
  protected async coordinator(): Promise<Coordinator> {
    return this.#coordinator;
  }

  /** @internal */
  protected override get seams(): Required<Seams> {
    return this.#parts.seams;
  }

  #onNewWork(): void {
    this.#parts.reports.checkTimers();
    this.#parts.calls.forgetHangs();
  }

  async #runDueWork(): Promise<void> {
    if (!this.#parts.calls.isInside) await this.clock.advance(0);
    await this.#measureNotices();
  }

  /** `status` cannot wait for it. A measurement that needs the clock, as in an outage, must not hold up the test. */
  async #measureNotices(): Promise<void> {
    if (!this.#parts.calls.isInside) await Promise.race([this.#parts.pipelines.services.notices.measure(), nextTurn()]);
  }

  /** @param needsChange  whether time alone cannot settle the promise. The clock would then run forever, so the test gets it back */
  async #advanceUntilSettled<Value>(promise: Promise<Value>, needsChange = () => false): Promise<Value> {
    let isOver = false;
    const over = Promise.allSettled([promise]).then(([outcome]) => {
      isOver = true;
      if (outcome.status === 'rejected') this.#parts.reports.onRejection(outcome.reason);
    });
    const { calls } = this.#parts;
    for (;;) {
      const advancing = calls.advance(Number.MAX_SAFE_INTEGER, () => isOver || needsChange());
      await (calls.isInside ? Promise.race([advancing, promise]) : advancing);
      if (isOver || !needsChange()) return await promise;
      await Promise.race([over, firstValueFrom(this.#changes)]);
    }
  }

  /**
   * The status of all pipelines and topics, as plain data.
   *
   * @example
   * await topology.publish('orders', [{ type: 'order' }]);
   * topology.status().pipelines.map(({ name, handled }) => [name, handled]); // → [['ship', 1], ['shipped', 0]]
   */
  status(): PipelinesStatus {
    const { pipelines, eventLog } = this.#parts;
    const status = pipelines.status();
    return { ...status, ...noticesMember([...(status.notices ?? []), ...eventLog.notices.current()]) };
  }

  /**
   * Stops the pipelines without draining them. The clock and the znodes stay usable. Idempotent.
   *
   * @example
   * await topology.close();
   * const next = await testTopology({ znodes: topology.znodes, pipelines: [{ name: 'p', topic: 'orders' }] });
   * await next.close();
   */
  async close(): Promise<void> {
    // Not awaited: the clock stands still, so a lock's work might never end.
    void this.#coordinator.interrupt();
    this.#parts.apps.interrupt();
    await Promise.all([this.#consumers.finish('all'), this.#parts.pipelines.close()]);
    this.#parts.stop();
  }

  /** Calls `close`, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}

async function readConfig(
  {
    plugins = [],
    handlers,
    propagator = handlers && 'log',
    topics,
    pipelines = [],
    schemas = {},
    tables,
    limiters,
    timeline,
    znodes = {},
    env = {},
  }: TestTopologyOptions,
  directory: string,
  log: PluginLog,
): Promise<{ readonly config: Config; readonly directory: string }> {
  const cwd = directory.startsWith('file:') ? fileURLToPath(directory) : directory;
  const listed = await Promise.all((handlers ?? []).map((one) => readHandler(one, cwd)));
  const content = {
    // A topology has no `strict` option, and must accept a configuration that turns it off.
    strict: false,
    plugins,
    propagator,
    topics,
    pipelines: handlers ? withHandlers(pipelines, listed) : pipelines,
    schemas,
    tables: Array.isArray(tables) ? sectionOfTables(tables, 'testTopology') : tables,
    limiters,
    timeline,
    znodes: znodes instanceof MapZnodes ? {} : znodes,
  };
  const inline = withDefinitions(content, definitionsAmong(listed));
  const loaded = await loadConfig({ inline, env: withoutSettings({ ...process.env, ...env }), cwd });
  return { config: await withStandIns(loaded.config, log), directory: loaded.directory };
}

function marbleOf(event: CloudEvent, values: Readonly<Record<string, Partial<EventInit>>>): string {
  const attributes = new Map<string, unknown>(Object.entries(event));
  const found = Object.entries(values).find(([, value]) => {
    return Object.entries(value).every(([key, wanted]) => isDeepStrictEqual(attributes.get(key), wanted));
  });
  if (found !== undefined) return found[0];
  return /^\w$/.test(event.type) && !Object.hasOwn(values, event.type) ? event.type : '?';
}

/**
 * Marble diagrams, which show events over time: `a-b--(cd)|`. Each character is a frame: `-` without an event, a letter or digit with
 * one. A group in parentheses is one frame with several events. `|` may follow the last frame: no more events come. Spaces are ignored.
 */
interface Diagram {
  /** The events of each frame, in order. */
  readonly frames: readonly string[];
  /** Whether no more events may follow. */
  readonly ends: boolean;
}

const TOKEN = /-|\w|\((\w+)\)/y;

/** @throws SyntaxError that names the place */
function parseMarbles(marbles: string): Diagram {
  const text = marbles.replaceAll(' ', '');
  const ends = text.endsWith('|');
  const end = ends ? text.length - 1 : text.length;
  const frames: string[] = [];
  for (let at = 0; at < end;) {
    TOKEN.lastIndex = at;
    const token = TOKEN.exec(text);
    if (token === null) {
      throw new SyntaxError(`marbles "${marbles}" have no frame at "${text.slice(at)}": expected -, a letter or (ab)`);
    }
    frames.push(token[0] === '-' ? '' : (token[1] ?? token[0]));
    at += token[0].length;
  }
  return { frames, ends };
}

/** The diagram as text, in a normal form: `a(b)` becomes `ab`. */
function drawMarbles({ frames, ends }: Diagram): string {
  const drawn = frames.map((events) => (events.length > 1 ? `(${events})` : events || '-')).join('');
  return ends ? `${drawn}|` : drawn;
}

/** The seen events as a diagram as long as `like`, or longer if `like` ends and more events follow. */
function diagramOf(seen: readonly { readonly frame: number; readonly marble: string }[], like: Diagram): Diagram {
  const { length } = like.frames;
  const shown = seen.filter(({ frame }) => frame >= 0 && (like.ends || frame < length));
  const count = Math.max(length, ...shown.map(({ frame }) => frame + 1));
  const frames = Array.from({ length: count }, (): string => '');
  for (const { frame, marble } of shown) frames[frame] = `${frames[frame] ?? ''}${marble}`;
  return { frames, ends: like.ends };
}
