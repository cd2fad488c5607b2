/** `defineWorkflow`: checks a definition, and turns it into a handler. */

import {
  type CloudEvent,
  defineHandler,
  type EventInitOf,
  type EventOf,
  type HandlerDefinition,
  type Plugin,
  type ReplyInitOf,
  type StandardSchema,
  type TopicRef,
  warnOfUnknownOptions,
} from '../../core/hooks/index.ts';
import type { StepCall, StepRetry, Stored } from '../runs/context.ts';
import { faultInNumbers, faultInOptions, RETRY_OPTIONS } from '../runs/options.ts';
import type { FullContext, RunContext, WorkflowContext } from './context.ts';
import { WorkflowHandler } from './handler.ts';
import type { Workflow } from './replay.ts';
import { RUN_SCHEMA } from './run-schema.ts';
import { RUN_VIEW } from './view.ts';

export const WEEK_MS = 7 * 86_400_000;
export const COMMON_OPTIONS =
  'name topic input startOn keepMs retry concurrency file threads limits limiter priorities options onFailure run'.split(
    ' ',
  );

/** The event that starts a run. Its data is the output of `input`, or else of the topic's schema. */
export type StartEvent<Topic, Input> = [Input] extends [StandardSchema<unknown, infer Data>]
  ? CloudEvent & { readonly data: Data }
  : EventOf<Topic>;

/** The data that you start a run with. */
export type StartData<Topic, Input> = [Input] extends [StandardSchema<infer Data, unknown>]
  ? Data
  : EventInitOf<Topic>['data'];

/** What `defineWorkflow` and `defineJob` both take. */
export interface RunSettings<Topic extends TopicRef, Options, Input>
  extends Pick<HandlerDefinition<unknown>, 'file' | 'threads' | 'limits' | 'limiter' | 'priorities'> {
  /** The name of the plugin and its handler. */
  readonly name: string;
  /** A topic from `defineTopic`. Its schema types the event that starts a run, and its `reply` the result. */
  readonly topic?: Topic;
  /** Checks and types the data of the event that starts a run. */
  readonly input?: Input;
  /** The type of the event that starts a run. Each key has one run. Default `start`. */
  readonly startOn?: string;
  /** How long an ended run is kept, and an event for a run that has not started. Default: a week. */
  readonly keepMs?: number;
  /** Defaults for the options of every step. */
  readonly retry?: StepRetry;
  /** How many runs execute steps at once on each thread. The configuration can override it. Default 100, and 10 for jobs. */
  readonly concurrency?: number;
  /** Validates the handler's `options`. Without a schema, the workflow accepts no options. */
  readonly options?: StandardSchema<unknown, Options>;
  /** Runs as a last step, once a run has failed and is undone. If it fails too, that only sets the label `problem`. */
  onFailure?(
    error: Error & { readonly code?: string | number | undefined },
    event: StartEvent<NoInfer<Topic>, NoInfer<Input>>,
    call: StepCall,
  ): unknown;
}

/** The argument of `defineWorkflow`. */
export interface WorkflowSettings<
  Topic extends TopicRef = string,
  Options = undefined,
  Input = undefined,
  Result = unknown,
> extends RunSettings<Topic, Options, Input> {
  /** A whole number from 1. With it, an outage or a bug holds a run instead of undoing it. Raise it when you change the steps. */
  readonly version?: number;
  /** The type of the event that cancels the key's run, and undoes its steps. */
  readonly cancelOn?: string;
  /** A start replaces the key's ended run. Default false. */
  readonly restart?: boolean;
  /** Called again from the top after a restart or a deploy, so effects, time and randomness belong in steps. */
  run(event: StartEvent<NoInfer<Topic>, NoInfer<Input>>, context: FullContext<NoInfer<Options>>): Promise<Result>;
}

/** A definition whose `run` needs no more than a `RunContext`. A test can call it with its own `WorkflowContext`. */
export interface WorkflowDefinition<Topic extends TopicRef = string, Options = undefined>
  extends Omit<WorkflowSettings<Topic, Options>, 'run'> {
  readonly startOn: string;
  /** Inside `run`, `Side` is any string, so the context is whole. A caller gets the default, and may leave parts out. */
  run<Side extends string = 'caller'>(
    event: EventOf<NoInfer<Topic>>,
    context: (Record<string, RunContext<NoInfer<Options>>> & {
      caller: RunContext<NoInfer<Options>> | WorkflowContext<NoInfer<Options>>;
    })[Side],
  ): Promise<ReplyInitOf<NoInfer<Topic>>>;
}

