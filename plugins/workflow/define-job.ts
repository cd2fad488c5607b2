/** `defineJob`: a workflow with one step. job-rules.ts has what else is different. */

import {
  type PluginLog,
  type ReplyInitOf,
  type StandardSchema,
  type TopicRef,
  warnOfUnknownOptions,
} from '../../core/hooks/index.ts';
import type { StepContext, Stored } from '../runs/context.ts';
import { propertiesOf } from '../runs/errors.ts';
import {
  COMMON_OPTIONS,
  pluginOf,
  type RunPlugin,
  type RunSettings,
  type StartData,
  type StartEvent,
  WEEK_MS,
} from './define.ts';
import { JOB_STEP } from './job-rules.ts';

const TIMEOUT_MS = 3_600_000;
/** The handler's timeout also limits its own work, so a shorter one applies only to the step. */
const HANDLER_TIMEOUT_MIN_MS = 30_000;

/** The second argument of a job's `run`. */
export interface JobContext<Options = undefined> extends StepContext {
  /** The key of the job. */
  readonly key: string;
  /** The handler's `options` from the configuration. */
  readonly options: Options;
  /** Writes to the runtime's log, with the job's key. */
  readonly log: PluginLog;
}

/** The argument of `defineJob`. */
export interface JobSettings<Topic extends TopicRef = string, Options = undefined, Input = undefined, Result = unknown>
  extends RunSettings<Topic, Options, Input> {
  /** Limits each attempt. The configuration can override one of 30 seconds or more. Default: an hour. */
  readonly timeoutMs?: number;
  /** Ordinary code, which runs at least once, and returns JSON. */
  run(
    event: StartEvent<NoInfer<Topic>, NoInfer<Input>>,
    context: JobContext<NoInfer<Options>>,
  ): Result | PromiseLike<Result>;
}

/**
 * Defines a queue of jobs. Add jobs with `runsOf`.
 *
 *     export const mail = defineJob({
 *       name: 'mail',
 *       input: z.object({ to: z.string() }),
 *       run: ({ data }, { id }) => sendWelcome(data.to, id),
 *     });
 */
export function defineJob<
  Topic extends TopicRef = string,
  Options = undefined,
  Input extends StandardSchema | undefined = undefined,
  Result extends ReplyInitOf<Topic> = ReplyInitOf<Topic>,
>(definition: JobSettings<Topic, Options, Input, Result>): RunPlugin<StartData<Topic, Input>, Stored<Result>> {
  const { name, concurrency = 10, priorities = true, timeoutMs = TIMEOUT_MS } = definition;
  if (typeof definition.run !== 'function') throw new TypeError(`job ${name} needs a function run`);
  if (!(Number.isInteger(timeoutMs) && timeoutMs > 0))
    throw new TypeError(`job ${name} needs a whole timeoutMs above 0, found ${timeoutMs}`);
  const plugin = pluginOf<Topic, Options, Input>(
    {
      ...definition,
      concurrency,
      priorities,
      version: 1,
      restart: true,
      run(event, { key, options, log, step }) {
        const attempts = Number(propertiesOf(event).workflowattempts);
        const action = (call: StepContext) => definition.run(event, { ...call, key, options, log });
        return step(JOB_STEP, action, {
          abortOnCancel: true,
          onExhausted: 'throw',
          attempts: attempts >= 1 ? attempts : undefined,
          timeoutMs: timeoutMs < HANDLER_TIMEOUT_MIN_MS ? timeoutMs : undefined,
        });
      },
    },
    { timeoutMs: Math.max(timeoutMs, HANDLER_TIMEOUT_MIN_MS), keepHandledMs: WEEK_MS },
  );
  return warnOfUnknownOptions(plugin, definition, [...COMMON_OPTIONS, 'timeoutMs']);
}
