/** `defineWorkflow`: checks a definition, and turns it into a handler. */

import type { HandlerContext, ReplyInitOf, StandardSchema, TopicRef } from '../../core/hooks/index.ts';
import type { RunSetup } from '../../core/hooks/run-host.ts';
import type { Storable } from '../../core/hooks/storable.ts';
import { RUN_SCHEMA } from '../compat/runs/old-records.ts';
import { STOPPED_LABELS } from '../compat/workflow/unversioned.ts';
import { withConfigured } from '../runs/attempts.ts';
import type { Stored } from '../runs/context.ts';
import {
  faultInKeepMs,
  faultInSettings,
  type RunPlugin,
  type RunSettings,
  runPluginOf,
  type StartData,
  type StartEvent,
  schemasOf,
  WEEK_MS,
} from '../runs/definition.ts';
import { type EventSchemas, faultInEvents, type IfDeclared } from '../runs/typed-events.ts';
import type { ProvidedContext, TypedContext } from './context.ts';
import { WorkflowHandler } from './handler.ts';
import { expiryOf } from './life/expiry.ts';
import { readerOf } from './reader.ts';
import type { Workflow } from './replay/replay.ts';
import { attemptsOf } from './reports.ts';
import { RUN_VIEW } from './view.ts';

/** The argument of `defineWorkflow`. The compiler infers its type parameters. */
export interface WorkflowOptions<
  Topic extends TopicRef = string,
  Options = undefined,
  Input = undefined,
  Result = unknown,
  Context = ProvidedContext<Options>,
  Events = EventSchemas,
  Annotated = unknown,
> extends RunSettings<Topic, Options, Input> {
  /** A whole number from 1. Raise it when you change the steps. Default 1. */
  readonly version?: number;
  /**
   * The type of the event that cancels the key's run, and undoes its steps.
   *
   * A cancel that arrives up to an hour before its start still counts. `app.cancel` does not stop a run.
   */
  readonly cancelOn?: string;
  /**
   * A start replaces the key's ended run. Default false.
   *
   * A failed or cancelled run is replaced after its undo.
   */
  readonly restart?: boolean;
  /** A schema for each type of event that a run takes. They type and check `send` and `waitFor`. Default: any type, with any data. */
  readonly events?: Events;
  /** Called again from the top after a restart or a deploy, so effects, time and randomness belong in steps. */
  run(event: StartEvent<NoInfer<Topic>, NoInfer<Input>> & Annotated, context: Context): Promise<Result>;
}

/**
 * The annotation `{ data: Order }` types the data of a start. An annotation with a whole `CloudEvent` does not, because existing programs
 * have it and start their runs with any data. `Spec`, its `specversion`, tells the two apart.
 */
type IsAnnotated<Data, Spec> = unknown extends Spec ? (unknown extends Data ? false : true) : false;

/** A schema overrules the annotation. With one object for all conditions, a false one decides even if another is still generic. */
type IfAnnotated<Topic, Input, Data, Spec, Then, Else> = {
  topic: Topic;
  input: Input;
  isAnnotated: IsAnnotated<Data, Spec>;
} extends { topic: string; input: undefined; isAnnotated: true }
  ? Then
  : Else;

/** The compiler infers `Data` and `Spec` from here. */
type Annotation<Topic, Input, Data, Spec> = IfAnnotated<
  Topic,
  Input,
  Data,
  Spec,
  { readonly data: Data; readonly specversion?: Spec },
  unknown
>;

/** Lets the annotation stand in for `input`. */
type TypedInput<Topic, Input, Data, Spec> = IfAnnotated<Topic, Input, Data, Spec, NoInfer<StandardSchema<Data>>, Input>;

type ContextOf<Events extends EventSchemas, Options, Data> = IfDeclared<
  Events,
  TypedContext<Events, Options, Data>,
  ProvidedContext<Options, Data>
>;

