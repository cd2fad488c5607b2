/**
 * The plugin API's hooks, built on tapable. Plugins tap them, and the runtime calls them.
 *
 * A plugin sees `PluginHooks`, whose taps already carry its name. The runtime holds the `HookTable`. After `seal()`,
 * tapping throws: each tap makes tapable recompile the next call (0.4 ms), and hooks that change at run time are hard
 * to reason about. A reload unseals the table for the plugins that it adds, and drops them if it fails. A replacement
 * plugin receives events only after the old one is retired. Anything that a tap throws or rejects with is wrapped in a
 * `PluginError` that names the plugin and the hook. No hook is on the commit path.
 */

import { AsyncSeriesHook, HookMap, SyncBailHook, SyncHook, SyncWaterfallHook } from 'tapable';
import type { DeadLetter } from '../events/contracts.ts';
import { type CloudEvent, parseEvent } from '../events/envelope/envelope.ts';
import { messageOf, PluginError } from '../kit/errors.ts';
import { checkOptionNames } from '../kit/option-names.ts';
import { propertiesOf } from '../kit/properties.ts';
import type { AttemptContext, AttemptInfo, AttemptMeter, EndedAttempt } from './attempts.ts';
import { checkedBatch, checkedContext, checkedHealth, checkedRecipe } from './hook-results.ts';
import type { Operator } from './operator.ts';
import type { Generator, Handler, HealthReport, Propagator, StepRecipe } from './steps.ts';

/**
 * The hooks that a plugin can tap. Each one documents its kind, call order, whether it may mutate, and what happens if
 * it throws. A sync hook does not wait for a promise that its tap returns, and reports it if that is rejected.
 */
export interface PluginHooks {
  /**
   * Registers a generator under a name. Sync bail map, called when a configured pipeline uses the name. Only one plugin
   * can register each name. If `create` throws, that pipeline fails to start.
   */
  readonly generator: StepTaps<Generator>;
  /** Registers a propagator under a name. See `generator`. */
  readonly propagator: StepTaps<Propagator>;
  /** Registers an operator under a name. See `generator`. */
  readonly operator: StepTaps<Operator>;
  /** Registers a handler under a name. Like `generator`, but called once on each thread that runs the handler. */
  readonly handler: StepTaps<Handler>;

  /**
   * Called once, before any pipeline is created. If a reload adds the plugin, called before that reload creates its
   * pipelines. Async series, in load order. Throwing aborts the start or the reload.
   */
  readonly init: Tap<[LifecycleInfo], void | Promise<void>>;
  /**
   * Called once, like `init`, after the pipelines are created and before events flow. Async series, in load order.
   * Throwing aborts the start or the reload.
   */
  readonly start: Tap<[LifecycleInfo], void | Promise<void>>;
  /**
   * Called after generators have stopped and in-flight events are handled. Async series. Errors are reported, and the
   * other taps still run.
   */
  readonly drain: Tap<[LifecycleInfo], void | Promise<void>>;
  /**
   * Called after everything has closed, or after a reload has replaced the plugin's code. Release your resources here.
   * Async series. Errors are reported, and the other taps still run.
   */
  readonly stop: Tap<[LifecycleInfo], void | Promise<void>>;
  /** Returns the plugin's health for `status`. Async parallel, read-only. An error, a timeout or an invalid report counts as `failing`. */
  readonly health: Tap<[], HealthReport | Promise<HealthReport>>;

  /**
   * Called for each generated batch before it is published. Sync waterfall, in load order: return the events to pass
   * on, filtered, replaced or unchanged. Don't mutate the array or its events. Throwing, or returning something else,
   * turns the batch into dead letters.
   */
  readonly generated: Tap<[readonly CloudEvent[], BatchInfo], readonly CloudEvent[]>;
  /**
   * Called for each event that `publish` or `request` sends to a configured topic. It runs in the caller's async context only
   * if the caller's process runs the pipelines. Sync waterfall, in load order: return the event, or a copy with more attributes.
   * Throwing or returning an invalid event rejects the call.
   */
  readonly publishing: Tap<[event: CloudEvent, topic: string], CloudEvent>;
  /** Called before each attempt to handle a batch. Sync, in load order, read-only. Errors are reported. */
  readonly handling: Tap<[readonly CloudEvent[], BatchInfo], void>;
  /**
   * Called for each handled batch after its effects are applied. Sync, in load order, read-only. Errors are reported.
   */
  readonly handled: Tap<[readonly CloudEvent[], BatchInfo], void>;
  /** Called for each dead letter. Sync, in load order, read-only. Errors are reported. */
  readonly deadLettered: Tap<[DeadLetter], void>;
  /**
   * Wraps each call of `handle` and `onTimer` in a context, such as a tracing span, on any thread. Called when a
   * handler is created. Each plugin can add one context; the first plugin loaded is outermost. Errors are reported.
   */
  readonly callContext: Tap<[], CallContext>;
  /**
   * Called when a job has failed or a run is held: that is, when a key gets the label `problem`, or that label's value changes. It is
   * called after the commit, in the process that has the key, so a crash in between loses the call. Sync, in load order, read-only.
   * Errors are reported.
   */
  readonly problem: Tap<[KeyProblem], void>;

