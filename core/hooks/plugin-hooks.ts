/**
 * The hooks of the plugin API over tapable: one tap side per plugin, one call side for the runtime, sealed in between.
 *
 * A plugin sees `PluginHooks`: taps that already carry its name. The runtime holds `HookTable`. Once `seal()` was called a
 * tap throws, because each tap makes tapable recompile the next call (0.4 ms) and because a hook that changes under way
 * cannot be reasoned about; a reload opens it again for the plugins that it adds, and drops them if it comes to nothing.
 * One that takes the place of another is heard once that one is retired. Whatever a tap throws comes out as a `PluginError`
 * with the plugin's and the hook's name. No hook lies on the path of a commit.
 */

import { AsyncSeriesHook, HookMap, SyncBailHook, SyncHook, SyncWaterfallHook } from 'tapable';
import type { DeadLetter } from '../events/contracts.ts';
import type { CloudEvent } from '../events/envelope/envelope.ts';
import { PluginError } from '../kit/errors.ts';
import type { Operator } from './operator.ts';
import type { Generator, Handler, HealthReport, Propagator, StepRecipe } from './steps.ts';

/** What a plugin may tap. Every hook says its kind, its order, whether it may mutate, and what a throw does. */
export interface PluginHooks {
  /**
   * Makes generators of a name. Kind: sync bail map, called when a pipeline of the configuration uses the name.
   * Order: none, a name has one maker. A throw in `create` stops that pipeline's start.
   */
  readonly generator: StepTaps<Generator>;
  /** Makes propagators of a name; as `generator`. */
  readonly propagator: StepTaps<Propagator>;
  /** Makes operators of a name; as `generator`. */
  readonly operator: StepTaps<Operator>;
  /** Makes handlers of a name; as `generator`, but on the thread that handles, once on each. */
  readonly handler: StepTaps<Handler>;

  /**
   * Before any pipeline is made; for a plugin that a reload adds, before the pipelines of the reload are. Once. Kind: async
   * series, in load order. A throw stops the start, or the reload.
   */
  readonly init: Tap<[LifecycleInfo], void | Promise<void>>;
  /** Pipelines are made, nothing flows through them yet. Once, as `init`. Kind: async series, in load order. A throw as there. */
  readonly start: Tap<[LifecycleInfo], void | Promise<void>>;
  /** Generators have stopped, what was under way is handled. Kind: async series. A throw is reported; the rest runs. */
  readonly drain: Tap<[LifecycleInfo], void | Promise<void>>;
  /**
   * Everything is closed, or the plugin's code was edited and the new one is in use; let go of what you hold. Kind: async
   * series. A throw is reported; the rest runs.
   */
  readonly stop: Tap<[LifecycleInfo], void | Promise<void>>;
  /**
   * How the plugin is, asked for `status`. Kind: async parallel, no order; read only. A throw, or no answer in time, is the
   * answer `failing`.
   */
  readonly health: Tap<[], HealthReport | Promise<HealthReport>>;

  /**
   * Once per generated batch, before it is published. Kind: sync waterfall, in load order: each tap returns the events
   * that go on (fewer, others, the same); it must not mutate the array or the events it was given.
   * A throw makes dead letters of the batch.
   */
  readonly generated: Tap<[readonly CloudEvent[], BatchInfo], readonly CloudEvent[]>;
  /** Once per batch, before its handler gets it, for each attempt. Kind: sync, in load order; read only. A throw is reported. */
  readonly handling: Tap<[readonly CloudEvent[], BatchInfo], void>;
  /** Once per handled batch, after its effects are applied. Kind: sync, in load order; read only. A throw is reported. */
  readonly handled: Tap<[readonly CloudEvent[], BatchInfo], void>;
  /** Once per dead letter. Kind: sync, in load order; read only. A throw is reported. */
  readonly deadLettered: Tap<[DeadLetter], void>;
  /**
   * Runs each call of `handle` and `onTimer` inside a context, such as a tracing span, on whichever thread. Called when a handler
   * is created; one for each plugin, the first loaded outermost. A throw is reported.
   */
  readonly callContext: Tap<[], CallContext>;
}

export interface CallContext {
  /** The URL of a module that each handler's thread imports. Its default export returns an `EnterContext`, or a promise of one. */
  readonly module: string;
  /** On the main thread, after `handling`: the value for the event's call. For a pool thread, it must be plain data. */
  valueFor(event: CloudEvent, thread: 'main' | 'handler'): unknown;
}

/** Calls `call` once, inside the context of the value, and returns its result. */
export type EnterContext = <Result>(value: unknown, call: () => Result) => Result;

