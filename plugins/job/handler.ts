/** A job as a handler. Each method turns what has happened into an input, and commits what apply.ts makes of it. */

import type {
  CloudEvent,
  FailedCall,
  HandlerContext,
  Handling,
  KeyAccess,
  Task,
  TaskAccess,
  TaskContext,
  TaskPause,
  Timer,
  TypedResult,
} from '../../core/hooks/index.ts';
import { skipped, traceAndPriorityOf } from '../runs/attempts.ts';
import { withAsker } from '../runs/callers.ts';
import { COMMANDS, commandOfTimer, isCommand, isCommandFor, type RunOutcome } from '../runs/commands.ts';
import type { WithGet } from '../runs/context.ts';
import { messageOf, propertiesOf, UsageError } from '../runs/errors.ts';
import { dropOutcomes, keepOutcome, lostOutcome, OUTCOME_KEEP_MS, outcomeEntry } from '../runs/outcomes.ts';
import { isOwned } from '../runs/owner.ts';
import { copyOfParsed } from '../runs/plain-json.ts';
import { catchRejections } from '../runs/scope.ts';
import { check, writeOutput } from '../runs/values.ts';
import { type WarnOfKey, warningsOf } from '../runs/warnings.ts';
import { apply, needsStage } from './apply.ts';
import { callOnFailure, callRun, type JobDefinition } from './attempt.ts';
import { commandOf, dataOf, type Input, ifOpenIn, type OutcomeInput, startOf, type TaskData } from './inputs.ts';
import { moveLargeValues } from './large-values.ts';
import { load, loadNow } from './load.ts';
import { awaitEnd, noteOwner, tellParent } from './parent.ts';
import { IF_OPEN } from './phases.ts';
import { forgetAtMs, type JobRecord, type Loaded, labelsOf, TASKS, timersOf } from './record.ts';
import { answerAskers, outcomeOf, outcomeOfJob, repliesToCallers, replyOf } from './replies.ts';
import { originalOf } from './starts.ts';
import { storedOf } from './stored.ts';
import type { Turn } from './turn.ts';

/** How long a task waits for an abort that is being committed. If it ended first, it would be logged and counted as failed. */
const ABORT_WAIT_MS = 5000;
/** How many entries `#changes` keeps. An entry is needed only until its commit, so the latest ones are enough. */
const CHANGES_MAX = 1000;
const FORGOTTEN = { state: null, entries: null, labels: null, timers: { continue: null, forget: null, expire: null } };

type Call = Handling & KeyAccess & Partial<TaskAccess & TaskPause> & { readonly isUncertain?: boolean };
type Result = TypedResult | Promise<TypedResult>;

