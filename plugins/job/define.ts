/** `defineJob`: checks a definition, and turns it into a handler. Read phases.ts first: it has a job's whole life. */

import type { HandlerContext, ReplyInitOf, StandardSchema, TopicRef } from '../../core/hooks/index.ts';
import type { RunSetup } from '../../core/hooks/run-host.ts';
import type { Storable } from '../../core/hooks/storable.ts';
import { withConfigured } from '../runs/attempts.ts';
import type { StepContext, Stored } from '../runs/context.ts';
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
import { faultInOptions } from '../runs/options.ts';
import type { JobDefinition } from './attempt.ts';
import { JobHandler } from './handler.ts';
import { IF_OPEN } from './phases.ts';
import { readerOf } from './reader.ts';
import type { KeepTimes } from './record.ts';
import { attemptsOf } from './reports.ts';
import { cronOptionsOf, faultInSchedule, type JobSchedule } from './schedule.ts';
import type { Rules } from './turn.ts';
import { expiryOf, viewOf } from './view.ts';

const TIMEOUT_MS = 3_600_000;
/** The handler's timeout also limits its own work, so a shorter one applies only to the task. */
const HANDLER_TIMEOUT_MIN_MS = 30_000;

/** The second argument of a job's `run`. */
export interface JobContext<Options = undefined> extends StepContext {
  /** The key of the job. */
  readonly key: string;
  /** The handler's `options` from the configuration. */
  readonly options: Options;
}

/** The argument of `defineJob`. The compiler infers its type parameters. */
export interface JobOptions<
  Topic extends TopicRef = string,
  Options = undefined,
  Input = undefined,
  Result = unknown,
  Annotated = unknown,
> extends Omit<RunSettings<Topic, Options, Input>, 'keepMs'> {
  /**
   * Limits each attempt. The configuration can override it. Default: an hour.
   *
   * A job that ignores its `signal` keeps its slot for at most as long again. Its retry may then begin although the old call has not
   * ended.
   */
  readonly timeoutMs?: number;
  /**
   * What a start does while its key's job is waiting, delayed or running. `update`, the default, replaces the data of a job that has
   * not begun, and otherwise runs next. `reschedule` also takes the new due time. `ignore` drops the start.
   *
   * A job that has not begun also takes the new `priority` and `attempts`, and with `update` keeps its place in the queue. One that
   * was due during a restart counts as begun. Unless it is dropped, a start also ends the wait after a `RetryLaterError` that uses no
   * attempt.
   */
  readonly ifOpen?: 'update' | 'reschedule' | 'ignore' | undefined;
  /**
   * Starts the job at these times: a cron pattern in UTC, or a list of schedules. Each schedule has one key, so its jobs never overlap.
   * Times that are missed while no worker runs give one job.
   */
  readonly schedule?: string | readonly JobSchedule<NoInfer<StartData<Topic, Input>>>[] | undefined;
  /**
   * How long an ended job is kept, or that time for each outcome. It may be `Infinity`. A cancelled job counts as `done`. If you lower
   * it, that also covers the jobs that have already ended. Default: a week, but a failed job stays until you remove it.
   *
   * If you raise it, ended jobs keep their old time, unless they have failed and now have no limit. A job that had failed before its
   * cancel is kept for `failed`, or else for a week.
   */
  readonly keepMs?: number | { readonly done?: number | undefined; readonly failed?: number | undefined };
  /**
   * Ordinary code, which runs at least once, and returns JSON. Its context's `get` reads live configuration. A process that only adds
   * jobs can leave it out.
   */
  run?(
    event: StartEvent<NoInfer<Topic>, NoInfer<Input>> & Annotated,
    context: JobContext<NoInfer<Options>>,
  ): Result | PromiseLike<Result>;
}

/** `Data` is inferred from the annotation of `run`'s event. It counts only if there is one, and no schema gives a type. */
type IfAnnotated<Topic, Input, Data, Then, Else> = unknown extends Data
  ? Else
  : unknown extends StartEvent<Topic, Input>['data']
    ? Then
    : Else;

type AnnotatedEvent<Topic, Input, Data> = IfAnnotated<Topic, Input, Data, { readonly data: Data }, unknown>;

/** Lets the annotation stand in for `input`. */
type InputOf<Topic, Input, Data> = IfAnnotated<Topic, Input, Data, NoInfer<StandardSchema<Data>>, Input>;

/**
 * Defines a queue of jobs. Add jobs with `runsOf`.
 *
 *     export const mail = defineJob({
 *       name: 'mail',
 *       input: z.object({ to: z.string() }),
 *       run: ({ data }, { id }) => sendWelcome(data.to, id),
 *     });
 *
 * For types without a schema, annotate the event: `run: ({ data }: { data: Mail }) => …`. Nothing then checks the data at run time.
 */
