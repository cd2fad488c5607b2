/**
 * Defines plugins. A plugin is a name and `apply(host)`; write it by hand or use one of the `define…` functions.
 *
 * A plugin module's default export is a plugin, or a function that takes the configured options and returns one. The
 * module is loaded on the main thread and, for pool handlers, again on each handler thread, so avoid top-level side
 * effects.
 */

import type { Subscribable } from 'rxjs';
import type { StateView } from '../events/entries/state-view.ts';
import { isPlain } from '../events/plan/differences.ts';
import type { PipelineOutline } from '../events/plan/outline.ts';
import type { StepFlow } from '../events/plan/step-flow.ts';
import { checkMembers, checkOptionNames, type Members } from '../kit/option-names.ts';
import type { StandardSchema } from '../kit/standard-schema.ts';
import { checkConcurrency } from './concurrency.ts';
import type { HandlerDefaults } from './handler-defaults.ts';
import type { KeyAccess, KeyChangesMatch, KeyDeclarations, KnownKey } from './key-access.ts';
import type { Operator } from './operator.ts';
import type { PluginHooks } from './plugin-hooks.ts';
import type { ChangeEffects } from './state-definition.ts';
import type {
  FailureVerdict,
  Generator,
  GeneratorInstances,
  Handler,
  HandlerContext,
  PluginLog,
  Propagator,
  StepContext,
  StepRecipe,
} from './steps.ts';
import type { Storable } from './storable.ts';
import { andThen, isTopicDefinition, type Maybe, type TopicRef } from './topic-definition.ts';
import {
  type EmitsMatch,
  type MayMisspell,
  type TaskMethods,
  type TasksMatch,
  type TypedBatchResult,
  type TypedHandler,
  type TypedResult,
  withTopic,
} from './typed-handler.ts';
import type { ZnodeDefinition, ZnodeReader } from './znode-definition.ts';

/** A plugin: a name, and a function that taps hooks. */
export interface Plugin {
  /** The name used in errors and logs. It may contain letters, digits and `- _ . / @`. */
  readonly name: string;
  /** The plugin's version, which other plugins can check with `requires`. */
  readonly version?: string;
  /** The supported Threadkeeper versions, as an npm range (`^0.3.0`). Other versions refuse to load the plugin. */
  readonly engine?: string;
  /**
   * Plugins that must be loaded first, as a map from name to version range (`*` for any). Their hooks run before this
   * plugin's.
   */
  readonly requires?: Readonly<Record<string, string>>;
  /** The topic that `defineApp` connects the plugin's handler to. Default: a topic with the plugin's name. */
  readonly readsTopic?: string;
  /**
   * The type of event with which its handler begins a key's work. A schedule that cannot do that gets a warning. If the topic's schema
   * refuses such an event, `onFailure` gets it, with `schemaFault`.
   */
  readonly startOn?: string;
  /** The `file` of its handler's definition, from which worker threads import the plugin. */
  readonly handlerFile?: string;
  /** @internal Set by `definePipeline`. */
  readonly outline?: PipelineOutline;
  /** @internal The user's functions in its handler's definition. Two processes compare their text. */
  readonly functions?: readonly unknown[];
  /** Taps hooks, and subscribes to `app`. Called once on each thread that loads the plugin. Don't start other work here: use `hooks.start`. */
  apply(host: PluginHost): void;
}

/** The API that a plugin's `apply` receives. */
export interface PluginHost {
  readonly hooks: PluginHooks;
  /** 'main', or 'handler' on a pool thread. Pool threads call only the `handler` hook. */
  readonly thread: 'main' | 'handler';
  readonly log: PluginLog;
  readonly app: PluginApp;
}

/**
 * The `app` that a plugin's `apply` receives: the calls and observables of an `App`, without `start` and `stop`. A subscription made in
 * `apply` gets the first event after the start, and completes before the hook `stop`. Calls wait for the start, except `get` and `set`.
 *
 * If your subscriber throws, the log names the plugin, and the subscription continues. An observable that fails without an `error`
 * callback is logged, and subscribed again after a second. A reload that replaces a step's plugin ends its subscriptions, so use
 * `consume` there to miss no event.
 *
 * On a worker thread, in `config lint` and in a guest, subscriptions emit nothing, and the calls in `apply` are not made. Later calls on a
 * worker thread reject: return the change from the handler, or set `threads: 0`.
 */
