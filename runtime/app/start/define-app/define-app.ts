/**
 * `defineApp`: a joined runtime that is safe at a module's top level. The object only forwards its calls. The runtime behind it, and
 * the code for that, come with the first call (shared-app.ts).
 */

import type { DeadLetter } from '../../../../core/events/contracts.ts';
import { copyGiven } from '../../../../core/events/envelope/data-copy.ts';
import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import type { RequestOptions } from '../../../../core/events/results/reply.ts';
import { sectionOfTables } from '../../../../core/hooks/table-definition.ts';
import {
  type EventInitOf,
  type EventOf,
  type ReplyOf,
  type TopicRef,
  topicName,
} from '../../../../core/hooks/topic-definition.ts';
import { hasCode, messageOf } from '../../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../../core/kit/option-names.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { ObservableClient } from '../../../client/observable-client.ts';
import type { ClientOptions } from '../../../client/options.ts';
import type { DeliveryOf, EventConsumer } from '../../../events/topics.ts';
import {
  type ConsumeBatch,
  type ConsumeOptions,
  type ConsumeResult,
  type ConsumerOptions,
  type ConsumeWork,
  checkConsume,
} from '../../../events/topics.ts';
import { wallMs } from '../../../kit/clock.ts';
import { inEmptyContext } from '../../../kit/empty-context.ts';
import { endAt } from '../../../kit/end-at.ts';
import { FAKE_TIMERS, hasFakeTimers } from '../../../kit/fake-timers.ts';
import { createLog, type Log, type Logger, logTo } from '../../../kit/logger.ts';
import { type GetZnode, mayHoldUpStart, noteAppCall, phases } from '../../../kit/plugin-phases.ts';
import { Observable } from '../../../kit/rxjs.ts';
import { isPlugin } from '../../../pipelines/base/plugins/is-plugin.ts';
import { checkCall } from '../../../pipelines/call-options.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { CoordinatedOperations } from '../../calls/coordination/coordinated-operations.ts';
import type { Coordinator } from '../../calls/coordination/coordinator.ts';
import { type AppPageOptions, checkPageOptions } from '../../calls/operations/page-options.ts';
import { PublishQueue } from '../../calls/operations/publish-queue.ts';
import { requestAfterWait } from '../../calls/operations/start-wait.ts';
import type { FeedName, ItemOf, OperationName, ParamsOf, ResultOf } from '../../calls/operations/table.ts';
import { OPERATIONS } from '../../calls/operations/table.ts';
import type { RemoteRuntime } from '../../calls/remote/remote-runtime.ts';
import type { AppConfiguration } from '../../config/configuration.ts';
import type { RuntimeStatus } from '../../services/health/runtime-status.ts';
import type { EventsOptions } from '../../services/observers/typed-events.ts';
import { type AppHost, type AppOptions, type AppStartOptions, apps, type Definition, logOf } from './definition.ts';
import { StartHookCalls } from './start-hooks.ts';
import { AppSubscriptions } from './subscriptions.ts';
import { checkAppOptions, lostThreadWarnings } from './unknown-options.ts';
import type { WorkerReader } from './worker-reader.ts';

const FRAMEWORK_COMMAND =
  /[\\/](?:\.bin|node_modules)[\\/](?:next|vite|astro|nitro|nitropack|nuxt|nuxi|@nuxt)(?:[\\/]|$)/;

/**
 * Defines your application's runtime. It returns at once, and opens nothing until its first call or `start()`. Evaluated again, it
 * is the same app for its data directory, with the new handlers.
 *
 * By default, topics are durable, `strict` is on, a new directory gets one replica, no port opens, and SIGTERM or SIGINT stops it gracefully.
 *
 * With `NODE_ENV=production`, a second call is refused if it lacks a handler of the first, so pass all handlers to one call. A
 * second call without handlers and pipelines only makes calls to the running app. An app lacks `forget`, `liveConfig` and
 * `eventLog`, which the runtime of `start` has: use the commands instead.
 * @throws TypeError for an unknown option, or a handler that is neither a plugin nor a file. Other errors come from the first call.
 */
