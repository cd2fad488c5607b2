/**
 * The plugin itself: a name and `apply(host)`, written out or made by one of the `define…` functions.
 *
 * A plugin module exports a plugin as its default, or a function from the options of the configuration to one. The same
 * module is loaded on the main thread and, for a handler on the pool, once more on each handler thread: keep its top
 * level free of side effects.
 */

import type { StandardSchema } from '../kit/standard-schema.ts';
import type { Operator } from './operator.ts';
import type { PluginHooks } from './plugin-hooks.ts';
import type {
  Generator,
  GeneratorInstances,
  Handler,
  HandlerContext,
  PluginLog,
  Propagator,
  StepContext,
  StepRecipe,
} from './steps.ts';
import { andThen, isTopicDefinition, type TopicRef } from './topic-definition.ts';
import {
  type EmitsMatch,
  type TypedBatchResult,
  type TypedHandler,
  type TypedResult,
  withTopic,
} from './typed-handler.ts';

export interface Plugin {
  /** What errors and logs call it: letters, digits, and `- _ . / @`. */
  readonly name: string;
  /** Its own version, for those that require it. */
  readonly version?: string;
  /** Range of Threadkeeper's versions that it works with (`^0.1.0`), in npm's notation. Another version refuses to load it. */
  readonly engine?: string;
  /** Plugins that must have been loaded before it: name to range of versions, `*` for any. Their hooks are called before its. */
  readonly requires?: Readonly<Record<string, string>>;
  /** Taps hooks. Called once per thread that loads the plugin; must not start anything by itself (that is `hooks.start`). */
  apply(host: PluginHost): void;
}

/** What a plugin may reach. */
export interface PluginHost {
  readonly hooks: PluginHooks;
  /** 'main', or 'handler' on a pool thread, where only the `handler` hook is ever called. */
  readonly thread: 'main' | 'handler';
  readonly log: PluginLog;
}

/** A plugin module's default export: a plugin, one that takes options, or a plain function from options to a plugin. */
export type PluginExport = Plugin | ConfiguredPlugin | ((options: unknown) => Plugin);

/** A plugin with options of its own: the runtime checks them by the schema before `apply` sees them. */
export interface ConfiguredPlugin extends Omit<Plugin, 'apply'> {
  readonly options: StandardSchema;
  apply(host: PluginHost, options: unknown): void;
}

export interface PluginDefinition<Options> extends Omit<Plugin, 'apply'> {
  /** Checks `options` of the configuration's `plugins` entry, and fills in defaults. */
  readonly options: StandardSchema<unknown, Options>;
  apply(host: PluginHost, options: Options): void;
}

/**
 * A plugin that taps several hooks and takes options, for the list `plugins` of the configuration.
 *
 *     export default definePlugin({
 *       name: 'audit',
 *       options: fields({ file: text() }),
 *       apply: ({ hooks, log }, { file }) => hooks.deadLettered.tap((letter) => log.warn(`${file}: ${letter.cause.message}`)),
 *     });
 */
export function definePlugin<Options>(definition: PluginDefinition<Options>): ConfiguredPlugin {
  // The runtime hands over what the schema of this same definition returned, so the type is the schema's.
  return { ...definition, apply: (host, options) => definition.apply(host, options as Options) };
}

interface StepDefinition<Options> {
  /** Name of the plugin and of the step, as `use` in the configuration says it. */
  readonly name: string;
  /** Checks the options and fills in defaults. Without one, options are not accepted. */
  readonly options?: StandardSchema<unknown, Options>;
}

export interface GeneratorDefinition<Options> extends StepDefinition<Options> {
  /** How many run where several processes share the pipeline. Default `one`. */
  readonly instances?: GeneratorInstances;
  /**
   * Lets the runtime ask for more while earlier events are still being stored, and store single events in batches. Being asked for more
   * then no longer means that they are stored, and a yielded event must not be changed. Default false.
   */
  readonly readAhead?: boolean;
  /** E = G(t): usually an `async *generate`. A promise is awaited before any event flows. */
  generate(options: Options, context: StepContext): Generator | Promise<Generator>;
}

export interface PropagatorDefinition<Options> extends StepDefinition<Options> {
  create(options: Options, context: StepContext): Propagator | Promise<Propagator>;
  /** Has the topic go on with other options, while it carries events. Absent: other options need a restart. */
  change?(options: Options, context: StepContext): void | Promise<void>;
}

export interface HandlerDefinition<
  Options,
  State = unknown,
  Topic = string,
  OfEvent = TypedResult<State, Topic>,
  OfTimer = TypedResult<State>,
  OfBatch = TypedBatchResult,