// biome-ignore lint/suspicious/noEmptyInterface: runtime/app/calls/plugin-app adds the members
export interface PluginApp {}

/**
 * A plugin module's default export: a plugin, a plugin with options, or a function that takes options and returns a
 * plugin.
 */
export type PluginExport = Plugin | ConfiguredPlugin | ((options: unknown) => Plugin);

/** A plugin with its own options. The runtime validates them with the schema before it calls `apply`. */
export interface ConfiguredPlugin extends Omit<Plugin, 'apply'> {
  readonly options: StandardSchema;
  apply(host: PluginHost, options: unknown): void;
}

/** The argument of `definePlugin`. */
export interface PluginDefinition<Options> extends Omit<Plugin, 'apply'> {
  /** Validates the `options` of the plugin's entry in `plugins`, and fills in defaults. */
  readonly options: StandardSchema<unknown, Options>;
  apply(host: PluginHost, options: Options): void;
}

/** The second group comes with a spread of a handler, a workflow or a definition. */
const PLUGIN_MEMBERS = [
  ...['name', 'apply', 'options', 'version', 'engine', 'requires', 'readsTopic', 'startOn', 'handlerFile'],
  ...['functions', 'outline', 'runs', 'events'],
];

/** Defines a plugin that taps hooks, and takes no options. Add it to `plugins` in the configuration. */
export function definePlugin(definition: Plugin & { readonly options?: undefined }): Plugin;
/**
 * Defines a plugin that takes options and taps hooks. Add it to `plugins` in the configuration.
 *
 *     export default definePlugin({
 *       name: 'audit',
 *       options: fields({ file: text() }),
 *       apply: ({ hooks, log }, { file }) => hooks.deadLettered.tap((letter) => log.warn(`${file}: ${letter.cause.message}`)),
 *     });
 */
export function definePlugin<Options>(definition: PluginDefinition<Options>): ConfiguredPlugin;
export function definePlugin<Options>(definition: Plugin | PluginDefinition<Options>): Plugin | ConfiguredPlugin {
  checkOptionNames(`the definition of ${definition.name}`, definition, PLUGIN_MEMBERS);
  // The runtime passes the output of this definition's schema, so the cast is safe.
  return { ...definition, apply: (host: PluginHost, options?: unknown) => definition.apply(host, options as Options) };
}

interface StepDefinition<Options> extends Pick<Plugin, 'engine' | 'requires'> {
  /** The name of the plugin and its step. The configuration refers to it with `use`. */
  readonly name: string;
  /** Validates the options and fills in defaults. Without a schema, the step accepts no options. */
  readonly options?: StandardSchema<unknown, Options>;
}

/** The argument of `defineGenerator`. */
export interface GeneratorDefinition<Options> extends StepDefinition<Options> {
  /** How many instances run when several processes share the pipeline. Default `one`. */
  readonly instances?: GeneratorInstances;
  /**
   * Lets the runtime ask for more events while it is still storing earlier ones, and batch single events. Returning
   * from `yield` then no longer means that the events are stored, and you must not modify an event after yielding it.
   * Default false.
   *
   * A batch has up to 1,024 events. A crash loses them, unless you resume from a checkpoint.
   */
  readonly readAhead?: boolean;
  /**
   * Starts the generator again after any error except a `NonRetryableError`. The wait is 1 s, and doubles up to 30 s. By default, only an
   * `UnavailableError` does that, and only if the generator has a checkpoint, acknowledges, or has yielded no event.
   *
   * An error with `retryAfterMs` can ask for a wait of up to an hour. The wait is 1 s again after a stored event, or
   * after 30 s without an error.
   */
  readonly restart?: boolean;
  /**
   * Set it if you acknowledge events to their source after `yield`. That then returns only once each event or its whole dead letter is
   * stored, and backed up under `backup.acknowledge`. A start refuses a topic in memory, `readAhead`, an observable, and an `overflow`
   * other than `wait`. Default false.
   */
  readonly acknowledges?: boolean;
  /** Declares its key, its port and what it needs, for the checks of a configuration. Default: those are unknown. */
  flow?(options: Options): StepFlow;
  /**
   * Produces the events, usually as `async *generate`. If it returns a promise, the runtime awaits it before any event
   * flows.
   */
  generate(options: Options, context: StepContext): Generator | Promise<Generator>;
}