/**
 * Defines a handler that runs an async function for each key, and continues it after waits, restarts and deploys.
 *
 *     export default defineWorkflow({
 *       name: 'welcome',
 *       async run(_event, { key, step, sleep }) {
 *         await sleep('a day', 86_400_000);
 *         await step('mail', ({ id }) => sendTips(key, id));
 *       },
 *     });
 *
 * For types without a schema, annotate the event: `run({ data }: { data: Order }, { step })`. Nothing then checks the data at run time.
 */
export function defineWorkflow<
  Topic extends TopicRef = string,
  Options = undefined,
  Input extends StandardSchema | undefined = undefined,
  Result extends ReplyInitOf<Topic> = ReplyInitOf<Topic>,
  Events extends EventSchemas = EventSchemas,
  Data = unknown,
  Spec = unknown,
>(
  definition: Omit<
    WorkflowOptions<
      Topic,
      Options,
      Input,
      Result,
      ContextOf<
        NoInfer<Events>,
        NoInfer<Options>,
        StartData<NoInfer<Topic>, NoInfer<TypedInput<Topic, Input, Data, Spec>>>
      >,
      Events,
      Annotation<Topic, Input, Data, Spec>
    >,
    'onFailure'
  > &
    Pick<RunSettings<Topic, Options, TypedInput<Topic, Input, Data, Spec>>, 'onFailure'> &
    NoInfer<Storable<Result>>,
): RunPlugin<StartData<Topic, TypedInput<Topic, Input, Data, Spec>>, Stored<Result>> &
  IfDeclared<Events, { readonly events: Events }, unknown> {
  const { name, startOn = 'start', cancelOn, keepMs = WEEK_MS, retry = {}, version = 1, restart, events } = definition;
  const fault = faultInSettings(definition) ?? faultInKeepMs(keepMs) ?? faultIn(definition) ?? faultInEvents(events);
  if (fault !== null) throw new TypeError(`workflow ${name} ${fault}`);
  // The handler passes the output of the schema, so the casts are safe.
  const workflow = (given: Options, setup: RunSetup): Workflow => ({
    ...schemasOf(definition),
    name,
    startOn,
    cancelOn,
    keepMs,
    retry: withConfigured(retry, setup),
    version,
    restart,
    events,
    onFailure: definition.onFailure && ((error, event, call) => definition.onFailure?.(error, event as never, call)),
    run: (event, context) => definition.run(event as never, { options: given, ...context } as never),
  });
  const settings = { name, startOn, cancelOn, version, restart };
  const handler = {
    concurrency: 100,
    state: RUN_SCHEMA,
    create: (given: Options, context: HandlerContext & RunSetup) =>
      new WorkflowHandler(workflow(given, context), context),
  };
  const plugin = runPluginOf(definition, handler, {
    settings,
    events,
    moreOptions: ['version', 'cancelOn', 'restart', 'events'],
    hasDefaultVersion: definition.version === undefined,
    outdatedLabels: STOPPED_LABELS,
    view: RUN_VIEW,
    reader: readerOf(settings),
    expiry: expiryOf(definition.keepMs),
    ...attemptsOf(name),
    async check(request) {
      const { checkRuns } = await import('./check/check.ts');
      const workflowWith = (given: Options) => workflow(given, {});
      return await checkRuns({ settings, options: definition.options, workflowWith }, request);
    },
  });
  // The compiler cannot resolve the conditions in the return type.
  return Object.assign(plugin, events && { events }) as never;
}

function faultIn({
  startOn = 'start',
  cancelOn,
  version = 1,
}: Pick<WorkflowOptions, 'startOn' | 'cancelOn' | 'version'>): string | null {
  if (cancelOn !== undefined && (typeof cancelOn !== 'string' || cancelOn === startOn))
    return 'needs an event type for cancelOn that differs from startOn';
  if (!(Number.isSafeInteger(version) && version >= 1))
    return `needs a whole number from 1 as its version, found ${JSON.stringify(version)}`;
  return null;
}
