/** A job as a handler. Each method turns what has happened into an input, and commits what apply.ts makes of it. */

import type { RunResult } from '../../core/events/entries/run-kind.ts';
import type {
  CloudEvent,
  FailedCall,
  HandlerContext,
  Handling,
  KeyAccess,
  Task,
  TaskAccess,
  TaskPause,
  Timer,
  TypedResult,
} from '../../core/hooks/index.ts';
import type { RunHost } from '../../core/hooks/run-host.ts';
import { commandOfTimer } from '../compat/runs/timer-commands.ts';
import { skipped } from '../runs/attempts.ts';
import { isCommand, isCommandFor } from '../runs/commands.ts';
import type { RunTask } from '../runs/context.ts';
import { messageOf, UsageError } from '../runs/errors.ts';
import { isOwned } from '../runs/owner.ts';
import { copyOfParsed } from '../runs/plain-json.ts';
import { repliesForReplaced } from '../runs/replaced-child.ts';
import { catchRejections } from '../runs/scope.ts';
import { check, type SchemaOutput, writeOutput } from '../runs/values.ts';
import { type WarnOfKey, warningsOf } from '../runs/warnings.ts';
import { apply, needsStage, needsUncertainty } from './apply.ts';
import { callOnFailure, callRun, type JobDefinition } from './attempt.ts';
import { commitOf, FORGOTTEN } from './commit.ts';
import { commandOf, dataOf, type Input, ifOpenIn, type OutcomeInput, startOf, type TaskData } from './inputs.ts';
import { checkInvariants } from './invariants.ts';
import { load, loadNow } from './load.ts';
import { awaitEnd, noteOwner } from './parent.ts';
import { IF_OPEN } from './phases.ts';
import { forgetAtMs, type JobRecord, type Loaded, TASKS, taskNameOf } from './record.ts';
import { originalOf, startsOf } from './repeats.ts';
import { reportEnds } from './reports.ts';
import { type TripHost, tripOf } from './trip.ts';
import type { Turn } from './turn.ts';

/** How long a task waits for an abort that is being committed. If it ended first, it would be logged and counted as failed. */
const ABORT_WAIT_MS = 5000;
/** How many entries `#changes` keeps. An entry is needed only until its commit, so the latest ones are enough. */
const CHANGES_MAX = 1000;

type JobCall = Handling & KeyAccess & RunHost & Partial<TaskAccess & TaskPause> & { readonly isUncertain?: boolean };
type Result = TypedResult | Promise<TypedResult>;
/** Adds what only one kind of call needs, such as a command's reply. */
type AddToTurn = (turn: Turn) => void;

export class JobHandler {
  readonly #definition: JobDefinition;
  readonly #context: HandlerContext;
  readonly #warn: WarnOfKey;
  readonly #inform: WarnOfKey;
  readonly #createdMs: number;
  readonly #tripHost: TripHost;
  /**
   * By task: the key's latest record, if that has changed since the task was queued. The runtime gives a task only the committed
   * record. Without this map, a task could begin with data that a start has just replaced, or after a cancel.
   */
  readonly #changes = new Map<string, JobRecord>();