export interface Tap<Arguments extends readonly unknown[], Result> {
  /** @throws Error once loading has ended */
  tap(fn: (...args: Arguments) => Result): void;
}

export interface StepTaps<Step> {
  for(name: string): Tap<[], StepRecipe<Step>>;
}

export interface BatchInfo {
  readonly pipeline: string;
  readonly topic: string;
}

export interface LifecycleInfo {
  /** Names of the configured pipelines. */
  readonly pipelines: readonly string[];
}

export interface PluginHealth extends HealthReport {
  readonly plugin: string;
}

/**
 * Bounds what a plugin may take: settles as `work` does, or rejects once the time that `hook` has is over. Time is the
 * runtime's, so it hands this in.
 */
export type Deadline = <Result>(work: Promise<Result>, hook: LifecycleName | 'health') => Promise<Result>;

export type StepKind = 'generator' | 'propagator' | 'operator' | 'handler';
export type LifecycleName = 'init' | 'start' | 'drain' | 'stop';

/** The time that a plugin is loaded. */
interface PluginLife {
  isOver: boolean;
  /** Puts the names of its steps into their tables. */
  readonly claims: (() => void)[];
  /** Null: it says nothing of itself. */
  health: (() => HealthReport | Promise<HealthReport>) | null;
  callContext: (() => CallContext) | null;
  /** Stages that happen once, and have. */
  readonly done: Set<LifecycleName>;
  /** Its taps of `stop`; none of them throws. */
  readonly stops: ((info: LifecycleInfo) => Promise<void>)[];
}

interface StepName {
  readonly plugin: string;
  readonly name: string;
}

/** The makers of one kind of step, by the name that `use` in the configuration says. */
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

  /** The plugin that makes steps of the name; null when none does. */
  pluginOf(name: string): string | null {
    return this.#plugins.get(name) ?? null;
  }

  /** Null when no plugin makes steps of the name. @throws PluginError when the plugin's tap throws */
  recipeOf(name: string): StepRecipe<Step> | null {
    return this.#hooks.get(name)?.call() ?? null;
  }

  /** What the plugin makes is made by nobody any more. */
  drop(plugin: string): void {
    for (const [name, maker] of this.#plugins) if (maker === plugin) this.#plugins.delete(name);
  }

  /** @throws Error when the name is taken */
  claim({ plugin, name }: StepName): void {
    const other = this.#plugins.get(name);
    if (other !== undefined) throw new Error(`${this.kind} ${name} is already made by plugin ${other}`);
    this.#plugins.set(name, plugin);
  }

  /** For a name that was claimed. */
  add({ plugin, name }: StepName, recipe: () => StepRecipe<Step> | undefined): void {
    this.#hooks.for(name).tap(plugin, () => attributed(plugin, `${this.kind} ${name}`, recipe));
  }
}

