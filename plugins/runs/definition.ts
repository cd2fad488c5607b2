/** What the definitions of jobs and workflows share: their common settings, the checks of those, and their plugin. */

import type { RunKind } from '../../core/events/entries/run-kind.ts';
import {
  type CloudEvent,
  checkOptionNames,
  defineHandler,
  type EventInitOf,
  type EventOf,
  type HandlerDefinition,
  type Plugin,
  type StandardSchema,
  type StateView,
  type TopicRef,
  type ZnodeDefinition,
} from '../../core/hooks/index.ts';
import type { CheckReport, CheckRequest } from './check.ts';
import type { StepCall, StepRetry } from './context.ts';
import { faultInNumbers, faultInOptions, RETRY_OPTIONS } from './options.ts';
import type { ReadSettings } from './queue.ts';
import { queriesOf, type RunReader, readsOf } from './reader.ts';
import type { EventSchemas } from './typed-events.ts';

export const WEEK_MS = 7 * 86_400_000;
const COMMON_OPTIONS =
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
  /**
   * How long an ended run is kept, and an event for a run that has not started. With `Infinity`, such an event waits for a week. If you
   * lower it, that also covers the runs that have already ended. Default: a week.
   */
  readonly keepMs?: number;
  /** Defaults for the options of every step. The configuration's `retry` and `timeoutMs` override them. */
  readonly retry?: StepRetry;
  /**
   * How many runs execute steps at once on each thread. To change it at run time, pass a znode with a default. The configuration can
   * override it. Default 100, and 10 for jobs.
   *
   * If the znode's value is no whole number from 1 to 10,000, the last good one stays, and the log and `status` report it.
   */
  readonly concurrency?: number | ZnodeDefinition<unknown, number>;
  /** Validates the handler's `options`. Without a schema, the workflow accepts no options. */
  readonly options?: StandardSchema<unknown, Options>;
  /** Runs as a last step, once a run has failed and is undone. If it fails too, that only sets the label `problem`. */
  onFailure?(error: RunError, event: StartEvent<NoInfer<Topic>, NoInfer<Input>>, call: StepCall): unknown;
}

type RunError = Error & { readonly code?: string | number | undefined };

/** A workflow or a job: a handler's plugin, with what `runsOf` needs. */
export interface RunPlugin<Data = unknown, Result = unknown> extends Plugin {
  readonly runs?: {
    readonly input: StandardSchema | undefined;
    readonly isJob: true | undefined;
    /** @internal False for a job that this process can only add. */
    readonly hasRun?: boolean;
    /** @internal For a worker that lacks this definition. */
    readonly settings?: ReadSettings;
    /** @internal */
    readonly kind?: RunKind;
    /** @internal Only a workflow has it. */
    readonly check?: ((request: CheckRequest) => Promise<CheckReport>) | undefined;
    /** @internal The handle reads them here, because a program may have given the plugin its own `events`. */
    readonly events?: EventSchemas | undefined;
    /** Only for the compiler. */
    readonly types?: { readonly data: Data; readonly result: Result };
  };
}

/** What only one kind of run knows. */
interface Kind extends Omit<RunKind, 'name' | 'startRules' | keyof ReturnType<typeof readsOf>> {
  readonly isJob?: true;
  readonly moreOptions: readonly string[];
  readonly settings: ReadSettings;
  readonly view: StateView;
  readonly reader: RunReader;
  readonly events?: EventSchemas | undefined;
  readonly check?: (request: CheckRequest) => Promise<CheckReport>;
}

/** The settings that both kinds treat alike. */
type Settings<Options> = Omit<RunSettings<TopicRef, Options, StandardSchema | undefined>, 'keepMs' | 'onFailure'> & {
  readonly run?: unknown;
  readonly onFailure?: unknown;
  readonly restart?: boolean | undefined;
};

/** @returns what is wrong, or null */
export function faultInSettings({
  startOn = 'start',
  retry = {},
  input,
  onFailure,
  run,
}: Settings<unknown>): string | null {
  if (typeof run !== 'function') return 'needs a function run';
  if (typeof startOn !== 'string' || startOn === '') return 'needs startOn: the type of the event that starts a run';
  if (input !== undefined && input?.['~standard'] === undefined)
    return "needs a Standard Schema for input, such as Zod's";
  if (onFailure !== undefined && typeof onFailure !== 'function') return 'needs a function for onFailure';
  return faultInOptions(retry, RETRY_OPTIONS);
}

export function faultInKeepMs(keepMs: number): string | null {
  if (keepMs === Infinity) return null;
  return keepMs > 0 ? faultInNumbers({ keepMs }) : `needs a keepMs above 0, found ${keepMs}`;
}

/** For the data of a start, and for the result. */
export function schemasOf({ topic, input }: Settings<unknown>): Record<'input' | 'reply', StandardSchema | undefined> {
  const typed = typeof topic === 'object' ? topic : undefined;
  return { input: input ?? typed?.schema, reply: typed?.reply };
}

/** @param own  the settings of its handler that depend on its kind. The definition overrides `concurrency` and `priorities` */
export function runPluginOf<Options, Data, Result>(
  definition: Settings<Options>,
  own: Omit<HandlerDefinition<Options>, 'name'> & { readonly concurrency: number },
  { isJob, moreOptions, settings, view, reader, events, check, ...members }: Kind,
): RunPlugin<Data, Result> {
  const { name, topic, startOn = 'start', file, threads, options, limits, limiter } = definition;
  checkOptionNames(`the definition of ${name}`, definition, [...COMMON_OPTIONS, ...moreOptions]);
  const { concurrency = own.concurrency, priorities = own.priorities } = definition;
  const { input } = schemasOf(definition);
  const startRules = { startOn, input, events, isJob, restarts: Boolean(isJob ?? definition.restart) };
  const kind = { name, startRules, ...members, ...readsOf(reader) };
  const runs = { input, isJob, hasRun: definition.run !== undefined, settings, kind, events, check };
  const handler = defineHandler<Options>({
    ...own,
    view: { ...view, ...queriesOf(reader), runs: kind },
    name,
    // Only the topic's name, because its schema applies to the start event alone.
    topic: typeof topic === 'object' ? topic.name : (topic ?? name),
    concurrency,
    file,
    threads,
    limits,
    limiter,
    priorities,
    tasks: true,
    entries: true,
    labels: true,
    failures: true,
    ...(options === undefined ? {} : { options }),
  });
  return { ...handler, startOn, runs, functions: [definition.run, definition.onFailure] };
}
