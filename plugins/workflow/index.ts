/** The entry point `threadkeeper/workflow`: workflows as plain async functions. It uses only the public plugin API. */

import {
  defineHandler,
  type EventOf,
  type Plugin,
  type ReplyInitOf,
  type StandardSchema,
  type TopicRef,
} from '../../core/hooks/index.ts';
import type { RunContext, StepRetry } from './context.ts';
import { WorkflowHandler } from './handler.ts';
import { faultInNumbers, faultInOptions, RETRY_OPTIONS } from './options.ts';
import type { Workflow } from './replay.ts';
import { RUN_SCHEMA } from './run-schema.ts';
import { RUN_VIEW } from './view.ts';

export {
  type CallOptions,
  type RunContext,
  type StepCall,
  type StepContext,
  StepError,
  type StepOptions,
  type StepRetry,
  type Stored,
  type WaitOptions,
  type WorkflowContext,
} from './context.ts';
export { retryRun } from './retry.ts';
export type { Attempts, EarlyEvent, ErrorRecord, StepRecord, UndoRecord, WorkflowRun } from './run-state.ts';

const WEEK_MS = 7 * 86_400_000;

/** The argument of `defineWorkflow`. */
export interface WorkflowDefinition<Topic extends TopicRef = string, Options = undefined> {
  /** The name of the plugin and its handler. */
  readonly name: string;
  /** A topic from `defineTopic`. Its schema types the event that starts a run, and its `reply` the result. */
  readonly topic?: Topic;
  /** The type of the event that starts a run. Each key has one run. */
  readonly startOn: string;
  /** The type of the event that cancels the key's run, and undoes its steps. Default: runs cannot be cancelled. */
  readonly cancelOn?: string;
  /** How long an ended run is kept, and an event for a run that has not started. Default: a week. */
  readonly keepMs?: number;
  /** Defaults for the options of every step. */
  readonly retry?: StepRetry;
  /** How many runs execute steps at once on each thread. The configuration can override it. Default 100. */
  readonly concurrency?: number;
  /** Validates the handler's `options`. Without a schema, the workflow accepts no options. */
  readonly options?: StandardSchema<unknown, Options>;
  /** Called again from the top after a restart or a deploy, so effects, time and randomness belong in steps. */
  run(event: EventOf<NoInfer<Topic>>, context: RunContext<NoInfer<Options>>): Promise<ReplyInitOf<NoInfer<Topic>>>;
}

/**
 * Defines a handler that runs an async function for each key, and continues it after waits, restarts and deploys.
 *
 *     export default defineWorkflow({
 *       name: 'welcome',
 *       startOn: 'signed-up',
 *       async run(_event, { key, step, sleep }) {
 *         await sleep('a day', 86_400_000);
 *         await step('mail', ({ id }) => sendTips(key, id));
 *       },
 *     });
 */
export function defineWorkflow<Topic extends TopicRef = string, Options = undefined>(
  definition: WorkflowDefinition<Topic, Options>,
): Plugin {
  const { name, topic, startOn, cancelOn, keepMs = WEEK_MS, retry = {}, concurrency = 100, options } = definition;
  const fault = faultIn(definition);
  if (fault !== null) throw new TypeError(`workflow ${name} ${fault}`);
  const typed = typeof topic === 'object' ? topic : undefined;
  const workflow = (given: Options): Workflow => ({
    name,
    startOn,
    cancelOn,
    keepMs,
    retry,
    input: typed?.schema,
    reply: typed?.reply,
    // The handler passes the output of this topic's schema, so the cast is safe.
    run: (event, context) => definition.run(event as EventOf<Topic>, { options: given, ...context }),
  });
  return defineHandler<Options>({
    name,
    // Only its name: the schema is for the start event alone.
    topic: typeof topic === 'object' ? topic.name : (topic ?? name),
    concurrency,
    state: RUN_SCHEMA,
    view: RUN_VIEW,
    tasks: true,
    entries: true,
    labels: true,
    failures: true,
    ...(options === undefined ? {} : { options }),
    create: (given, context) => new WorkflowHandler(workflow(given), context),
  });
}

function faultIn<Topic extends TopicRef, Options>(definition: WorkflowDefinition<Topic, Options>): string | null {
  const { startOn, cancelOn, keepMs = WEEK_MS, retry = {}, run } = definition;
  if (typeof run !== 'function') return 'needs a function run';
  if (typeof startOn !== 'string' || startOn === '') return 'needs startOn: the type of the event that starts a run';
  if (cancelOn !== undefined && (typeof cancelOn !== 'string' || cancelOn === startOn))
    return 'needs an event type for cancelOn that differs from startOn';
  if (!(keepMs > 0)) return `needs a keepMs above 0, found ${keepMs}`;
  return faultInNumbers({ keepMs }) ?? faultInOptions(retry, RETRY_OPTIONS);
}