/** A workflow or a job: a handler's plugin, with what `runsOf` needs. */
export interface RunPlugin<Data = unknown, Result = unknown> extends Plugin {
  readonly runs?: {
    readonly input: StandardSchema | undefined;
    readonly isJob: true | undefined;
    /** Only for the compiler. */
    readonly types?: { readonly data: Data; readonly result: Result };
  };
}

/**
 * Defines a handler that runs an async function for each key, and continues it after waits, restarts and deploys.
 *
 *     export default defineWorkflow({
 *       name: 'welcome',
 *       version: 1,
 *       async run(_event, { key, step, sleep }) {
 *         await sleep('a day', 86_400_000);
 *         await step('mail', ({ id }) => sendTips(key, id));
 *       },
 *     });
 */
export function defineWorkflow<
  Topic extends TopicRef = string,
  Options = undefined,
  Input extends StandardSchema | undefined = undefined,
  Result extends ReplyInitOf<Topic> = ReplyInitOf<Topic>,
>(definition: WorkflowSettings<Topic, Options, Input, Result>): RunPlugin<StartData<Topic, Input>, Stored<Result>> {
  return warnOfUnknownOptions(pluginOf(definition), definition, [...COMMON_OPTIONS, 'version', 'cancelOn', 'restart']);
}

/** @param ofJob  the settings of a job's handler */
export function pluginOf<Topic extends TopicRef, Options, Input extends StandardSchema | undefined>(
  definition: WorkflowSettings<Topic, Options, Input>,
  ofJob?: { readonly timeoutMs: number; readonly keepHandledMs: number },
): RunPlugin {
  const { name, topic, startOn = 'start', cancelOn, keepMs = WEEK_MS, retry = {}, version, restart } = definition;
  const { concurrency = 100, file, threads, options, limits, limiter, priorities } = definition;
  const fault = faultIn(definition);
  if (fault !== null) throw new TypeError(`${ofJob ? 'job' : 'workflow'} ${name} ${fault}`);
  const typed = typeof topic === 'object' ? topic : undefined;
  const runs = { input: definition.input ?? typed?.schema, isJob: ofJob && (true as const) };
  // The handler passes the output of the schema, so the casts are safe.
  const workflow = (given: Options): Workflow => ({
    ...runs,
    name,
    startOn,
    cancelOn,
    keepMs,
    retry,
    version,
    restart,
    reply: typed?.reply,
    onFailure: definition.onFailure && ((error, event, call) => definition.onFailure?.(error, event as never, call)),
    run: (event, context) => definition.run(event as never, { options: given, ...context }),
  });
  const handler = defineHandler<Options>({
    name,
    // Only the topic's name, because its schema applies to the start event alone.
    topic: typeof topic === 'object' ? topic.name : (topic ?? name),
    concurrency,
    file,
    threads,
    limits,
    limiter,
    priorities,
    ...ofJob,
    state: RUN_SCHEMA,
    view: RUN_VIEW,
    tasks: true,
    entries: true,
    labels: true,
    failures: true,
    ...(options === undefined ? {} : { options }),
    create: (given, context) => new WorkflowHandler(workflow(given), context),
  });
  return { ...handler, startOn, runs };
}

function faultIn<Topic extends TopicRef, Options, Input extends StandardSchema | undefined>(
  definition: WorkflowSettings<Topic, Options, Input>,
): string | null {
  const { startOn = 'start', cancelOn, keepMs = WEEK_MS, retry = {}, version = 1, input, onFailure, run } = definition;
  if (typeof run !== 'function') return 'needs a function run';
  if (typeof startOn !== 'string' || startOn === '') return 'needs startOn: the type of the event that starts a run';
  if (cancelOn !== undefined && (typeof cancelOn !== 'string' || cancelOn === startOn))
    return 'needs an event type for cancelOn that differs from startOn';
  if (!(Number.isSafeInteger(version) && version >= 1))
    return `needs a whole number from 1 as its version, found ${JSON.stringify(version)}`;
  if (input !== undefined && input?.['~standard'] === undefined)
    return "needs a Standard Schema for input, such as Zod's";
  if (onFailure !== undefined && typeof onFailure !== 'function') return 'needs a function for onFailure';
  if (!(keepMs > 0)) return `needs a keepMs above 0, found ${keepMs}`;
  return faultInNumbers({ keepMs }) ?? faultInOptions(retry, RETRY_OPTIONS);
}