export function defineApp(
  given: Omit<AppOptions, 'config' | 'log'> & {
    readonly config?: AppConfiguration;
    /** A logger such as pino's, or a function that gets each line. Default: the console. */
    readonly log?: Log | Logger;
  } = {},
): App {
  checkAppOptions(given);
  const { log } = given;
  const isLogger = typeof log === 'object' && log !== null;
  if (isLogger && [log.info, log.warn, log.error].some((method) => typeof method !== 'function'))
    throw new TypeError('defineApp: expected a function as log, or a logger with info, warn and error');
  // The handlers complete the configuration before it is checked.
  const options = (isLogger ? { ...given, log: logTo(log) } : given) as AppOptions;
  const { handlers = [], remote } = options;
  // A mistake in the options must not turn a web process into a second worker.
  if (remote && (typeof remote !== 'object' || 'href' in remote))
    throw new TypeError('defineApp: expected { url, password } as remote');
  checkOptionNames('the remote of defineApp', remote || undefined, ['url', 'password', 'ca']);
  const isHandler = (one: unknown): boolean =>
    isPlugin(one) || typeof one === 'string' || typeof propertiesOf(one).href === 'string';
  if (!Array.isArray(handlers)) throw new TypeError('defineApp: expected a list as handlers');
  const wrong = handlers.findIndex((one) => !isHandler(one));
  if (wrong >= 0) {
    const found =
      handlers[wrong] === undefined ? 'undefined (do the two modules import each other?)' : typeof handlers[wrong];
    throw new TypeError(
      `defineApp: handlers[${wrong}]: expected a file, or what defineHandler or defineWorkflow returns, found ${found}`,
    );
  }
  if (options.tables !== undefined) sectionOfTables(options.tables, 'defineApp');
  const definition = { options, number: ++apps().evaluations, evaluatedMs: wallMs() };
  // A handler thread would only repeat the main thread's warnings.
  if (phases.handlerFile === null) for (const text of lostThreadWarnings(options)) logOf(definition)('warn', text);
  noteAppCall();
  phases.inspector?.onApp(options);
  return new App(apps().ownThread?.adopt(definition) ?? definition);
}