export class JobHandler {
  readonly #definition: JobDefinition;
  readonly #context: HandlerContext;
  readonly #warn: WarnOfKey;
  readonly #inform: WarnOfKey;
  readonly #createdMs: number;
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
    catchRejections();
  }

  handle(event: CloudEvent, call: Call): Result {
    const { pipeline, pipelineNames = [pipeline] } = this.#context;
    if (event.type === this.#definition.startOn) return this.#onStart(event, call);
    if (isCommand(event) && !isCommandFor(call, pipelineNames)) return {};
    if (event.type === COMMANDS.result) return this.#onAsk(call);
    const command = commandOf(call);
    if (command === null) return this.#onOtherEvent(event, call);
    if (isOwned(event)) return this.#onParent(call, command);
    return this.#apply(call, command, ({ replies, hasActed = false }) => {
      if (isCommand(event)) replies.push({ to: call.replyLater(), reply: hasActed });
      else if (!hasActed) this.#ignore(event, call);
    });
  }

  async #onParent(call: Call, cancel: Input): Promise<TypedResult> {
    const isPaused = await call.areTasksPaused?.();
    return await this.#apply(call, cancel, (turn) => awaitEnd(turn, call.event, call.replyLater(), { isPaused }));
  }

  #onStart(event: CloudEvent, call: Call): Result {
    const { input, ifOpen } = this.#definition;
    if (event.workflowifopen !== undefined && ifOpenIn(event) === undefined)
      throw new UsageError(`ifOpen needs one of ${IF_OPEN.join(', ')}, found ${JSON.stringify(event.workflowifopen)}`);
    const start = (output?: ReturnType<typeof writeOutput>): Result => {
      const reading = { pipeline: this.#context.pipeline, nowMs: this.#context.clock.now(), ifOpen };
      const caller = call.replyLater();
      const given = startOf(call, reading, { caller, output: output === 'same' ? undefined : output });
      return this.#apply(call, given, isOwned(event) ? (turn) => noteOwner(turn, caller) : undefined);
    };
    if (input === undefined) return start();
    const data = dataOf(event);
    return check(input, data, 'the event that starts the run', copyOfParsed).then(async (checked) => {
      if ('value' in checked) return await start(writeOutput(data, checked.value));
      // A repeat changes nothing, also if a deploy has made the schema stricter since its original.
      if (await this.#isRepeat(call)) return await start('unstorable');
      throw checked.error;
    });
  }

  async #isRepeat(call: Call): Promise<boolean> {
    const { record } = await load(call, 'without result');
    if (record === undefined || call.event.workflowcall !== undefined) return false;
    return originalOf(record, call.event, this.#definition, this.#context.clock.now()) !== undefined;
  }

  /** The handle of earlier releases asks which job the key's latest start has led to, and then waits for that number. */
  async #onAsk(call: Call): Promise<TypedResult> {
    const to = call.replyLater() ?? '';
    const { run: wanted }: { readonly run?: number } = propertiesOf(call.event.data);
    const { record } = await load(call);
    const outcome = outcomeOf(this.#look(record, call), wanted);
    if (outcome?.status === 'open' && wanted !== undefined)
      return await this.#apply(call, { type: 'look' }, ({ record, replies }) => {
        record.asked = withAsker(record.asked, [to, wanted], replies);
      });
    if (outcome !== undefined) return { replies: [replyOf(to, outcome)] };
    const entry = outcomeEntry(wanted ?? 0);
    const kept = await call.entries.get<RunOutcome>(entry);
    return { replies: [replyOf(to, { ...(kept ?? lostOutcome(wanted ?? 0)), entry })] };
  }

  #onOtherEvent(event: CloudEvent, call: Call): TypedResult {
    const [expected, found] = [this.#definition.startOn, event.type].map((type) => JSON.stringify(type));
    const { status } = call.labels;
    if (status !== 'done' && status !== 'cancelled')
      throw new UsageError(`a job takes only events of the type ${expected}, found ${found}`);
    this.#ignore(event, call);
    return {};
  }

  #ignore({ type }: CloudEvent, { key }: Call): void {
    this.#warn(key, `late ${type}`, `event ${JSON.stringify(type)} is ignored: the run has ended`);
  }

  async onTimer(timer: Timer, call: Call): Promise<TypedResult> {
    const { name } = timer;
    const command = commandOfTimer(timer);
    if (command !== null) return await this.#apply(call, command);
    if (name === 'continue') return await this.#apply(call, { type: 'timer' });
    if (name === 'forget') {
      const { record } = await load(call, 'without result');
      const latest = this.#look(record, call);
      if (latest?.job === undefined || forgetAtMs(latest, this.#definition.keepMs) !== undefined) return FORGOTTEN;
    }
    return await this.#apply(call, { type: 'look' });
  }

  async runTask({ key, name, data }: Task<TaskData>, task: WithGet<TaskContext>): Promise<unknown> {
    const stored = { key, state: task.state, entries: task.entries };
    const { record } = loadNow(stored) ?? (await load(stored, 'without result'));
    const changed = this.#changes.get(`${data.ref}/${key}`);
    const job =
      changed !== undefined && changed.order > (record?.order ?? 0) ? structuredClone(changed.job) : record?.job;
    const isWanted = job?.task === data.ref && (name === TASKS.onFailure || job.phase === 'queued');
    if (!isWanted) {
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

  onTask(outcome: OutcomeInput['outcome'], call: Call): Result {
    const { reply } = this.#definition;
    const { key, data, result } = outcome;
    const end = (fault?: string): Result => this.#apply(call, { type: 'outcome', outcome, fault });
    this.#changes.delete(`${data?.ref}/${key}`);
    if (reply === undefined || result?.runId === undefined || result.wait !== undefined) return end();
    return check(reply, result.value, 'the result of run', copyOfParsed)
      .catch((error: unknown) => ({ error }))
      .then((checked) => end('error' in checked ? messageOf(checked.error) : undefined));
  }

  /** A call of this handler has failed for good. */
  async onFailure({ event, task, error }: FailedCall, call: Call): Promise<TypedResult & { handled?: boolean }> {
    if (task !== undefined) {
      // Otherwise the job would stay open, without a task.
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

  #look(record: JobRecord | undefined, { labels }: Call): JobRecord | undefined {
    return (
      record && apply(record, { type: 'look' }, this.#definition, { nowMs: this.#context.clock.now(), labels }).record
    );
  }

  /** The usual job needs no reads, and so no promise. @param also  adds to the turn */
  #apply(call: Call, input: Input, also?: (turn: Turn) => void): Result {
    const act = (loaded: Loaded, stage?: Turn['stage']): TypedResult => {
      const { labels, isUncertain } = call;
      const turn = apply(loaded.record, input, this.#definition, {
        nowMs: this.#context.clock.now(),
        stage,
        labels,
        isUncertain,
      });
      also?.(turn);
      const ref = loaded.record?.job?.task;
      if (ref !== undefined && input.type !== 'outcome') this.#noteChange(`${ref}/${call.key}`, turn.record);
      return this.#resultOf(turn, loaded, call.key ?? '');
    };
    const loaded = loadNow(call);
    if (loaded !== null && !needsStage(loaded.record, input)) return act(loaded);
    return load(call).then(async (found) => {
      const name = found.record?.job?.onFailure === undefined ? TASKS.run : TASKS.onFailure;
      return act(found, needsStage(found.record, input) ? await call.stageOf?.(name) : undefined);
    });
  }

  #resultOf(turn: Turn, { record: before, oldEntries }: Loaded, key: string): TypedResult {
    const { record, replies, tasks } = turn;
    const { job } = record;
    for (const [kind, text, error] of turn.warnings) this.#warn(key, kind, text, error);
    if (turn.hasIgnored)
      this.#inform(key, 'ignored', "a start is dropped, because its job is open and ifOpen is 'ignore'");
    if (job === undefined && record.refusal === undefined) return { ...FORGOTTEN, replies };
    tellParent(turn, before?.job);
    for (const ended of turn.answers) replies.push(...repliesToCallers(ended));
    const result = job?.result?.value;
    const entries = {
      ...oldEntries,
      ...moveLargeValues(record, oldEntries ? undefined : before),
      ...keptOutcomes(turn),
    };
    answerAskers(turn, result);
    return {
      state: storedOf(record, key),
      labels: labelsOf(record),
      timers: { ...timersOf(record, this.#definition.keepMs), ...(turn.voidsRetry && { retry: null }) },
      ...traceAndPriorityOf(job?.start.event),
      ...(turn.clearsStream && { stream: null }),
      ...(Object.keys(entries).length > 0 && { entries }),
      ...(Object.keys(tasks).length > 0 && { tasks }),
      ...(replies.length > 0 && { replies }),
    };
  }

  #noteChange(task: string, record: JobRecord): void {
    this.#changes.set(task, record);
    if (this.#changes.size > CHANGES_MAX) this.#changes.delete(this.#changes.keys().next().value ?? '');
  }
}

/** @returns the entries that change */
function keptOutcomes({ record, replaced, nowMs }: Turn): Readonly<Record<string, RunOutcome | null>> {
  const isRecent = replaced !== undefined && nowMs - (replaced.endedAtMs ?? 0) < OUTCOME_KEEP_MS;
  if (!isRecent && record.kept === undefined) return {};
  const { kept, entries } = isRecent
    ? keepOutcome(record.kept, { ...outcomeOfJob(replaced), entry: undefined }, nowMs)
    : dropOutcomes(record.kept ?? [], nowMs);
  record.kept = kept;
  return entries;
}