  constructor(definition: JobDefinition, context: HandlerContext) {
    this.#definition = definition;
    this.#context = context;
    this.#warn = warningsOf(context);
    this.#inform = warningsOf(context, 'info');
    this.#createdMs = context.clock.now();
    this.#tripHost = {
      definition,
      context,
      warn: this.#warn,
      deployedMs: this.#createdMs,
      hasChanged: (key, ref) => this.#changeOf(key, ref) !== undefined,
      runTask: (given, task) => this.runTask(given, task),
    };
    catchRejections();
  }

  handle(event: CloudEvent, call: JobCall): Result {
    const mayBeReplaced = isOwned(event) && call.state !== undefined;
    return mayBeReplaced ? this.#unlessReplaced(event, call) : this.#onEvent(event, call);
  }

  async #unlessReplaced(event: CloudEvent, call: JobCall): Promise<TypedResult> {
    const { record } = await load(call, 'without result');
    const replies = await repliesForReplaced(startsOf(record ?? {}), call);
    return replies === undefined ? await this.#onEvent(event, call) : { replies };
  }

  #onEvent(event: CloudEvent, call: JobCall): Result {
    const { pipeline, pipelineNames = [pipeline] } = this.#context;
    if (event.type === this.#definition.startOn) return this.#onStart(event, call);
    if (isCommand(event) && !isCommandFor(call, pipelineNames)) return {};
    const command = commandOf(call);
    if (command === null) return this.#refuseOtherEvent(event);
    if (isOwned(event)) return this.#onParent(call, command);
    if (command.type === 'retry' && command.conditions.endsBackoff) return this.#retryNow(call, command);
    return this.#apply(call, command, ({ replies, hasActed = false }) => {
      if (isCommand(event)) replies.push({ to: call.replyLater(), reply: hasActed });
      else if (!hasActed) this.#ignore(event, call);
    });
  }

  /** A backoff belongs to the job's task, so the job's phase stays as it is. */
  async #retryNow(call: JobCall, retry: Input): Promise<TypedResult> {
    const isInBackoff = await call.isInBackoff?.(TASKS.run);
    return await this.#apply(call, retry, ({ record, tasks, replies, hasActed = false }) => {
      const endsBackoff = isInBackoff === true && record.job?.phase === 'queued' && !(TASKS.run in tasks);
      if (endsBackoff) tasks[TASKS.run] = { endBackoff: true };
      replies.push({ to: call.replyLater(), reply: hasActed || endsBackoff });
    });
  }

  async #onParent(call: JobCall, cancel: Input): Promise<TypedResult> {
    const isPaused = await call.areTasksPaused?.();
    return await this.#apply(call, cancel, (turn) => awaitEnd(turn, call.event, call.replyLater(), { isPaused }));
  }

  #onStart(event: CloudEvent, call: JobCall): Result {
    if (event.workflowifopen !== undefined && ifOpenIn(event) === undefined)
      throw new UsageError(`ifOpen needs one of ${IF_OPEN.join(', ')}, found ${JSON.stringify(event.workflowifopen)}`);
    return this.#definition.input === undefined ? this.#start(call, 'same') : this.#checkAndStart(call);
  }

  async #checkAndStart(call: JobCall): Promise<TypedResult> {
    const data = dataOf(call.event);
    const checked = await check(this.#definition.input, data, 'the event that starts the run', copyOfParsed);
    if ('value' in checked) return await this.#start(call, writeOutput(data, checked.value));
    // A repeat changes nothing, also if a deploy has made the schema stricter since its original.
    if (await this.#isRepeat(call)) return await this.#start(call, 'unstorable');
    throw checked.error;
  }

  /** Applies a start. `output` is what the `input` schema has made of its data. */
  #start(call: JobCall, output: SchemaOutput): Result {
    const { pipeline, clock } = this.#context;
    const reading = { pipeline, nowMs: clock.now(), ifOpen: this.#definition.ifOpen };
    const caller = call.replyLater();
    const start = startOf(call, reading, { caller, output: output === 'same' ? undefined : output });
    if (!isOwned(call.event)) return this.#apply(call, start);
    return this.#apply(call, start, (turn) => noteOwner(turn, call.event, caller));
  }

  async #isRepeat(call: JobCall): Promise<boolean> {
    const { record } = await load(call, 'without result');
    if (record === undefined || call.event.workflowcall !== undefined) return false;
    return originalOf(record, call.event, this.#definition, this.#context.clock.now()) !== undefined;
  }

  #refuseOtherEvent(event: CloudEvent): never {
    const [expected, found] = [this.#definition.startOn, event.type].map((type) => JSON.stringify(type));
    throw new UsageError(`a job takes only events of the type ${expected}, found ${found}`);
  }

  #ignore({ type }: CloudEvent, { key }: JobCall): void {
    this.#warn(key, `late ${type}`, `event ${JSON.stringify(type)} is ignored: the run has ended`);
  }

  async onTimer(timer: Timer, call: JobCall): Promise<TypedResult> {
    const { name } = timer;
    const command = commandOfTimer(timer);
    if (command !== null) return await this.#apply(call, command);
    if (name === 'continue') return await this.#apply(call, { type: 'timer' });
    if (name === 'forget') {
      const { record } = await load(call, 'without result');
      const latest = this.#look(record);
      if (latest?.job === undefined || (forgetAtMs(latest, this.#definition.keepMs) ?? Infinity) < Infinity)
        return FORGOTTEN;
    }
    return await this.#apply(call, { type: 'look' });
  }

  async runTask({ key, name, data }: Task<TaskData>, task: RunTask): Promise<unknown> {
    const stored = { key, state: task.state, entries: task.entries };
    const { record } = loadNow(stored) ?? (await load(stored, 'without result'));
    const changed = this.#changeOf(key, data.ref);
    const job =
      changed !== undefined && changed.order > (record?.order ?? 0) ? structuredClone(changed.job) : record?.job;
    const isWanted = job?.task === data.ref && (name === TASKS.onFailure || job.phase === 'queued');
    if (!isWanted) {
      task.setPreparing?.(true);
      if (changed !== undefined) await this.#context.clock.wait(ABORT_WAIT_MS, task.signal);
      throw skipped('its job no longer waits for it');
    }
    const warn = this.#warn.bind(null, key);
    const attempt = {
      definition: this.#definition,
      key,
      job,
      task,
      context: this.#context,
      warn,
      deployedMs: this.#createdMs,
    };
    return await (name === TASKS.onFailure ? callOnFailure(attempt) : callRun(attempt));
  }

  onTask(outcome: OutcomeInput['outcome'], call: JobCall): Result {
    const { reply } = this.#definition;
    const { key, data, result } = outcome;
    const end = (fault?: string): Result => this.#apply(call, { type: 'outcome', outcome, fault });
    if (this.#changes.size > 0) this.#changes.delete(`${data?.ref}/${key}`);
    if (reply === undefined || result?.runId === undefined || result.wait !== undefined) return end();
    return check(reply, result.value, 'the result of run', copyOfParsed)
      .catch((error: unknown) => ({ error }))
      .then((checked) => end('error' in checked ? messageOf(checked.error) : undefined));
  }

  /** A call of this handler has failed for good. */
  async onFailure({ event, task, error }: FailedCall, call: JobCall): Promise<TypedResult & { handled?: boolean }> {
    if (task !== undefined) {
      // We turn the failure into an outcome. Otherwise the job would stay open, without a task.
      const cause = new Error(`its outcome could not be stored: ${messageOf(error)}`);
      const { id, name, key, attempt, data } = task;
      const outcome = {
        id,
        name,
        key,
        attempt,
        data: data as TaskData,
        error: Object.assign(cause, { isUncertain: true }),
      };
      return { ...(await this.#apply(call, { type: 'outcome', outcome })), handled: true };
    }
    if (event?.type !== this.#definition.startOn) return {};
    return await this.#apply(call, { type: 'refusal', error: messageOf(error) });
  }

  /** Returns the record as the next call will find it, after a repair by hand. */
  #look(record: JobRecord | undefined): JobRecord | undefined {
    if (record === undefined) return undefined;
    return apply(record, { type: 'look' }, this.#definition, { nowMs: this.#context.clock.now() }).record;
  }

  /** Applies an input. Most jobs need no reads, so this usually returns without a promise. */
  #apply(call: JobCall, input: Input, addTo?: AddToTurn): Result {
    const loaded = loadNow(call);
    if (loaded === null || needsStage(loaded.record, input) || needsUncertainty(loaded.record, input))
      return this.#readAndApply(call, input, addTo);
    return this.#takeTurn(call, input, loaded, addTo);
  }

  async #readAndApply(call: JobCall, input: Input, addTo?: AddToTurn): Promise<TypedResult> {
    const loaded = await load(call);
    const { record } = loaded;
    const [stage, isTaskUncertain] = await Promise.all([
      needsStage(record, input) ? call.stageOf?.(taskNameOf(record?.job)) : undefined,
      needsUncertainty(record, input) ? call.isTaskUncertain?.(TASKS.run) : undefined,
    ]);
    return this.#takeTurn(call, input, { ...loaded, stage, isTaskUncertain }, addTo);
  }

  #takeTurn(
    call: JobCall,
    input: Input,
    loaded: Loaded & Pick<Turn, 'stage' | 'isTaskUncertain'>,
    addTo?: AddToTurn,
  ): TypedResult & RunResult {
    const { isUncertain } = call;
    const { record: before, stage, isTaskUncertain } = loaded;
    const key = call.key ?? '';
    const nowMs = this.#context.clock.now();
    const turn = apply(before, input, this.#definition, { nowMs, stage, isTaskUncertain, isUncertain });
    addTo?.(turn);
    checkInvariants(before, turn.record);
    if (call.watch) reportEnds(call.watch, before?.job, turn);

    const ref = before?.job?.task;
    if (ref !== undefined && input.type !== 'outcome') this.#noteChange(`${ref}/${key}`, turn.record);
    for (const [kind, text, error] of turn.warnings) this.#warn(key, kind, text, error);
    if (turn.hasIgnored)
      this.#inform(key, 'ignored', "a start is dropped, because its job is open and ifOpen is 'ignore'");
    const trip = call.offersTrip && tripOf(this.#tripHost, key, turn);
    if (trip) return { trip, tasks: turn.tasks };
    const commit = commitOf(turn, loaded, key);
    return turn.letter === undefined ? commit : { ...commit, unread: [{ event: call.event, why: turn.letter }] };
  }

  #changeOf(key: string, ref: string): JobRecord | undefined {
    return this.#changes.size === 0 ? undefined : this.#changes.get(`${ref}/${key}`);
  }

  #noteChange(task: string, record: JobRecord): void {
    this.#changes.set(task, record);
    if (this.#changes.size > CHANGES_MAX) this.#changes.delete(this.#changes.keys().next().value ?? '');
  }
}