export function defineJob<
  Topic extends TopicRef = string,
  Options = undefined,
  Input extends StandardSchema | undefined = undefined,
  Result extends ReplyInitOf<Topic> = ReplyInitOf<Topic>,
  Data = unknown,
>(
  definition: Omit<JobOptions<Topic, Options, Input, Result, AnnotatedEvent<Topic, Input, Data>>, 'onFailure'> &
    Pick<RunSettings<Topic, Options, InputOf<Topic, Input, Data>>, 'onFailure'> &
    NoInfer<Storable<Result>>,
): RunPlugin<StartData<Topic, InputOf<Topic, Input, Data>>, Stored<Result>> {
  const { name, startOn = 'start', ifOpen = 'update', retry = {}, timeoutMs = TIMEOUT_MS } = definition;
  // `run` may be left out, but `run: undefined` is a failed import.
  const fault =
    faultInSettings({ run() {}, ...definition }) ??
    faultIn(definition) ??
    (definition.schedule === undefined ? null : faultInSchedule(definition.schedule));
  if (fault !== null) throw new TypeError(`job ${name} ${fault}`);
  const rules: Rules = {
    name,
    startOn,
    ifOpen,
    retry,
    keepMs: keepTimesOf(definition),
    timeoutMs: timeoutMs < HANDLER_TIMEOUT_MIN_MS ? timeoutMs : undefined,
    hasOnFailure: definition.onFailure !== undefined,
  };
  // The handler passes the output of the schema, so the casts are safe.
  const withOptions = (options: Options, setup: RunSetup): JobDefinition => ({
    ...rules,
    retry: withConfigured(retry, setup),
    timeoutMs: withConfigured({ timeoutMs: rules.timeoutMs }, setup).timeoutMs,
    ...schemasOf(definition),
    options,
    run: (event, context) => definition.run?.(event as never, context as never),
    onFailure: (error, event, call) => definition.onFailure?.(error, event as never, call),
  });
  const handler = {
    concurrency: 10,
    priorities: true,
    timeoutMs: Math.max(timeoutMs, HANDLER_TIMEOUT_MIN_MS),
    keepHandledMs: WEEK_MS,
    schedules: definition.schedule === undefined ? [] : cronOptionsOf(definition.schedule, startOn),
    create: (options: Options, context: HandlerContext & RunSetup) => {
      if (definition.run === undefined) throw new TypeError(`job ${name} needs a function run`);
      return new JobHandler(withOptions(options, context), context);
    },
  };
  return runPluginOf(definition, handler, {
    isJob: true,
    hasDefaultTimeout: definition.timeoutMs === undefined,
    settings: { name, startOn, ifOpen },
    moreOptions: ['timeoutMs', 'ifOpen', 'schedule'],
    view: viewOf(rules),
    reader: readerOf(rules),
    expiry: expiryOf(keepTimesOf(definition, Infinity)),
    ...attemptsOf(name),
  });
}

type OwnOptions = Pick<JobOptions, 'retry' | 'keepMs' | 'timeoutMs' | 'ifOpen'>;

/** A failed job is work that is not done, so it stays as a dead letter does. */
function keepTimesOf({ keepMs = {} }: OwnOptions, defaultMs = WEEK_MS): KeepTimes {
  const { done, failed } = typeof keepMs === 'object' ? { ...keepMs } : { done: keepMs, failed: keepMs };
  return { done: done ?? defaultMs, failed: failed ?? Infinity, dismissed: failed ?? defaultMs };
}

function faultIn(options: OwnOptions): string | null {
  const { keepMs, timeoutMs = TIMEOUT_MS, ifOpen = 'update' } = options;
  if (!(Number.isInteger(timeoutMs) && timeoutMs > 0)) return `needs a whole timeoutMs above 0, found ${timeoutMs}`;
  if (options.retry?.thenEveryMs !== undefined) return 'is never held, so it has no thenEveryMs: raise its attempts';
  if (!IF_OPEN.includes(ifOpen))
    return `needs one of ${IF_OPEN.join(', ')} for ifOpen, found ${JSON.stringify(ifOpen)}`;
  const unknown = typeof keepMs === 'object' ? faultInOptions(keepMs, ['done', 'failed']) : null;
  if (unknown !== null) return `has a keepMs that ${unknown}`;
  const { done, failed } = keepTimesOf(options);
  return faultInKeepMs(done) ?? faultInKeepMs(failed);
}