/** What `defineApp` returns. Each call starts the app if necessary, and goes to the process that owns the data. */
export class App extends CoordinatedOperations {
  readonly #definition: Definition;
  readonly #publishes = new PublishQueue(
    (topic, events) => this.#with((runtime) => runtime.store(topic, events)),
    'program',
  );
  readonly #subscriptions: AppSubscriptions;
  #hookCalls: StartHookCalls | null = null;
  #host: Promise<AppHost> | null = null;
  /** What `#host` has resolved with. */
  #foundHost: AppHost | null = null;
  /** How many calls wait for the runtime. Later calls must not overtake them. */
  #waitingCalls = 0;
  #hasWarnedOfTimers = false;
  #testFolder: string | undefined;

  /** @internal Use `defineApp`. */
  constructor(definition: Definition) {
    super();
    this.hostLog = definition.options.log;
    this.#definition = definition;
    this.#subscriptions = new AppSubscriptions(definition, () => this.#withHost((host) => host));
    // After a hot reload, timers must not run the old code until the next call.
    if ([...apps().byDataDir.values()].some(({ isRunning }) => isRunning))
      this.#withHost((host) => host.isRunning && this.#reload(host)).catch(() => {}); // that call gets the error
  }

  /**
   * Starts the app, also after `stop`. Call it when your server boots, so that timers fire before the first request. Idempotent.
   * During a framework's build, it does nothing.
   * @throws the errors of `start`; DataDirectoryError for another user's directory, or an incompatible owner.
   * The next call tries again.
   */
  async start(options?: AppStartOptions): Promise<void> {
    checkOptionNames('start', options, ['standby']);
    // A handler thread does not wait, so that `start().then(subscribe)` still belongs to its import.
    if (isBuilding() || phases.handlerFile === 'importing' || phases.inspector !== undefined) return;
    await this.guardCall(() => this.#withHost((host) => host.start(this.#definition, { standby: options?.standby })));
  }

  /**
   * Lets running handlers finish, and leaves the data directory. Later calls are rejected until `start`. Idempotent.
   *
   * It takes these steps, whose time limits add up:
   * - Running calls of `consume` finish, and the work of a `lock` is aborted. Each gets `stopTimeoutMs`.
   * - Running handlers, jobs and steps get `stopTimeoutMs`, and can still publish. Accepted requests get their replies.
   * - Their signals abort, and their events run again at the next start. A call that ignores its signal runs until your process
   *   ends.
   * - Each plugin gets 10 seconds for `drain` and 5 for `stop`, each handler 5 for `close`, and the backup 10 for its last
   *   changes.
   *
   * The backlog waits for the next start. Only topics in memory are drained first.
   * @returns false if an event or a generator did not finish within `stopTimeoutMs`
   */
  async stop(): Promise<boolean> {
    if (this.#host === null && apps().byDataDir.size === 0) return true;
    return await this.guardCall(() =>
      this.#publishes.after(() => this.#withHost((host) => host.stop(this.#definition))),
    );
  }

  /** The same as `stop`. */
  async close(): Promise<void> {
    await this.stop();
  }

  /** Calls `stop`, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  /**
   * Returns a route handler that serves the web page below `base`. Use it for GET and POST.
   *
   * `authorize` gets every request. Return `true`, or a `Response` such as a redirect. Anything else gives 403. The page works in
   * any process of the app, and its charts begin at the first visit. It refuses calls from other origins, so a reverse proxy
   * without HTTPS must keep the `Host` header. Unless a `Request` has a `signal` that aborts when the browser disconnects, a
   * backfill runs to its end.
   * @throws TypeError without `authorize`, or if `base` is not a path
   */
  page(options: AppPageOptions): (request: Request) => Promise<Response> {
    checkPageOptions(options);
    return async (request) => {
      const { servePage } = await import('../../api/page-server/mounted-page.ts');
      return await servePage(request, options, () => this.#with(({ link }) => link));
    };
  }

  publish<Topic extends TopicRef>(
    topic: Topic,
    events: EventInitOf<Topic> | readonly EventInitOf<Topic>[],
  ): Promise<void> {
    return this.#mayWait ? this.#publishCopy(topic, events) : this.#publishes.publish(topic, events);
  }

  async #publishCopy(topic: TopicRef, events: EventInit | readonly EventInit[]): Promise<void> {
    const copy = copyGiven(events);
    await this.guardCall(() => this.#publishes.publish(topic, copy));
  }

  async request<Topic extends TopicRef>(
    topic: Topic,
    event: EventInitOf<Topic>,
    options: RequestOptions = {},
  ): Promise<ReplyOf<Topic>> {
    checkCall('request', options);
    const kept = this.#mayWait ? copyGiven(event) : event;
    const send = (ready: EventInitOf<Topic>, limits: RequestOptions) =>
      requestAfterWait(limits, 'the app did not start', (started) =>
        this.#with((runtime) => runtime.request(topic, ready, started())),
      );
    return await this.guardCall(() => this.#publishes.request(topic, kept, { ...options }, send));
  }

  /** Like `Runtime.events`. Subscribing starts the app. */
  events<Topic extends TopicRef>(topic: Topic, options: EventsOptions = {}): Observable<EventOf<Topic>> {
    checkCall('events', options);
    return this.#deferred((runtime) => runtime.events(topic, options));
  }

  /** Like `Runtime.consume`. Subscribing starts the app. */
  consume<Topic extends TopicRef, Result, Batch extends ConsumeBatch | undefined = undefined>(
    topic: Topic,
    options: ConsumeOptions<Batch>,
    work: ConsumeWork<Topic, Batch, Result>,
  ): Observable<ConsumeResult<Result>> {
    checkConsume(options, work);
    const name = `consumer ${options.group}`;
    return this.#subscriptions.own(name, (replaced) =>
      this.#consuming(`${name} of topic ${topicName(topic)}`, (runtime) =>
        runtime.consumeFor({ until: replaced, evaluation: this.#definition }, topic, options, work),
      ),
    );
  }

  /** Like `Runtime.consumer`. */
  consumer<Topic extends TopicRef>(topic: Topic, options: ConsumerOptions): Promise<EventConsumer<DeliveryOf<Topic>>> {
    return this.guardCall(() => this.#with((runtime) => runtime.consumer(topic, options)));
  }

  /** Like `RemoteRuntime.client`. */
  client(options: ClientOptions = {}): Promise<ObservableClient> {
    return this.guardCall(() => this.#with((runtime) => runtime.client(options)));
  }

  /** @internal */
  protected override owning<Item>(name: string, source: Observable<Item>, idle?: Item): Observable<Item> {
    return this.#subscriptions.own(name, (replaced) => endAt(replaced, source, idle), idle);
  }

  /** @internal */
  protected override guardCall<Result>(
    call: () => Promise<Result>,
    early?: (runtime: Runtime) => Promise<Result>,
    read?: (get: GetZnode) => Promise<Result>,
  ): Promise<Result> {
    if (phases.inspector !== undefined) return phases.inspector.onCall(this.#definition.options, read);
    // On the app's own thread, both can hold: an import that awaits `get` starts the app.
    const checked = phases.handlerFile === 'importing' ? () => this.#startHookCalls().makeInImport(call, read) : call;
    return phases.starting.size === 0 ? checked() : this.#startHookCalls().make(checked, early);
  }

  /** @internal For a handle's `check`. An app that does not run stays that way, and we read from its worker. */
  protected async withoutStart<Result>(
    read: (source: RemoteRuntime | WorkerReader) => Promise<Result>,
  ): Promise<Result> {
    const { options } = this.#definition;
    const { isRunning } = await this.#withHost((host) => host);
    // A handler's thread only makes calls, and a test must not reach the real worker.
    const mayCall = isRunning || phases.handlerFile !== null || this.#testFolder !== undefined;
    if (mayCall || options.remote?.url) return await this.#with(read);
    const { configOfApp, readFromWorker } = await import('./worker-reader.ts');
    return await readFromWorker({ options, loaded: await configOfApp(options) }, read);
  }

  /** @internal */
  protected coordinator(): Promise<Coordinator> {
    return this.#with((runtime) => runtime.coordinator());
  }

  /** Like `Runtime.status`. */
  status(): Promise<RuntimeStatus> {
    return this.perform('status', {});
  }

  deadLetters(pipeline?: string): Promise<readonly DeadLetter[]> {
    return this.perform('deadLetters', { pipeline });
  }

  /** @internal */
  protected perform<Name extends OperationName>(
    name: Name,
    params: ParamsOf<Name>,
    signal?: AbortSignal,
  ): Promise<ResultOf<Name>> {
    const perform = () => this.#with((runtime) => runtime.perform(name, params, signal));
    const { followsPublishes = false } = OPERATIONS[name];
    if (!mayHoldUpStart()) return followsPublishes ? this.#publishes.after(perform) : perform();
    return this.guardCall(followsPublishes ? () => this.#publishes.after(perform) : perform);
  }

  /** @internal */
  protected observe<Name extends FeedName>(name: Name, params: ParamsOf<Name>): Observable<ItemOf<Name>> {
    return this.#deferred((runtime) => runtime.observe(name, params));
  }

  async #reload(host: AppHost): Promise<void> {
    const definition = this.#definition;
    await host.runtimeFor(definition);
    if (apps().subscribed.size === 0) return;
    const { logLeftBehind } = await import('./hot-reload.ts');
    await logLeftBehind(host, { definition, module: undefined, calledMs: definition.evaluatedMs });
  }

  #startHookCalls(): StartHookCalls {
    this.#hookCalls ??= new StartHookCalls(() => this.#withHost((host) => host), logOf(this.#definition));
    return this.#hookCalls;
  }

  #consuming<Item>(subject: string, create: (runtime: RemoteRuntime) => Observable<Item>): Observable<Item> {
    return new Observable((subscriber) => {
      this.#with((runtime) => subscriber.closed || create(runtime).subscribe(subscriber)).catch((error: unknown) => {
        logOf(this.#definition)('warn', `${subject} does not start: ${messageOf(error)}`);
        // After a stop, we complete. With an error, the user's `retry` would subscribe again and again, and keep the process alive.
        if (hasCode(error, 'CLOSED')) subscriber.complete();
        else subscriber.error(error);
      });
    });
  }

  #deferred<Item>(create: (runtime: RemoteRuntime) => Observable<Item>): Observable<Item> {
    return new Observable((subscriber) => {
      this.#with((runtime) => subscriber.closed || create(runtime).subscribe(subscriber)).catch((error: unknown) =>
        subscriber.error(error),
      );
    });
  }

  /** Whether a call may wait before it reaches the runtime, which would then copy its data too late (E376). */
  get #mayWait(): boolean {
    return mayHoldUpStart() || this.#running === undefined;
  }

  /** The runtime, if a call can go to it at once. */
  get #running(): RemoteRuntime | undefined {
    const isCurrent = this.#waitingCalls === 0 && apps().testFolder === this.#testFolder;
    return isCurrent ? this.#foundHost?.runningFor?.(this.#definition) : undefined;
  }

  async #with<Result>(act: (runtime: RemoteRuntime) => Result | Promise<Result>): Promise<Result> {
    this.#checkTimers();
    if (phases.starting.size > 0) this.#startHookCalls().warnIfHeldUp();
    const runtime = this.#running;
    return await (runtime === undefined ? this.#afterStart(act) : act(runtime));
  }

  /** These calls wait for the same promises, so they keep their order. */
  async #afterStart<Result>(act: (runtime: RemoteRuntime) => Result | Promise<Result>): Promise<Result> {
    if (phases.inspector !== undefined) return await phases.inspector.onCall(this.#definition.options);
    if (isBuilding()) {
      const fix = "render this route at request time (in Next.js: export const dynamic = 'force-dynamic')";
      // With the code CLOSED, a watch gives up. If it kept trying, the build would never end.
      throw Object.assign(new Error(`the app does not run during a build: ${fix}`), { code: 'CLOSED' });
    }
    let runtime: RemoteRuntime;
    this.#waitingCalls += 1;
    try {
      runtime = await this.#withHost((host) => host.runtimeFor(this.#definition));
    } finally {
      this.#waitingCalls -= 1;
    }
    return await act(runtime);
  }

  #withHost<Result>(act: (host: AppHost) => Result): Promise<Awaited<Result>> {
    this.#checkTimers();
    // Calls that follow a start or a stop must see its effect.
    this.#foundHost = null;
    return inEmptyContext(async (): Promise<Awaited<Result>> => {
      // After a test, the app keeps its stopped host, so that a late call cannot reach the real data.
      const { testFolder = this.#testFolder } = apps();
      if (testFolder !== this.#testFolder) [this.#host, this.#testFolder] = [null, testFolder];
      this.#host ??= this.#findHost();
      this.#foundHost = await this.#host;
      return await act(this.#foundHost);
    });
  }

  /** A test may turn on fake timers long after the start. */
  #checkTimers(): void {
    if (this.#hasWarnedOfTimers || !hasFakeTimers()) return;
    this.#hasWarnedOfTimers = true;
    // Not to the app's own log, which tests often silence.
    createLog('test')('warn', FAKE_TIMERS);
  }

  async #findHost(): Promise<AppHost> {
    try {
      // A test must not reach the real worker.
      if (this.#definition.options.remote?.url && this.#testFolder === undefined)
        return (await import('./remote-app.ts')).hostOf(this.#definition);
      return await (await import('./shared-app.ts')).hostOf(this.#definition);
    } catch (error) {
      this.#host = null;
      throw error;
    }
  }
}

/** A build that prerenders runs the server's boot code and its routes. */
function isBuilding(): boolean {
  const { env, argv } = process;
  if (env.NEXT_PHASE === 'phase-production-build' || env.SVELTEKIT_FORK === 'true') return true;
  return (argv[2] === 'build' || argv[2] === 'generate') && FRAMEWORK_COMMAND.test(argv[1] ?? '');
}