/** All hooks of one process (or of one handler thread), from the side that calls them. */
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
  readonly handling = new SyncHook<[readonly CloudEvent[], BatchInfo]>(['events', 'info']);
  readonly handled = new SyncHook<[readonly CloudEvent[], BatchInfo]>(['events', 'info']);
  readonly deadLettered = new SyncHook<[DeadLetter]>(['letter']);
  readonly #report: (error: PluginError) => void;
  readonly #deadline: Deadline;
  readonly #lives = new Map<string, PluginLife>();
  /** Of plugins whose place others are taking. */
  readonly #setAside = new Map<string, PluginLife>();
  #sealed = false;

  /**
   * @param report    takes the failures that stop nothing
   * @param deadline  default: a plugin may take for ever
   */
  constructor(report: (error: PluginError) => void, deadline: Deadline = (work) => work) {
    this.#report = report;
    this.#deadline = deadline;
  }

  /** Ends loading. Idempotent. */
  seal(): void {
    this.#sealed = true;
  }

  /** Loading goes on, for a reload. Idempotent. */
  unseal(): void {
    this.#sealed = false;
  }

  /** Stops the plugin. Nothing that it has tapped is called any more, and another one may have its names. Never rejects. */
  async drop(plugin: string, info: LifecycleInfo): Promise<void> {
    const life = this.#lives.get(plugin);
    this.#forget(plugin);
    await end(life, info);
  }

  /** Another plugin may have its names. It goes on until it is retired, and hears of events in place of the other one. */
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

  /** The tap side for one plugin. */
  tapsFor(plugin: string): PluginHooks {
    const life: PluginLife = { isOver: false, claims: [], health: null, callContext: null, done: new Set(), stops: [] };
    this.#lives.set(plugin, life);
    const stage = (name: LifecycleName, failure: 'fatal' | 'reported') => {
      return this.#lifecycleTap(plugin, life, { stage: name, failure });
    };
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
      callContext: this.#tap(plugin, 'callContext', (fn) => {
        life.callContext = fn;
      }),
      generated: this.#tap(plugin, 'generated', (fn) =>
        this.generated.tap(plugin, (events, info) =>
          this.#hears(plugin, life) ? attributed(plugin, 'generated', () => fn(events, info)) : events,
        ),
      ),
      handling: this.#batchTap(plugin, life, 'handling'),
      handled: this.#batchTap(plugin, life, 'handled'),
      deadLettered: this.#tap(plugin, 'deadLettered', (fn) =>
        this.deadLettered.tap(plugin, (letter) => {
          if (this.#hears(plugin, life)) this.#reported(plugin, 'deadLettered', () => fn(letter));
        }),
      ),
    };
  }

  /** @throws PluginError when a tap of `init` or `start` fails */
  async run(stage: LifecycleName, info: LifecycleInfo): Promise<void> {
    await this.#lifecycle[stage].promise(info);
    for (const life of this.#lives.values()) life.done.add(stage);
  }

  /** Of the plugins that say something of themselves, in load order. Never rejects. */
  health(): Promise<readonly PluginHealth[]> {
    const asked = [...this.#lives].flatMap(([plugin, { health }]) => (health === null ? [] : { plugin, health }));
    return Promise.all(asked.map(({ plugin, health }) => this.#askHealth(plugin, health)));
  }

  /** In load order. Their `valueFor` does not throw. */
  callContexts(): readonly CallContext[] {
    return [...this.#lives].flatMap(([plugin, { callContext }]) => {
      const context = callContext === null ? undefined : this.#reported(plugin, 'callContext', callContext);
      if (context === undefined) return [];
      const valueFor: CallContext['valueFor'] = (event, thread) =>
        this.#reported(plugin, 'callContext', () => context.valueFor(event, thread));
      return { module: context.module, valueFor };
    });
  }

  #forget(plugin: string): void {
    this.#lives.delete(plugin);
    for (const table of [this.generator, this.propagator, this.operator, this.handler]) table.drop(plugin);
  }

  /** Of two plugins of a name, only the older one hears of events. */
  #hears(plugin: string, life: PluginLife): boolean {
    return !life.isOver && (this.#setAside.get(plugin) ?? life) === life;
  }

  async #askHealth(plugin: string, ask: () => HealthReport | Promise<HealthReport>): Promise<PluginHealth> {
    try {
      const { state, detail } = await this.#deadline((async () => await ask())(), 'health');
      return { plugin, state, ...(detail === undefined ? {} : { detail }) };
    } catch (cause) {
      return { plugin, state: 'failing', detail: new PluginError(plugin, 'health', cause).message };
    }
  }

  #stepTaps<Step>(plugin: string, life: PluginLife, table: StepTable<Step>): StepTaps<Step> {
    return {
      for: (name) =>
        this.#tap(plugin, `${table.kind} ${name}`, (fn) => {
          const claim = (): void => table.claim({ plugin, name });
          claim();
          life.claims.push(claim);
          table.add({ plugin, name }, () => (this.#lives.get(plugin) === life ? fn() : undefined));
        }),
    };
  }

  #batchTap(
    plugin: string,
    life: PluginLife,
    hook: 'handling' | 'handled',
  ): Tap<[readonly CloudEvent[], BatchInfo], void> {
    return this.#tap(plugin, hook, (fn) =>
      this[hook].tap(plugin, (events, info) => {
        if (this.#hears(plugin, life)) this.#reported(plugin, hook, () => fn(events, info));
      }),
    );
  }

  #lifecycleTap(
    plugin: string,
    life: PluginLife,
    { stage, failure }: { readonly stage: LifecycleName; readonly failure: 'fatal' | 'reported' },
  ): Tap<[LifecycleInfo], void | Promise<void>> {
    // Every tap of a plugin that was there when the stage happened has been called by its end.
    const isOnce = failure === 'fatal';
    return this.#tap(plugin, stage, (fn) => {
      const call = async (info: LifecycleInfo): Promise<void> => {
        if (life.isOver || (isOnce && life.done.has(stage))) return;
        try {
          await this.#deadline((async () => await fn(info))(), stage);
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
    attach: (fn: (...args: Arguments) => Result) => void,
  ): Tap<Arguments, Result> {
    return {
      tap: (fn) => {
        if (this.#sealed) {
          throw new Error(`plugin ${plugin} taps ${hook} after loading ended: tap inside apply(host), not later`);
        }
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
