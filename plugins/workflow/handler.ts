/**
 * The life of a run, as a handler with state, timers, `replyLater` and `onFailure`:
 *
 *     not-started ──▶ running ─┬─ run returns ─────────────────────────────▶ done ─────────────┬──▶ forgotten after keepMs
 *                              └─ run throws, or a cancel ──▶ undoing ─────▶ failed, cancelled ┘
 *                                                              └─ an undo fails for good: a dead letter, until a redrive
 */

import { createHash } from 'node:crypto';
import {
  type CloudEvent,
  type HandlerContext,
  type Handling,
  type LaterReply,
  NonRetryableError,
  RequestError,
  type StandardSchema,
  type Timer,
  type TimerSetting,
  type TypedHandler,
  type TypedResult,
} from '../../core/hooks/index.ts';
import type { Firing } from './attempts.ts';
import type { StepRetry, WorkflowContext } from './context.ts';
import { type Outcome, Replay } from './replay.ts';
import {
  endStep,
  labelOf,
  messageOf,
  propertiesOf,
  Room,
  stepsToUndo,
  TOO_LARGE,
  type WorkflowRun,
} from './run-state.ts';
import { check, Turn, type TurnServices } from './turn.ts';

/** A definition with its defaults, and without its types. */
export interface Workflow<Options> {
  readonly name: string;
  readonly startOn: string;
  readonly cancelOn: string | undefined;
  readonly keepMs: number;
  readonly retry: StepRetry;
  readonly input: StandardSchema | undefined;
  readonly reply: StandardSchema | undefined;
  run(event: CloudEvent, context: WorkflowContext<Options>): unknown;
}

/** Bounds for one key. */
const EARLY = { events: 100, characters: 64 * 1024 } as const;
const CALLERS_MAX = 100;
const WARN_EVERY_MS = 10_000;
const WARN_KINDS_MAX = 1000;

type Result = TypedResult<WorkflowRun>;

/** A run during one call of the handler. */
interface Call {
  readonly key: string;
  readonly run: WorkflowRun;
}

export class WorkflowHandler<Options> implements TypedHandler {
  readonly #workflow: Workflow<Options>;
  readonly #options: Options;
  readonly #context: HandlerContext;
  /** By kind: the elapsed time of the last warning, and how many were left out since. */
  readonly #warned = new Map<string, { readonly atMs: number; more: number }>();

  constructor(workflow: Workflow<Options>, options: Options, context: HandlerContext) {
    this.#workflow = workflow;
    this.#options = options;
    this.#context = context;
  }

  async handle(event: CloudEvent, { key, state, replyLater }: Handling): Promise<Result> {
    const { name, startOn, cancelOn } = this.#workflow;
    const run = runIn(state) ?? { workflow: name, status: 'not-started', steps: [], early: [], callers: [] };
    const call = { key: key ?? '', run };
    this.#expireEarlyEvents(call);
    if (event.type === startOn) return await this.#onStart(call, event, replyLater());
    if (run.status !== 'not-started' && (run.status !== 'running' || run.undoing !== undefined)) {
      this.#warn(call, `late ${event.type}`, `event ${JSON.stringify(event.type)} is ignored: the run has ended`);
      return {};
    }
    if (event.type === cancelOn && run.status === 'running') return await this.#onCancel(call, event);
    return await this.#onEvent(call, event);
  }