  /**
   * Called when an attempt of your code begins, with its event as `handling` or `callContext` gets it. For a handler's events and timers,
   * and for `run`, it comes late: just before `attempted`. It runs on the main thread of the process that makes the attempt. Sync, in load
   * order, read-only. Errors are reported.
   */
  readonly attempting: Tap<[attempt: AttemptInfo, event: CloudEvent], void>;
  /** Called once for each `attempting`, in the same way, when the outcome is known. */
  readonly attempted: Tap<[attempt: EndedAttempt, event: CloudEvent], void>;
  /** Like `callContext`, for the attempts whose `attempting` is on time: those of tasks, jobs, steps, consumers and `mapAsync`. */
  readonly attemptContext: Tap<[], AttemptContext>;
  /** @internal Called after the commit that ends a job or a run, while attempts are watched. */
  readonly runEnded: Tap<[pipeline: string, status: string], void>;
  /** @internal Called when a generator, `publish` or `request` begins to store events. The promise has the outcome. */
  readonly storing: Tap<[topic: string, stored: Promise<unknown>], void>;
}

/** Lets a plugin run each call of a handler in a context, such as a trace. */
export interface CallContext {
  /**
   * The URL of a module that each handler thread imports. Its default export is a function that returns an
   * `EnterContext` or a promise of one.
   */
  readonly module: string;
  /**
   * Returns the value to pass to `EnterContext` for this event. Called on the main thread, after `handling`. For a pool
   * thread, the value must be plain data.
   */
  valueFor(event: CloudEvent, thread: 'main' | 'handler'): unknown;
}

/** Calls `call` once inside the context that `value` describes, and returns its result. */
export type EnterContext = <Result>(value: unknown, call: () => Result) => Result;

/** The side of a hook that plugins see. It also takes `tap(name, fn)`, as in tapable. Errors name the plugin, so the name has no effect. */
export interface Tap<Arguments extends readonly unknown[], Result> {
  /** @throws Error if called after plugins have finished loading */
  tap(
    ...given:
      | [fn: (...args: Arguments) => Result]
      | [name: string | { readonly name: string }, fn: (...args: Arguments) => Result]
  ): void;
}

/** What the hook `problem` receives. */
export interface KeyProblem {
  readonly pipeline: string;
  readonly key: string;
  /** The value of the label, which has at most 256 characters. */
  readonly cause: string;
  /** For a job or a run: the stored error, with its `name`, `stack`, `code`, `cause` and `status`. */
  readonly error?: Error;
}

/** The hooks by which plugins provide steps of one kind, by name. */
export interface StepTaps<Step> {
  for(name: string): Tap<[], StepRecipe<Step>>;
}

/** The pipeline and the topic of the events that a hook receives. */
export interface BatchInfo {
  readonly pipeline: string;
  readonly topic: string;
  /** @internal If the handler is a job or a workflow: the type of the events that start it. */
  readonly startOn?: string;
}

/** The pipelines that a lifecycle hook is called for. */
export interface LifecycleInfo {
  /** Names of the configured pipelines. */
  readonly pipelines: readonly string[];
}

export interface PluginHealth extends HealthReport {
  readonly plugin: string;
}

/**
 * Limits how long a plugin may take: settles like `work`, or rejects when the hook's timeout expires. The runtime
 * supplies it, because the core has no timers.
 */
export type Deadline = <Result>(
  work: Promise<Result>,
  hook: LifecycleName | 'health',
  plugin: string,
) => Promise<Result>;