/** A generator, or an observable of what one could yield. */
type GeneratorOrObservable = Generator | Subscribable<Generator extends AsyncIterable<infer Value> ? Value : never>;

interface ObservableDefinition<Options> extends Omit<GeneratorDefinition<Options>, 'generate'> {
  generate(options: Options, context: StepContext): GeneratorOrObservable | Promise<GeneratorOrObservable>;
}

/** The argument of `definePropagator`. */
export interface PropagatorDefinition<Options> extends StepDefinition<Options> {
  /** A restart loses its events. `config lint` and `strict` need to know that before a topic is open. Default false. */
  readonly inMemory?: boolean | undefined;
  create(options: Options, context: StepContext): Propagator | Promise<Propagator>;
  /** Applies new options to a running topic. If absent, changing the options requires a restart. */
  change?(options: Options, context: StepContext): void | Promise<void>;
}

/** The argument of `defineHandler`. */
export interface HandlerDefinition<
  Options,
  State = unknown,
  Topic = string,
  OfEvent = TypedResult<State, Topic>,
  OfTimer = TypedResult<State, Topic>,
  OfBatch = TypedBatchResult,
  OfFailure = TypedResult<State, Topic> & FailureVerdict,
  OfTask = TypedResult<State, Topic>,
  TaskResult = unknown,
  TaskData = unknown,
  HasTasks extends boolean = boolean,
  HasEntries extends boolean = boolean,
  HasLabels extends boolean = boolean,
  Access = unknown,
> extends StepDefinition<Options>,
    HandlerDefaults,
    KeyDeclarations<HasEntries, HasLabels> {
  /**
   * A topic from `defineTopic`. `event.data` is its schema's output, and invalid data fails without a retry. Default:
   * any data.
   */
  readonly topic?: Topic;
  /**
   * Write `import.meta.url` to run it on worker threads. They import this file, and find the definition among its exports by its name.
   * So export it, and keep your program in another file. Default: a definition that you pass as an object runs on the main thread.
   */
  readonly file?: string | { readonly href: string } | undefined;
  /**
   * How many events with different keys run concurrently on each thread. To change it at run time, pass a znode with a default.
   * The configuration can override it. Default 1.
   */
  readonly concurrency?: number | ZnodeDefinition<unknown, number>;
  /** The `keepHandledMs` of its `log` topic, if its pipeline creates that. The configuration can override it. */
  readonly keepHandledMs?: number | undefined;
  /**
   * Enables state and timers for each key. Pass a Standard Schema for the state, or `true` for any JSON. Default: no
   * state.
   */
  readonly state?: StandardSchema<unknown, State> | true;
  /** Options for the generator `cron`, each with its own `key` and with `catchUp`. Together they become its pipeline's generator. */
  readonly schedules?: readonly object[] | undefined;
  /** Enables the handler's `onFailure`. Default false. */
  readonly failures?: boolean;
  /** Enables tasks, and state too. Default false. */
  readonly tasks?: HasTasks;
  /** Declares the topics that it emits to. Default: they are unknown. */
  flow?(options: Options): StepFlow;
  create(
    options: Options,
    context: HandlerContext & ZnodeReader,
  ): Maybe<
    TypedHandler<NoInfer<Topic>, State, OfEvent, OfTimer, OfBatch, OfFailure, Access> &
      TaskMethods<NoInfer<HasTasks>, State, OfTask, TaskResult, TaskData, Access>
  >;
}

/** The argument of `defineOperator`. */
export interface OperatorDefinition<Options> extends StepDefinition<Options> {
  /**
   * True if the operator keeps no state; it then must not write any. A pipeline with only stateless operators needs no
   * change log. Default false.
   */
  readonly stateless?: boolean;
  /** Declares where it sends events. Default: that is unknown. */
  flow?(options: Options): StepFlow;
  /** @internal What a change of each option does to open state. */
  readonly changeEffects?: ChangeEffects | undefined;
  create(options: Options, context: StepContext): Operator;
}

/**
 * Defines a generator whose `generate` may return an RxJS observable of what it could yield. The runtime buffers the values, and stores
 * them in batches, so don't modify an event after you emit it. A stop unsubscribes.
 */