  async onTimer(timer: Omit<Timer, 'name'>, handling: Handling): Promise<Result> {
    const run = runIn(handling.state);
    if (run === null) return {};
    const call = { key: timer.key, run };
    this.#expireEarlyEvents(call);
    if (run.status === 'not-started') return this.#keepEarlyEvents(run);
    if (run.status !== 'running') return { state: null };
    const step = stepsToUndo(run).at(-1);
    if (step?.undo?.status === 'failed') throw new NonRetryableError(stuckText(run));
    if (step?.undo?.status === 'stuck') step.undo = { status: 'pending' };
    return (await this.#fire(call, { timer, handling })).result;
  }

  /** A step that has used up the runtime's attempts fails like any other. Everything else becomes a dead letter. */
  async onFailure(
    { timer, error }: Parameters<NonNullable<TypedHandler['onFailure']>>[0],
    handling: Handling,
  ): Promise<Result & { readonly handled?: boolean }> {
    const run = timer ? runIn(handling.state) : null;
    if (!timer || run?.status !== 'running') return {};
    const undo = stepsToUndo(run).at(-1)?.undo;
    if (undo?.status === 'failed') {
      undo.status = 'stuck';
      return { state: run, replies: answer(run, run.callers.splice(0)) };
    }
    if (undo?.status === 'stuck') undo.status = 'pending';
    const firing = { timer, handling, failure: messageOf(error) };
    const { result, turn } = await this.#fire({ key: timer.key, run }, firing);
    if (turn.hasAttempted) return { ...result, handled: true };
    return turn.hasBlamedEmit ? { state: run } : {};
  }

  async #onStart(call: Call, event: CloudEvent, caller: string | null): Promise<Result> {
    const { key, run } = call;
    const { clock, pipeline } = this.#context;
    const isRepeat = run.status !== 'not-started';
    if (isRepeat && (event.id !== run.event?.id || event.source !== run.event.source) && caller === null)
      this.#warn(call, 'repeat', `event ${JSON.stringify(event.type)} starts nothing: the key already has a run`);
    const isStuck = stepsToUndo(run).at(-1)?.undo?.status === 'stuck';
    if (isStuck || run.endedAtMs !== undefined) return { replies: answer(run, [caller]) };
    if (!isRepeat) {
      // The same event gives the same ids, also if it is sent again after a lost disk.
      const hash = createHash('sha256').update(JSON.stringify([pipeline, key, event.source, event.id]));
      Object.assign(run, { status: 'running', id: hash.digest('hex').slice(0, 24), event, startedAtMs: clock.now() });
    }
    const room = new Room(run);
    if (!isRepeat && room.isExceeded) throw new NonRetryableError(`the event is too large, because ${TOO_LARGE}`);
    if (caller !== null) run.callers.push(caller);
    const isFull = caller !== null && (run.callers.length > CALLERS_MAX || !room.take(caller));
    const error = 'too many requests wait for this run: send yours again';
    const evicted = isFull ? [{ to: run.callers.shift(), error }] : [];
    const isCancelled = run.early.some(({ event }) => event.type === this.#workflow.cancelOn);
    let result: Result = { state: run };
    if (run.undoing === undefined)
      result = isCancelled ? this.#cancel(call) : (await this.#advance(call, { event })).result;
    return { ...result, replies: [...evicted, ...(result.replies ?? [])] };
  }

  async #onCancel(call: Call, event: CloudEvent): Promise<Result> {
    const { run } = call;
    // A cancel waits for the running step, and so for the emits that follow it.
    if (run.steps.some(({ kind, dueAtMs }) => kind === 'emit' && dueAtMs !== undefined)) {
      const { result } = await this.#advance(call, { event });
      const isOver = run.status !== 'running' || run.undoing !== undefined;
      return isOver ? result : { ...result, ...this.#cancel(call) };
    }
    const { result } = await this.#withTurn(call, async (turn) => {
      await turn.noteUndos();
      return this.#cancel(call);
    });
    return result;
  }

  async #onEvent(call: Call, event: CloudEvent): Promise<Result> {
    const { run } = call;
    const early = { atMs: this.#context.clock.now(), event };
    if (!new Room(run).take(early)) throw new NonRetryableError(`the event does not fit, because ${TOO_LARGE}`);
    run.early.push(early);
    const result =
      run.status === 'running' ? (await this.#advance(call, { event })).result : this.#keepEarlyEvents(run);
    const isTooMuch = run.early.length > EARLY.events || JSON.stringify(run.early).length > EARLY.characters;
    if (!isTooMuch || !run.early.includes(early)) return result;
    throw new NonRetryableError(
      `no waitFor has asked for event ${JSON.stringify(event.type)}, and a key keeps at most ${EARLY.events} early events of ${EARLY.characters} characters in all: redrive it once the run waits`,
    );
  }

  async #fire(call: Call, firing: Firing): Promise<{ result: Result; turn: Turn }> {
    if (call.run.undoing === undefined) return await this.#advance(call, firing);
    return await this.#withTurn(call, async (turn) => {
      await turn.undo(firing);
      return this.#undoNext(call.run);
    });
  }

  #advance(call: Call, cause: Firing | { readonly event: CloudEvent }) {
    return this.#withTurn(call, async (turn) => {
      const next = await turn.advance(cause);
      const { events } = turn;
      if ('wakeAtMs' in next) return { state: call.run, events, timers: continueAt(next.wakeAtMs) };
      const outcome = 'value' in next ? await this.#checkResult(turn, next.value) : next;
      if ('value' in outcome) {
        call.run.result = outcome.value;
        return { ...this.#end(call.run, 'done'), events };
      }
      const message = messageOf(outcome.error);
      this.#warn(call, 'failed', `the run has failed: ${message}`, outcome.error);
      return { ...this.#startUndo(call.run, 'failed', message), events };
    });
  }

  /** Starts a replay, and abandons it afterwards. */
  async #withTurn(call: Call, use: (turn: Turn) => Promise<Result>) {
    const { key, run } = call;
    const { input, retry, startOn, cancelOn } = this.#workflow;
    // The run stores the schema's input, because its output need not be JSON.
    const event: CloudEvent = JSON.parse(JSON.stringify(run.event));
    const checked = await check(input, event.data, 'the event that starts the run');
    if ('error' in checked) throw checked.error;
    const warn: TurnServices['warn'] = (kind, text, error) => this.#warn(call, kind, text, error);
    const replay = new Replay([startOn, cancelOn]);
    const turn = new Turn(run, replay, { clock: this.#context.clock, retry, warn });
    replay.start((context) => this.#workflow.run({ ...event, data: checked.value }, context), key, this.#options);
    try {
      return { result: await use(turn), turn };
    } finally {
      replay.close((text) => warn('closed', text));
    }
  }

  async #checkResult(turn: Turn, returned: unknown): Promise<Outcome> {
    try {
      const value = turn.storable(returned, 'the result of run');
      const checked = await check(this.#workflow.reply, value, 'the result of run');
      return 'error' in checked ? checked : { value };
    } catch (error) {
      return { error };
    }
  }

  #cancel({ run }: Call): Result {
    return this.#startUndo(
      run,
      'cancelled',
      `the run was cancelled by event ${JSON.stringify(this.#workflow.cancelOn)}`,
    );
  }

  #startUndo(run: WorkflowRun, undoing: 'failed' | 'cancelled', error: string): Result {
    this.#abandonSteps(run);
    return this.#undoNext(Object.assign(run, { undoing, error }));
  }

  /** Schedules the next undo, or its dead letter, or ends the run. */
  #undoNext(run: WorkflowRun): Result {
    const step = stepsToUndo(run).at(-1);
    if (step === undefined) return this.#end(run, run.undoing ?? 'failed');
    step.undo ??= { status: 'pending' };
    const { status, dueAtMs } = step.undo;
    return { state: run, timers: continueAt((status === 'pending' ? dueAtMs : null) ?? this.#context.clock.now()) };
  }

  #end(run: WorkflowRun, status: 'done' | 'failed' | 'cancelled'): Result {
    this.#abandonSteps(run);
    Object.assign(run, { status, undoing: undefined, endedAtMs: this.#context.clock.now() });
    const timers = { continue: null, forget: { afterMs: this.#workflow.keepMs } };
    return { state: run, timers, replies: answer(run, run.callers.splice(0)) };
  }

  #abandonSteps(run: WorkflowRun): void {
    for (const step of run.steps.filter(({ status }) => status === 'pending'))
      endStep(run, step, 'abandoned', this.#context.clock.now());
  }

  /** For a key without a run. */
  #keepEarlyEvents(run: WorkflowRun): Result {
    const [oldest] = run.early;
    if (oldest === undefined) return { state: null };
    return { state: run, timers: { forget: { at: oldest.atMs + this.#workflow.keepMs } } };
  }

  #expireEarlyEvents(call: Call): void {
    const { run } = call;
    if (run.endedAtMs !== undefined) return;
    const nowMs = this.#context.clock.now();
    while (run.early[0] !== undefined && run.early[0].atMs + this.#workflow.keepMs <= nowMs) {
      const type = JSON.stringify(run.early.shift()?.event.type);
      this.#warn(call, 'expired', `early event ${type} is dropped: nothing has waited for it within keepMs`);
    }
  }

  /** An outage fails the same step of many runs, so each kind is logged only now and then. */
  #warn({ key }: Call, kind: string, text: string, error?: unknown): void {
    const { clock, log } = this.#context;
    const last = this.#warned.get(kind);
    if (last !== undefined && clock.elapsedMs() - last.atMs < WARN_EVERY_MS) return void last.more++;
    if (this.#warned.size >= WARN_KINDS_MAX) this.#warned.clear();
    this.#warned.set(kind, { atMs: clock.elapsedMs(), more: 0 });
    const more = last?.more ? ` (and ${last.more} more like this)` : '';
    const { stack } = propertiesOf(error);
    log.warn(`run ${JSON.stringify(key)}: ${text}${more}`, typeof stack === 'string' ? stack : undefined);
  }
}

/** The runtime has checked the state with `RUN_SCHEMA`. */
function runIn(state: unknown): WorkflowRun | null {
  return state === undefined ? null : (state as WorkflowRun);
}

function continueAt(atMs: number): Record<string, TimerSetting | null> {
  return { continue: Number.isFinite(atMs) ? { at: atMs, data: atMs } : null, forget: null };
}

function answer(run: WorkflowRun, callers: readonly (string | null)[]): LaterReply[] {
  if (run.status === 'done') return callers.map((to) => ({ to, reply: run.result }));
  const message = run.status === 'running' ? `${run.error}; then ${stuckText(run)}` : (run.error ?? '');
  const error = new RequestError(run.status === 'cancelled' ? 'cancelled' : 'failed', message);
  return callers.map((to) => ({ to, error }));
}

function stuckText(run: WorkflowRun): string {
  const step = stepsToUndo(run).at(-1);
  return `the undo of ${step === undefined ? 'a step' : labelOf(step)} failed: ${step?.undo?.error}. Redrive its dead letter to continue`;
}