export type StepKind = 'generator' | 'propagator' | 'operator' | 'handler';
export type LifecycleName = 'init' | 'start' | 'drain' | 'stop';

const ORDER_ADVICE = 'Taps run in load order, so reorder the list "plugins" instead';
const SET_UP_IN_INIT = 'Nothing awaits apply: tap before its first await, and do slow work in the hook init';

/** The state of a plugin while it is loaded. */
interface PluginLife {
  isOver: boolean;
  /** Why it is only partly set up: its `apply` has rejected, or a tap came too late. */
  fault?: string;
  /** Says what has recently gone wrong with the subscriptions of its app. */
  appProblem?: (() => string | undefined) | undefined;
  /** Functions that register its step names. */
  readonly claims: (() => void)[];
  /** Null if it does not report its health. */
  health: (() => HealthReport | Promise<HealthReport>) | null;
  callContext: (() => CallContext) | null;
  attemptContext?: () => AttemptContext;
  /** The one-time stages that have already run. */
  readonly done: Set<LifecycleName>;
  /** Its `stop` taps. They never throw. */
  readonly stops: ((info: LifecycleInfo) => Promise<void>)[];
}

type Attach<Arguments extends readonly unknown[], Result> = (fn: (...args: Arguments) => Result) => void;

interface Context<Subject> {
  readonly module: string;
  valueFor(subject: Subject, thread: 'main' | 'handler'): unknown;
}

interface StepName {
  readonly plugin: string;
  readonly name: string;
}

/** The recipes for one kind of step, by the name that the configuration gives in `use`. */
export class StepTable<Step> {
  readonly kind: StepKind;
  readonly #hooks = new HookMap((_name: string) => new SyncBailHook<[], StepRecipe<Step> | undefined>([]));
  readonly #plugins = new Map<string, string>();

  constructor(kind: StepKind) {
    this.kind = kind;
  }