export function defineGenerator<Options = undefined>(definition: ObservableDefinition<Options>): Plugin;
/** Defines a plugin that provides one generator under the plugin's name. */
export function defineGenerator<Options = undefined>(definition: GeneratorDefinition<Options>): Plugin;
export function defineGenerator<Options>(definition: ObservableDefinition<Options>): Plugin {
  const { instances = 'one', readAhead = false, restart, acknowledges } = definition;
  const create = (options: Options, context: StepContext) => {
    // The recipe's public type has no observables. Whatever runs it asks `isObservable`.
    const made = definition.generate(options, context) as Generator | Promise<Generator>;
    return readAhead ? Promise.resolve(made).then((generator) => Object.assign(generator, { readAhead })) : made;
  };
  const declared = { instances, readAhead, restart, acknowledges };
  const isPlainFunction = definition.generate?.constructor.name === 'Function';
  const recipe = { ...recipeOf<Options, Generator>(definition, create), ...declared, isPlainFunction };
  return pluginOf(definition, ['generate', 'flow', ...Object.keys(declared)], (hooks) =>
    hooks.generator.for(definition.name).tap(() => recipe),
  );
}

/** Defines a plugin that provides one propagator under the plugin's name. */
export function definePropagator<Options = undefined>(definition: PropagatorDefinition<Options>): Plugin {
  const { change } = definition;
  const recipe = {
    ...recipeOf<Options, Propagator>(definition, (options, context) => definition.create(options, context)),
    inMemory: definition.inMemory,
    // As in `recipeOf`.
    ...(change === undefined
      ? {}
      : { change: (options: unknown, context: StepContext) => change.call(definition, options as Options, context) }),
  };
  return pluginOf(definition, ['create', 'change', 'inMemory'], (hooks) =>
    hooks.propagator.for(definition.name).tap(() => recipe),
  );
}

const HANDLER_OPTIONS = [
  ...[
    'create',
    'topic',
    'concurrency',
    'timeoutMs',
    'retry',
    'limits',
    'limiter',
    'priorities',
    'batchMax',
    'batchWaitMs',
    'flow',
  ],
  ...['state', 'failures', 'tasks', 'entries', 'labels', 'view', 'keepHandledMs', 'schedules', 'file', 'threads'],
];

const VIEW: Members<StateView> = {
  show: 'public',
  store: 'public',
  bytesOf: 'public',
  read: 'public',
  statusOf: 'public',
  stopsTasks: 'public',
  onErasedRequest: 'public',
  listsOnlyStates: 'internal',
  runs: 'internal',
};

/** Defines a plugin that provides one handler under the plugin's name. */
export function defineHandler<
  Options = undefined,
  State = unknown,
  Topic extends TopicRef = string,
  const OfEvent extends MayMisspell<TypedResult<State, Topic>> = TypedResult<State, Topic>,
  const OfTimer extends MayMisspell<TypedResult<State, Topic>> = TypedResult<State, Topic>,
  const OfBatch extends MayMisspell<TypedBatchResult> = TypedBatchResult,
  const OfFailure extends MayMisspell<TypedResult<State, Topic>> & FailureVerdict = TypedResult<State, Topic> &
    FailureVerdict,
  const OfTask extends MayMisspell<TypedResult<State, Topic>> = TypedResult<State, Topic>,
  TaskResult = unknown,
  TaskData = unknown,
  HasTasks extends boolean = boolean,
  HasEntries extends boolean = boolean,
  HasLabels extends boolean = boolean,
