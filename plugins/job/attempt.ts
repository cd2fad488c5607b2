/** Calls a job's `run` or `onFailure`, as one attempt of its task. The runtime takes care of the timeout, the backoff and the count. */

import type { CloudEvent, HandlerContext, StandardSchema } from '../../core/hooks/index.ts';
import { applySettings, asksToWait, callWatched, contextOf, isTriedAgain, marked } from '../runs/attempts.ts';
import type { RunTask, StepContext } from '../runs/context.ts';
import { messageOf, propertiesOf } from '../runs/errors.ts';
import { scopes, type Warn } from '../runs/scope.ts';
import { asTaskResult, check, copyOf, readOutput } from '../runs/values.ts';
import { runLogOf } from '../runs/warnings.ts';
import type { TaskResult } from './inputs.ts';
import { readValue } from './large-values.ts';
import { retryOf } from './proceed.ts';
import type { Job, Value } from './record.ts';
import { errorOfJob } from './replies.ts';
import { firstDueAtMs } from './reports.ts';
import type { Rules } from './turn.ts';

/** A definition with its defaults and options, and without its types. */
export interface JobDefinition extends Rules {
  readonly input: StandardSchema | undefined;
  readonly reply: StandardSchema | undefined;
  readonly options: unknown;
  run(event: CloudEvent, context: StepContext & { readonly key: string; readonly options: unknown }): unknown;
  onFailure(error: Error, event: CloudEvent, call: StepContext): unknown;
}

export interface Attempt {
  readonly definition: JobDefinition;
  readonly key: string;
  readonly job: Job;
  readonly task: RunTask;
  readonly context: Pick<HandlerContext, 'clock' | 'log'>;
  readonly warn: Warn;
  /** When the handler was created. An older job may have passed another `input` schema. */
  readonly deployedMs: number;
}

export async function callRun(attempt: Attempt): Promise<TaskResult> {
  const { definition, job, task } = attempt;
  const runId = job.start.id;
  if (job.result !== undefined) return { runId, value: (await readValue(job.result, task.entries)).value };
  task.setPreparing?.(true);
  const attempts = await applySettings(task, retryOf(definition, job, 'run'), job.run);
  const event = await eventOf(attempt);
  let { resumed } = task;
  if (resumed === undefined && job.checkpoint) resumed = (await readValue(job.checkpoint, task.entries)).value;
  task.signal.throwIfAborted();
  task.setPreparing?.(false);
  return await callPrepared(attempt, { event, attempts, resumed });
}

interface Prepared {
  readonly event: CloudEvent;
  readonly attempts: number;
  readonly resumed: unknown;
}

export async function callPrepared(attempt: Attempt, { event, attempts, resumed }: Prepared): Promise<TaskResult> {
  const { definition, key, job, task, context, warn } = attempt;
  const runId = job.start.id;
  // A task that returns loses its checkpoint, so one that asks to wait has to pass it on.
  let saved = copyOf(task.resumed);
  const checkpoint = async (value: unknown): Promise<void> => {
    const stored = task.checkpoint(value);
    const copy = plainCopyOf(value);
    await stored;
    saved = copy;
  };
  const log = task.log ?? runLogOf(context.log, key, () => task.attempt);
  const { id, attempt: number, signal, write, get } = contextOf(task, `${runId}:step:1:run`, job.run?.attempts);
  const call = { id, attempt: number, signal, write, checkpoint, resumed, get, log, key, options: definition.options };
  task.watch?.wasDue(firstDueAtMs(job));
  try {
    // A query builder starts its work in `then`, which must be called inside the scope too.
    const run = () => Promise.resolve(definition.run(event, call));
    const value = await scopes.run({ warn, inside: 'the job' }, callWatched, task, run);
    if (task.watch) await foreseeHold(attempt, value);
    return { runId, value: asTaskResult(value) };
  } catch (error) {
    const { usesAttempt, retryAfterMs } = propertiesOf(error);
    if (usesAttempt !== false || typeof retryAfterMs !== 'number') throw failure(attempt, 'run', error, attempts);
    const untilMs = Math.ceil(context.clock.now() + Math.max(0, retryAfterMs));
    return { runId, wait: { untilMs, why: messageOf(error), checkpoint: saved } };
  }
}

/** A result that the topic's `reply` schema refuses will hold the job in its next turn. So this attempt has failed. */
async function foreseeHold({ definition: { reply }, task }: Attempt, value: unknown): Promise<void> {
  if (reply === undefined) return;
  const checked = await check(reply, plainCopyOf(value), 'the result of run').catch((error: unknown) => ({ error }));
  if ('error' in checked) task.watch?.threw(checked.error);
}

export async function callOnFailure(attempt: Attempt): Promise<undefined> {
  const { definition, job, task, warn } = attempt;
  const attempts = await applySettings(task, retryOf(definition, job, 'onFailure'), job.onFailure);
  const event = await eventOf(attempt);
  const round = job.retries === undefined ? '' : `.${job.retries}`;
  const call = contextOf(task, `${job.start.id}${round}:step:0:onFailure`, job.onFailure?.attempts);
  try {
    await scopes.run(
      { warn, inside: 'onFailure' },
      callWatched,
      task,
      async () => await definition.onFailure(errorOfJob(job), event, call),
    );
  } catch (error) {
    throw failure(attempt, 'onFailure', error, attempts);
  }
}

/** Logs an error that is retried. @returns what the task throws */
function failure({ task, warn }: Attempt, name: 'run' | 'onFailure', error: unknown, attempts: number): unknown {
  if (asksToWait(error)) return error;
  if (!isTriedAgain(task, error, attempts)) return marked(error);
  warn(`retried ${name}`, `${name === 'run' ? 'the job' : name} failed, and is retried: ${messageOf(error)}`, error);
  return error;
}

/** Returns undefined for a value that is not JSON. The runtime refuses such a value itself, with a better message. */
function plainCopyOf(value: unknown): unknown {
  try {
    return copyOf(value);
  } catch {
    return undefined;
  }
}

/** Returns the event that started the job, with the output of the `input` schema as its data. */
async function eventOf({ definition, job, task, warn, deployedMs }: Attempt): Promise<CloudEvent> {
  const { event } = job.start;
  const stored = job.start.data;
  const data = stored.entry === undefined ? stored : await readValue(stored, task.entries);
  const { value, output } = data;
  const isOld = Date.parse(event.time ?? '') < deployedMs;
  if (output === 'unstorable') return { ...event, data: await checkAgain(definition.input, data, warn) };
  if (isOld) void checkAgain(definition.input, data, warn);
  // The attempt has its own copy of the job, so we may change the event in place.
  return Object.assign(event, { data: output === undefined ? value : readOutput(value, output) });
}

/** A deploy may have changed `input` since it accepted the job. The job runs anyway, because its code may cope. Never rejects. */
async function checkAgain(input: StandardSchema | undefined, { value }: Value, warn: Warn): Promise<unknown> {
  const checked = await check(input, value, "the job's data").catch((error: unknown) => ({ error }));
  if ('value' in checked) return checked.value;
  warn('accepted', `${messageOf(checked.error)}. It was accepted earlier, so run gets it unchanged`);
  return value;
}