  get names(): readonly string[] {
    return [...this.#plugins.keys()];
  }

  /** The plugin that registered the name, or null. */
  pluginOf(name: string): string | null {
    return this.#plugins.get(name) ?? null;
  }

  /** Returns null if no plugin registered the name. @throws PluginError if the plugin's tap throws */
  recipeOf(name: string): StepRecipe<Step> | null {
    return this.#hooks.get(name)?.call() ?? null;
  }

  /** Unregisters all of the plugin's steps. */
  drop(plugin: string): void {
    for (const [name, maker] of this.#plugins) if (maker === plugin) this.#plugins.delete(name);
  }

  /** @throws Error if the name is taken */
  claim({ plugin, name }: StepName): void {
    const other = this.#plugins.get(name);
    if (other !== undefined) throw new Error(`${this.kind} ${name} is already defined by plugin ${other}`);
    this.#plugins.set(name, plugin);
  }

  /** Adds the recipe for a name that has been claimed. */
  add({ plugin, name }: StepName, recipe: () => StepRecipe<Step> | undefined): void {
    this.#hooks.for(name).tap(plugin, () => attributed(plugin, `${this.kind} ${name}`, recipe));
  }
}

/** The calling side of all hooks in one process or handler thread. */
export class HookTable {
  readonly generator = new StepTable<Generator>('generator');
  readonly propagator = new StepTable<Propagator>('propagator');
  readonly operator = new StepTable<Operator>('operator');
  readonly handler = new StepTable<Handler>('handler');
  readonly #lifecycle = {
    init: new AsyncSeriesHook<[LifecycleInfo]>(['info']),
    start: new AsyncSeriesHook<[LifecycleInfo]>(['info']),
    drain: new AsyncSeriesHook<[LifecycleInfo]>(['info']),
    stop: new AsyncSeriesHook<[LifecycleInfo]>(['info']),
  };
  readonly generated = new SyncWaterfallHook<[readonly CloudEvent[], BatchInfo]>(['events', 'info']);
  readonly publishing = new SyncWaterfallHook<[CloudEvent, string]>(['event', 'topic']);
  readonly handling = new SyncHook<[readonly CloudEvent[], BatchInfo]>(['events', 'info']);
  readonly handled = new SyncHook<[readonly CloudEvent[], BatchInfo]>(['events', 'info']);
  readonly deadLettered = new SyncHook<[DeadLetter]>(['letter']);
  readonly problem = new SyncHook<[KeyProblem]>(['problem']);
  readonly attempting = new SyncHook<[AttemptInfo, CloudEvent]>(['attempt', 'event']);
  readonly attempted = new SyncHook<[EndedAttempt, CloudEvent]>(['attempt', 'event']);
  readonly runEnded = new SyncHook<[string, string]>(['pipeline', 'status']);
  readonly storing = new SyncHook<[string, Promise<unknown>]>(['topic', 'stored']);
  /** Null unless the process serves metrics. */
  meter: AttemptMeter | null = null;
  #hasAttemptContext = false;
  readonly #report: (error: PluginError) => void;
  readonly #deadline: Deadline;
  readonly #lives = new Map<string, PluginLife>();
  /** Plugins that are being replaced. */
  readonly #setAside = new Map<string, PluginLife>();
  #sealed = false;

  /**
   * @param report    receives non-fatal errors
   * @param deadline  default: no time limit
   */
  constructor(report: (error: PluginError) => void, deadline: Deadline = (work) => work) {
    this.#report = report;
    this.#deadline = deadline;
  }

  /** Otherwise attempts are neither timed nor described. */
  get watchesAttempts(): boolean {
    return this.meter !== null || this.#hasAttemptContext || this.hearsAttempts;
  }

  /** Whether a plugin taps `attempting` or `attempted`. */
  get hearsAttempts(): boolean {
    return this.attempting.isUsed() || this.attempted.isUsed();
  }

  /** Ends loading. Idempotent. */
  seal(): void {
    this.#sealed = true;
  }

  /** Allows loading again, for a reload. Idempotent. */
  unseal(): void {
    this.#sealed = false;
  }

  /** Stops the plugin, disables its taps and frees its names. Never rejects. */
  async drop(plugin: string, info: LifecycleInfo): Promise<void> {
    const life = this.#lives.get(plugin);
    this.#forget(plugin);
    await end(life, info);
  }

  /**
   * Frees the plugin's names for a replacement. The old plugin keeps running and receiving events until it is retired.
   */
  setAside(plugin: string): void {
    const life = this.#lives.get(plugin);
    this.#forget(plugin);
    if (life !== undefined) this.#setAside.set(plugin, life);
  }

  /** Restores the names of a plugin that was set aside. Drop the plugin that took them first. */
  bringBack(plugin: string): void {
    const life = this.#setAside.get(plugin);
    this.#setAside.delete(plugin);
    if (life === undefined) return;
    this.#lives.set(plugin, life);
    for (const claim of life.claims) claim();
  }

  /** Stops a plugin that was set aside. Never rejects. */
  async retire(plugin: string, info: LifecycleInfo): Promise<void> {
    await end(this.#setAside.get(plugin), info);
    this.#setAside.delete(plugin);
  }

  /** Creates the hooks that one plugin taps. */
  tapsFor(plugin: string, appProblem?: () => string | undefined): PluginHooks {
    const life: PluginLife = { isOver: false, claims: [], health: null, callContext: null, done: new Set(), stops: [] };
    life.appProblem = appProblem;
    this.#lives.set(plugin, life);
    const stage = (name: LifecycleName, failure: 'fatal' | 'reported') => {
      return this.#lifecycleTap(plugin, life, { stage: name, failure });
    };
    const observer = <Arguments extends readonly unknown[]>(hook: string, attach: Attach<Arguments, void>) =>
      this.#observerTap(plugin, life, hook, attach);
    return {
      generator: this.#stepTaps(plugin, life, this.generator),
      propagator: this.#stepTaps(plugin, life, this.propagator),
      operator: this.#stepTaps(plugin, life, this.operator),
      handler: this.#stepTaps(plugin, life, this.handler),
      init: stage('init', 'fatal'),
      start: stage('start', 'fatal'),
      drain: stage('drain', 'reported'),
      stop: stage('stop', 'reported'),
      health: this.#tap(plugin, 'health', (fn) => {
        life.health = fn;
      }),
      callContext: this.#valueTap(plugin, 'callContext', (fn) => {
        life.callContext = fn;
      }),
      generated: this.#valueTap(plugin, 'generated', (fn) =>
        this.generated.tap(plugin, (events, info) =>
          this.#hears(plugin, life)
            ? attributed(plugin, 'generated', () => checkedBatch(fn(events, info), events))
            : events,
        ),
      ),
      publishing: this.#valueTap(plugin, 'publishing', (fn) =>
        this.publishing.tap(plugin, (event, topic) =>
          this.#hears(plugin, life) ? attributed(plugin, 'publishing', () => parseEvent(fn(event, topic))) : event,
        ),
      ),
      handling: observer('handling', (fn) => this.handling.tap(plugin, fn)),
      handled: observer('handled', (fn) => this.handled.tap(plugin, fn)),
      deadLettered: observer('deadLettered', (fn) => this.deadLettered.tap(plugin, fn)),
      problem: observer('problem', (fn) => this.problem.tap(plugin, fn)),
      attempting: observer('attempting', (fn) => this.attempting.tap(plugin, fn)),
      attempted: observer('attempted', (fn) => this.attempted.tap(plugin, fn)),
      runEnded: observer('runEnded', (fn) => this.runEnded.tap(plugin, fn)),
      storing: observer('storing', (fn) => this.storing.tap(plugin, fn)),
      attemptContext: this.#valueTap(plugin, 'attemptContext', (fn) => {
        life.attemptContext = fn;
        this.#hasAttemptContext = true;
      }),
    };
  }

  /** @throws PluginError if an `init` or `start` tap fails */
  async run(stage: LifecycleName, info: LifecycleInfo): Promise<void> {
    await this.#lifecycle[stage].promise(info);
    for (const life of this.#lives.values()) life.done.add(stage);
  }

  /** The health of each plugin that reports it or is only partly set up, in load order. Never rejects. */
  health(): Promise<readonly PluginHealth[]> {
    const asked = [...this.#lives].filter(([, life]) => life.health !== null || faultOf(life) !== undefined);
    return Promise.all(asked.map(([plugin, life]) => this.#healthOf(plugin, life)));
  }

  /** The plugins' call contexts, in load order. Their `valueFor` never throws. */
  callContexts(): readonly CallContext[] {
    return this.#contexts('callContext', (life) => life.callContext?.());
  }

  /** Like `callContexts`. */
  attemptContexts(): readonly AttemptContext[] {
    return this.#contexts('attemptContext', (life) => life.attemptContext?.());
  }

  #contexts<Subject>(hook: string, ask: (life: PluginLife) => Context<Subject> | undefined): Context<Subject>[] {
    return [...this.#lives].flatMap(([plugin, life]) => {
      const context = this.#reported(plugin, hook, () => checkedContext(ask(life)));
      if (context === undefined) return [];
      const valueFor: Context<Subject>['valueFor'] = (subject, thread) =>
        this.#reported(plugin, hook, () => context.valueFor(subject, thread));
      return { module: context.module, valueFor };
    });
  }

  /**
   * Nobody awaits a sync hook's result. If the result is a promise that rejects, Node.js would end the process, so this reports the
   * error instead.
   * @returns whether the result is a promise
   */
  watchResult(plugin: string, hook: string, result: unknown): boolean {
    if (typeof propertiesOf(result).then !== 'function') return false;
    const life = hook === 'apply' ? this.#lives.get(plugin) : undefined;
    Promise.resolve(result).catch((cause: unknown) => {
      if (life !== undefined) life.fault ??= `its async apply has failed: ${messageOf(cause)}. ${SET_UP_IN_INIT}`;
      this.#report(new PluginError(plugin, hook, cause));
    });
    return true;
  }

  #forget(plugin: string): void {
    this.#lives.delete(plugin);
    for (const table of [this.generator, this.propagator, this.operator, this.handler]) table.drop(plugin);
  }

  /** If two plugins have the same name, only the older one receives events. */
  #hears(plugin: string, life: PluginLife): boolean {
    return !life.isOver && (this.#setAside.get(plugin) ?? life) === life;
  }

  async #healthOf(plugin: string, life: PluginLife): Promise<PluginHealth> {
    const { health } = life;
    const fault = faultOf(life);
    const own: PluginHealth = health === null ? { plugin, state: 'ok' } : await this.#askHealth(plugin, health);
    if (fault === undefined) return own;
    if (own.state === 'ok') return { plugin, state: 'degraded', detail: fault };
    return { ...own, detail: `${own.detail ?? own.state}; ${fault}` };
  }

  async #askHealth(plugin: string, ask: () => HealthReport | Promise<HealthReport>): Promise<PluginHealth> {
    try {
      const { state, detail } = await this.#deadline((async () => checkedHealth(await ask()))(), 'health', plugin);
      return { plugin, state, ...(detail === undefined ? {} : { detail }) };
    } catch (cause) {
      return { plugin, state: 'failing', detail: new PluginError(plugin, 'health', cause).message };
    }
  }

  #stepTaps<Step>(plugin: string, life: PluginLife, table: StepTable<Step>): StepTaps<Step> {
    return {
      for: (name) =>
        this.#valueTap(plugin, `${table.kind} ${name}`, (fn) => {
          const claim = (): void => table.claim({ plugin, name });
          claim();
          life.claims.push(claim);
          table.add({ plugin, name }, () => (this.#lives.get(plugin) === life ? checkedRecipe(fn()) : undefined));
        }),
    };
  }

  /** For a hook that only watches. Its tap may be async. */
  #observerTap<Arguments extends readonly unknown[]>(
    plugin: string,
    life: PluginLife,
    hook: string,
    attach: Attach<Arguments, void>,
  ): Tap<Arguments, void> {
    return this.#tap(plugin, hook, (fn) =>
      attach((...args) => {
        if (this.#hears(plugin, life)) this.#reported(plugin, hook, () => this.watchResult(plugin, hook, fn(...args)));
      }),
    );
  }

  /** For a hook whose result is needed at once. */
  #valueTap<Arguments extends readonly unknown[], Result>(
    plugin: string,
    hook: string,
    attach: Attach<Arguments, Result>,
  ): Tap<Arguments, Result> {
    return this.#tap(plugin, hook, (fn) =>
      attach((...args) => {
        const result = fn(...args);
        if (this.watchResult(plugin, hook, result))
          throw new TypeError('its tap must return its result, not a promise');
        return result;
      }),
    );
  }

  #lifecycleTap(
    plugin: string,
    life: PluginLife,
    { stage, failure }: { readonly stage: LifecycleName; readonly failure: 'fatal' | 'reported' },
  ): Tap<[LifecycleInfo], void | Promise<void>> {
    // When a stage ends, it has called the taps of every plugin that was loaded at the time.
    const isOnce = failure === 'fatal';
    return this.#tap(plugin, stage, (fn) => {
      const call = async (info: LifecycleInfo): Promise<void> => {
        if (life.isOver || (isOnce && life.done.has(stage))) return;
        try {
          await this.#deadline((async () => await fn(info))(), stage, plugin);
        } catch (cause) {
          const error = new PluginError(plugin, stage, cause);
          if (failure === 'fatal') throw error;
          this.#report(error);
        }
      };
      if (stage === 'stop') life.stops.push(call);
      this.#lifecycle[stage].tapPromise(plugin, call);
    });
  }

  #tap<Arguments extends readonly unknown[], Result>(
    plugin: string,
    hook: string,
    attach: Attach<Arguments, Result>,
  ): Tap<Arguments, Result> {
    const life = this.#lives.get(plugin);
    return {
      tap: (...given) => {
        const fn = given.length === 1 ? given[0] : given[1];
        if (typeof fn !== 'function') throw new TypeError(`plugin ${plugin} taps ${hook} without a function`);
        if (this.#sealed) {
          if (life !== undefined)
            life.fault ??= `its tap of ${hook} came too late, and is never called. ${SET_UP_IN_INIT}`;
          throw new Error(`plugin ${plugin} taps ${hook} after loading ended: tap inside apply(host), not later`);
        }
        if (typeof given[0] === 'object') checkOptionNames(`a tap of ${hook}`, given[0], ['name'], () => ORDER_ADVICE);
        attach(fn);
      },
    };
  }

  #reported<Result>(plugin: string, hook: string, call: () => Result): Result | undefined {
    try {
      return call();
    } catch (cause) {
      this.#report(new PluginError(plugin, hook, cause));
      return undefined;
    }
  }
}

async function end(life: PluginLife | undefined, info: LifecycleInfo): Promise<void> {
  if (life === undefined) return;
  for (const stop of life.stops) await stop(info);
  life.isOver = true;
}

function attributed<Result>(plugin: string, hook: string, call: () => Result): Result {
  try {
    return call();
  } catch (cause) {
    throw new PluginError(plugin, hook, cause);
  }
}

function faultOf({ fault, appProblem }: PluginLife): string | undefined {
  return [fault, appProblem?.()].filter(Boolean).join('; ') || undefined;
}