>(
  definition: HandlerDefinition<
    Options,
    State,
    Topic,
    OfEvent,
    OfTimer,
    OfBatch,
    OfFailure,
    OfTask,
    TaskResult,
    TaskData,
    HasTasks,
    HasEntries,
    HasLabels,
    KeyAccess & NoInfer<KnownKey<HasTasks> & KnownKey<HasEntries> & KnownKey<HasLabels>>
  > &
    NoInfer<KeyChangesMatch<HasEntries, HasLabels, OfEvent | OfTimer | OfFailure | OfTask>> &
    NoInfer<EmitsMatch<OfEvent | OfTimer | OfBatch | OfFailure | OfTask>> &
    NoInfer<TasksMatch<HasTasks, OfEvent | OfTimer | OfFailure | OfTask, TaskData>> &
    NoInfer<Storable<[HasTasks] extends [true] ? TaskResult : unknown>>,
): Plugin {
  const { name, concurrency, state, failures, tasks, entries, labels, view, topic } = definition;
  const { timeoutMs, retry, limits, limiter, priorities, keepHandledMs, file, threads, batchMax, batchWaitMs } =
    definition;
  if (topic !== undefined && typeof topic !== 'string' && !isTopicDefinition(topic))
    throw new TypeError(`handler ${name}: expected a topic from defineTopic`);
  // An instance of a class may have fields of its own.
  if (isPlain(view)) checkMembers(`the view of ${name}`, view, VIEW);
  if (view !== undefined && (typeof view?.show !== 'function' || typeof view.store !== 'function'))
    throw new TypeError(`handler ${name}: a view needs the functions show and store`);
  if (keepHandledMs !== undefined && !(Number.isSafeInteger(keepHandledMs) && keepHandledMs >= 1))
    throw new RangeError(`handler ${name}: expected a whole keepHandledMs of 1 or more, found ${keepHandledMs}`);
  const recipe = {
    ...recipeOf<Options, Handler>(definition, (options, context) => {
      // `withTopic` validates the events against their type, and the runtime checks every result.
      const made = definition.create(options, { ...NO_ZNODES, ...context } as HandlerContext & ZnodeReader) as
        | Handler
        | Promise<Handler>;
      return isTopicDefinition(topic) ? andThen(made, (handler) => withTopic(handler, topic)) : made;
    }),
    ...checkConcurrency(name, concurrency),
    keepHandledMs,
    state: state ?? (tasks || entries || labels || undefined),
    failures,
    tasks,
    entries,
    labels,
    view,
    schedules: definition.schedules,
    defaults: { timeoutMs, retry, limits, limiter, priorities, threads, batchMax, batchWaitMs },
  };
  const reads = topic === undefined ? {} : { readsTopic: typeof topic === 'string' ? topic : topic.name };
  const place = file === undefined ? {} : { handlerFile: String(file) };
  const plugin = pluginOf(definition, HANDLER_OPTIONS, (hooks) => hooks.handler.for(name).tap(() => recipe));
  return { ...plugin, ...reads, ...place, functions: [definition.create] };
}

/** Defines a plugin that provides one operator under the plugin's name. */
export function defineOperator<Options = undefined>(definition: OperatorDefinition<Options>): Plugin {
  const { stateless = false, changeEffects } = definition;
  const recipe = {
    ...recipeOf<Options, Operator>(definition, (options, context) => definition.create(options, context)),
    stateless,
    changeEffects,
  };
  return pluginOf(definition, ['create', 'stateless', 'flow', ...(changeEffects ? ['changeEffects'] : [])], (hooks) =>
    hooks.operator.for(definition.name).tap(() => recipe),
  );
}

function pluginOf(
  definition: StepDefinition<unknown>,
  known: readonly string[],
  tap: (hooks: PluginHooks) => void,
): Plugin {
  const { name, engine, requires } = definition;
  const advice = (option: string) =>
    known.includes('retry') && /^(max)?(attempts|retries)$/i.test(option)
      ? 'Did you mean retry: { attempts }?'
      : undefined;
  checkOptionNames(
    `the definition of ${name}`,
    definition,
    ['name', 'options', ...known, 'engine', 'requires'],
    advice,
  );
  return {
    name,
    ...(engine && { engine }),
    ...(requires && { requires }),
    apply: ({ hooks }) => tap(hooks),
  };
}

const NO_ZNODES: ZnodeReader = {
  get: () => Promise.reject(new Error('get needs the runtime with its ensemble')),
  watch() {
    throw new Error('watch needs the runtime with its ensemble');
  },
};

function recipeOf<Options, Step>(
  { options: schema, flow }: StepDefinition<Options> & Pick<OperatorDefinition<Options>, 'flow'>,
  create: (options: Options, context: StepContext) => Step | Promise<Step>,
): StepRecipe<Step> {
  return {
    options: schema,
    // The runtime passes the output of this definition's schema, so the cast is safe.
    create: (options, context) => create(options as Options, context),
    ...(typeof flow === 'function' && { flow: (options) => flow(options as Options) }),
  };
}