> extends StepDefinition<Options> {
  /** From `defineTopic`: `event.data` is the output of its schema, and other data fails without a retry. Default: any data. */
  readonly topic?: Topic;
  /** How many events of different keys run at once on each thread, unless the configuration says otherwise. Default 1. */
  readonly concurrency?: number;
  /** Gives each key a state and timers: a Standard Schema of the state, or `true` for any JSON. Default: none. */
  readonly state?: StandardSchema<unknown, State> | true;
  create(
    options: Options,
    context: HandlerContext,
  ):
    | TypedHandler<NoInfer<Topic>, State, OfEvent, OfTimer, OfBatch>
    | Promise<TypedHandler<NoInfer<Topic>, State, OfEvent, OfTimer, OfBatch>>;
}

export interface OperatorDefinition<Options> extends StepDefinition<Options> {
  /** It keeps nothing in its state, and may not: a pipeline of such operators needs no change log. Default false. */
  readonly stateless?: boolean;
  create(options: Options, context: StepContext): Operator;
}

/** A plugin that makes one generator, used under the plugin's own name. */
export function defineGenerator<Options = undefined>(definition: GeneratorDefinition<Options>): Plugin {
  const { instances = 'one', readAhead = false } = definition;
  const create = (options: Options, context: StepContext) => {
    const made = definition.generate(options, context);
    return readAhead ? Promise.resolve(made).then((generator) => Object.assign(generator, { readAhead })) : made;
  };
  const recipe = { ...recipeOf<Options, Generator>(definition, create), instances };
  return { name: definition.name, apply: (host) => host.hooks.generator.for(definition.name).tap(() => recipe) };
}

/** A plugin that makes one propagator, used under the plugin's own name. */
export function definePropagator<Options = undefined>(definition: PropagatorDefinition<Options>): Plugin {
  const { change } = definition;
  const recipe = {
    ...recipeOf<Options, Propagator>(definition, (options, context) => definition.create(options, context)),
    // As in `recipeOf`.
    ...(change === undefined
      ? {}
      : { change: (options: unknown, context: StepContext) => change.call(definition, options as Options, context) }),
  };
  return { name: definition.name, apply: (host) => host.hooks.propagator.for(definition.name).tap(() => recipe) };
}

/** A plugin that makes one handler, used under the plugin's own name. */
export function defineHandler<
  Options = undefined,
  State = unknown,
  Topic extends TopicRef = string,
  const OfEvent extends TypedResult<State, Topic> = TypedResult<State, Topic>,
  const OfTimer extends TypedResult<State> = TypedResult<State>,
  const OfBatch extends TypedBatchResult = TypedBatchResult,
>(
  definition: HandlerDefinition<Options, State, Topic, OfEvent, OfTimer, OfBatch> &
    NoInfer<EmitsMatch<OfEvent | OfTimer | OfBatch>>,
): Plugin {
  const { name, concurrency, state, topic } = definition;
  if (topic !== undefined && typeof topic !== 'string' && !isTopicDefinition(topic))
    throw new TypeError(`handler ${name}: expected a topic from defineTopic`);
  if (concurrency !== undefined && !(Number.isInteger(concurrency) && concurrency >= 1 && concurrency <= 10_000))
    throw new RangeError(`handler ${name}: expected a concurrency from 1 to 10000, found ${concurrency}`);
  const recipe = {
    ...recipeOf<Options, Handler>(definition, (options, context) => {
      // `withTopic` makes the events what their type says, and the runtime checks every result.
      const made = definition.create(options, { watch: noWatch, ...context }) as Handler | Promise<Handler>;
      return isTopicDefinition(topic) ? andThen(made, (handler) => withTopic(handler, topic)) : made;
    }),
    concurrency,
    state,
  };
  return { name: definition.name, apply: (host) => host.hooks.handler.for(definition.name).tap(() => recipe) };
}

/** A plugin that makes one operator, used under the plugin's own name. */
export function defineOperator<Options = undefined>(definition: OperatorDefinition<Options>): Plugin {
  const { stateless = false } = definition;
  const recipe = {
    ...recipeOf<Options, Operator>(definition, (options, context) => definition.create(options, context)),
    stateless,
  };
  return { name: definition.name, apply: (host) => host.hooks.operator.for(definition.name).tap(() => recipe) };
}

function noWatch(): never {
  throw new Error('watch needs the runtime with its ensemble');
}

function recipeOf<Options, Step>(
  { options: schema }: StepDefinition<Options>,
  create: (options: Options, context: StepContext) => Step | Promise<Step>,
): StepRecipe<Step> {
  return {
    options: schema,
    // The runtime hands over what the schema of this same definition returned, so the type is the schema's.
    create: (options, context) => create(options as Options, context),
  };
}
