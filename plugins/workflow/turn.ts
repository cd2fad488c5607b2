/**
 * One call of the handler for a run: it replays `run`, and takes it as far as one commit allows.
 *
 * A step is first stored as pending, and runs from the timer that this commit sets. So each result is committed before a later step
 * starts, and a step that may have run is always on record. Time moves only with timers, which the runtime orders with the key's events:
 * an approval that waits in a backlog still beats its timeout.
 *
 * A turn runs steps or emits, never both. The runtime may refuse an event, and a result in the same commit would be lost with it.
 */

import {
  type Clock,
  type CloudEvent,
  type EventInit,
  NonRetryableError,
  type StandardSchema,
  type TopicRef,
} from '../../core/hooks/index.ts';
import { attempt, type Firing, failureText } from './attempts.ts';
import { StepError, type StepRetry } from './context.ts';
import { idOf, Mistake, type Outcome, type Replay, type Request, type StepRequest } from './replay.ts';
import {
  asStored,
  endStep,
  GROWTH,
  labelOf,
  messageOf,
  propertiesOf,
  Room,
  type StepRecord,
  stepsToUndo,
  TOO_LARGE,
  type WorkflowRun,
} from './run-state.ts';

export interface TurnServices {
  readonly clock: Clock;
  readonly retry: StepRetry;
  /** @param kind  repeated warnings of one kind are logged only now and then */
  warn(kind: string, text: string, error?: unknown): void;
}

interface Suspended {
  readonly wakeAtMs: number;
}

/** How many steps without a result a replay may skip on its way to an undo. */
const SKIPS_MAX = 1000;

/** @returns the schema's output, or a NonRetryableError */
export async function check(schema: StandardSchema | undefined, value: unknown, what: string): Promise<Outcome> {
  const checked = schema === undefined ? { value } : await schema['~standard'].validate(value);
  if (checked.issues === undefined) return { value: checked.value };
  const issues = checked.issues.slice(0, 10).map(({ path = [], message }) => {
    const names = path.map((part) => String(typeof part === 'object' ? part.key : part));
    return names.length === 0 ? message : `${names.join('.')}: ${message}`;
  });
  return { error: new NonRetryableError(`${what} does not match its schema: ${issues.join('; ')}`) };
}

export class Turn {
  readonly events: { readonly topic: TopicRef; readonly event: EventInit; readonly idFrom: string }[] = [];
  readonly room: Room;
  /** Whether a step or an undo was attempted, or was blamed for the runtime's failure. */
  hasAttempted = false;
  /** Whether an emit was blamed for the runtime's failure. */
  hasBlamedEmit = false;
  readonly #run: WorkflowRun;
  readonly #replay: Replay;
  readonly #services: TurnServices;
  /** By id. `order` ranks those that have ended. */
  readonly #records = new Map<string, { readonly record: StepRecord; order: number }>();
  #order = 0;
  /** How many of the replay's requests were looked through for emits. */
  #seen = 0;
  /** The last request that the search for an undo has resolved without a result. */
  #skipped: Request | undefined;

  constructor(run: WorkflowRun, replay: Replay, services: TurnServices) {
    this.#run = run;
    this.#replay = replay;
    this.#services = services;
    this.room = new Room(run);
    for (const record of run.steps) this.#records.set(idOf(record), { record, order: this.#order++ });
  }

  /**
   * @param cause  the timer, or the event that has just joined the early ones
   * @returns how `run` has ended, or when it continues: Infinity if only an event can continue it
   */
  async advance(cause: Firing | { readonly event: CloudEvent }): Promise<Outcome | Suspended> {
    const replay = this.#replay;
    for (;;) {
      await replay.rest();
      const ofEmit =
        this.#seen < replay.requests.length ? await this.#emit('event' in cause ? undefined : cause.failure) : null;
      const outcome = ofEmit ?? replay.outcome;
      if (outcome !== null) return outcome;
      if (await this.#settleEarliest()) continue;
      if (await this.#takeEarlyEvent('event' in cause ? cause.event : null)) continue;
      if ('event' in cause) return this.#suspend();
      if (this.#endWait(cause)) continue;
      // The next turn continues from here, so the same steps run side by side.
      if (this.events.length > 0 && this.#due(cause).length > 0) return { wakeAtMs: cause.timer.atMs };
      if (!(await this.#runSteps(cause))) return this.#suspend();
    }
  }

  /** Attempts the undo that is next. */
  async undo(firing: Firing): Promise<void> {
    const record = stepsToUndo(this.#run).at(-1);
    const undo = record?.undo;
    if (record === undefined || undo === undefined) return;
    const { clock, retry, warn } = this.#services;
    const options = (await this.#findStep(record))?.options;
    this.hasAttempted = true;
    if (options?.undo === undefined)
      return void Object.assign(undo, { status: 'failed', error: this.#whyNoUndo(record) });
    const stepId = `${this.#run.id}:${idOf(record)}`;
    const id = `${this.#run.id}:undo:${record.nth ?? 1}:${record.name}`;
    this.#replay.running = `the undo of ${labelOf(record)}`;
    const attempted = await attempt(
      {
        id,
        record: undo,
        retry: { ...retry, ...options },
        action: (call) => options.undo?.(asStored(record.result), Object.assign(call, { stepId })),
      },
      firing,
      clock,
    );
    if (attempted.type === 'done') record.undo = { status: 'done', attempts: undo.attempts, endedAtMs: clock.now() };
    else {
      undo.error = messageOf(attempted.error);
      if (attempted.type === 'failed') undo.status = 'failed';
      else warn(`undo ${record.name}`, failureText(this.#replay.running, attempted), attempted.error);
    }
  }

  /** Before a cancel: notes the undos that a deploy has added since the last replay. */
  async noteUndos(): Promise<void> {
    const last = this.#run.steps.findLast(({ kind }) => kind === undefined);
    if (last !== undefined) await this.#findStep(last);
    for (const request of this.#replay.requests) this.#noteUndo(request);
  }

  #noteUndo(request: Request): void {
    if (request.kind !== undefined || request.options.undo === undefined || this.#run.undoing) return;
    const record = this.#records.get(request.id)?.record;
    if (record !== undefined && !record.hasUndo && this.room.take(undefined, GROWTH.undo)) record.hasUndo = true;
  }

  /** Replays without running a step. Those that a deploy has put in the way resolve with `undefined`. */
  async #findStep(step: StepRecord): Promise<StepRequest | undefined> {
    const replay = this.#replay;
    const id = idOf(step);
    const { steps, error = '' } = this.#run;
    // If such a step has failed the run, its error would end this replay too.
    const fatal = steps
      .slice(steps.indexOf(step) + 1)
      .find((later) => later.status === 'failed' && error.includes(`${labelOf(later)} failed`));
    for (let skips = 0; skips < SKIPS_MAX; ) {
      await replay.rest();
      const found = replay.requests.slice(this.#seen).find((request) => request.id === id);
      this.#seen = replay.requests.length;
      if (found !== undefined && found.kind === undefined) {
        // Its undo may use variables that `run` assigns later.
        while (await this.#settleEarliest()) await replay.rest();
        return found;
      }
      if (await this.#settleEarliest(fatal)) continue;
      const open = [...replay.open.values()];
      const skipped = open.find((request) => !this.#records.has(request.id)) ?? open[0];
      if (skipped === undefined) break;
      replay.settle(skipped, { value: undefined });
      this.#skipped = skipped;
      skips += 1;
    }
    return undefined;
  }

  #whyNoUndo(step: StepRecord): string {
    const { outcome } = this.#replay;
    const missing = 'run no longer reaches this step with an undo';
    if (outcome === null || 'value' in outcome || this.#hasPassed(step)) return `${missing}: deploy it again`;
    const skipped = this.#skipped === undefined ? '' : `${labelOf(this.#skipped)} resolved with undefined, and `;
    return `${missing} (${skipped}run threw: ${messageOf(outcome.error)}): deploy a run that reaches it`;
  }

  /** Whether the replay has reached this step, or all the others and so its position. What `run` throws then has not hidden the undo. */
  #hasPassed(step: StepRecord): boolean {
    const { steps } = this.#run;
    const reached = new Set(this.#replay.requests.map(({ id }) => id));
    if (reached.has(idOf(step))) return true;
    const hasSuccessor = step.status === 'done' && step !== steps.at(-1);
    return hasSuccessor && steps.every((other) => other === step || reached.has(idOf(other)));
  }

  /** Of the requests that have a result, settles the one that ended first. */
  async #settleEarliest(except?: StepRecord): Promise<boolean> {
    let earliest: { request: Request; record: StepRecord; order: number } | undefined;
    for (const request of this.#replay.open.values()) {
      const found = this.#records.get(request.id);
      if ((found?.record.status !== 'done' && found?.record.status !== 'failed') || found.record === except) continue;
      if (earliest === undefined || found.order < earliest.order) earliest = { request, ...found };
    }
    if (earliest === undefined) return false;
    const { request, record } = earliest;
    this.#noteUndo(request);
    this.#replay.settle(request, await outcomeOf(request, record));
    return true;
  }

  /** Gives the oldest early event that `run` waits for to its `waitFor`. @throws if the current event does not match the schema */
  async #takeEarlyEvent(current: CloudEvent | null): Promise<boolean> {
    const run = this.#run;
    for (const early of run.early) {
      const { event } = early;
      const request = this.#replay.open.get(idOf({ kind: 'waitFor', name: event.type }));
      if (request?.kind !== 'waitFor') continue;
      run.early = run.early.filter((other) => other !== early);
      const checked = await check(request.options.schema, event.data, `event ${JSON.stringify(event.id)}`);
      if ('error' in checked) {
        if (event === current) throw checked.error;
        this.#services.warn('schema', `${labelOf(request)} drops an early event: ${messageOf(checked.error)}`);
        continue;
      }
      const record = this.#recordOf(request);
      if (record !== null) this.#end(Object.assign(record, { result: event }), 'done');
      return true;
    }
    return false;
  }

  /** Ends the earliest sleep or wait whose time has come. */
  #endWait(firing: Firing): boolean {
    const [due] = this.#due(firing).filter(({ request }) => request.kind !== undefined);
    if (due !== undefined) this.#end(due.record, 'done');
    return due !== undefined;
  }

  /** Runs the steps that are due, side by side, once in a turn. */
  async #runSteps(firing: Firing): Promise<boolean> {
    if (this.hasAttempted) return false;
    const due = this.#due(firing).flatMap(({ request, record }) =>
      request.kind === undefined ? { request, record } : [],
    );
    const [first] = due;
    if (first === undefined) return false;
    this.hasAttempted = true;
    this.#replay.running = `${labelOf(first.record)}${due.length > 1 ? ' or a step beside it' : ''}`;
    await Promise.all(due.map(({ request, record }) => this.#runStep(request, record, firing)));
    this.#replay.running = null;
    return true;
  }

  async #runStep({ id, action, options }: StepRequest, record: StepRecord, firing: Firing): Promise<void> {
    const { clock, retry, warn } = this.#services;
    if (options.undo !== undefined) record.hasUndo = true;
    const attempted = await attempt(
      {
        id: `${this.#run.id}:${id}`,
        record,
        retry: { ...retry, ...options },
        action: async (call) => this.storable(await action(call), 'its result'),
      },
      firing,
      clock,
    );
    if (attempted.type === 'done') return this.#end(Object.assign(record, { result: attempted.value }), 'done');
    if (attempted.isUncertain) record.isUncertain = true;
    const { code } = propertiesOf(attempted.error);
    const failure = { error: messageOf(attempted.error), code: typeof code === 'string' ? code : undefined };
    Object.assign(record, this.room.take(failure) ? failure : { error: '…' });
    warn(`step ${record.name}`, failureText(labelOf(record), attempted), attempted.error);
    if (attempted.type === 'failed') this.#end(record, 'failed');
  }

  /** Takes room for the value. @returns it as a replay will find it @throws Mistake */
  storable(value: unknown, what: string): unknown {
    const stored = jsonOf(value, what, 'return plain data, or nothing');
    if ('error' in stored) throw stored.error;
    if (this.room.take(stored.value)) return stored.value;
    throw new Mistake(`${what} is too large, because ${TOO_LARGE}: store it elsewhere, and return its address`);
  }

  #due({ timer }: Firing): { readonly request: Request; readonly record: StepRecord }[] {
    const due = [...this.#replay.open.values()].flatMap((request) => {
      const record = this.#records.get(request.id)?.record;
      if (record?.dueAtMs === undefined) return [];
      const atMs = record.dueAtMs;
      return atMs <= timer.atMs || atMs === timer.data ? { request, record, atMs } : [];
    });
    return due.sort((a, b) => a.atMs - b.atMs);
  }

  /**
   * Collects the events that no earlier turn has emitted.
   * @param failure  why the runtime has given up on this turn
   * @returns the run's failure, if an event is invalid; when to continue, if an emit stays pending
   */
  async #emit(failure: string | undefined): Promise<Outcome | Suspended | null> {
    const requests = this.#replay.requests.slice(this.#seen);
    this.#seen += requests.length;
    let suspended: Suspended | null = null;
    for (const request of requests) {
      if (request.kind !== 'emit' || this.#records.get(request.id)?.record.status === 'done') continue;
      const { topic, event } = request;
      const data = jsonOf(event.data, `the data of ${labelOf(request)}`, 'convert it first');
      if ('error' in data) return suspended ?? data;
      if (typeof topic !== 'string') {
        const checked = await check(topic.schema, data.value, `the event of ${labelOf(request)}`);
        if ('error' in checked) return suspended ?? checked;
      }
      const record = this.#recordOf(request);
      if (record === null) return suspended ?? tooManySteps(request);
      if (this.hasAttempted || failure !== undefined) {
        suspended = { wakeAtMs: this.#services.clock.now() };
        if (!this.hasAttempted) this.#blameEmit(record, topic, failure);
        continue;
      }
      this.#end(record, 'done');
      this.events.push({ topic, event, idFrom: `${this.#run.id}:${request.id}` });
    }
    return suspended;
  }

  #blameEmit(record: StepRecord, topic: TopicRef, failure: string | undefined): void {
    Object.assign(record, { error: this.room.take(failure) ? failure : '…', dueAtMs: undefined });
    this.hasBlamedEmit = true;
    const what = `${labelOf(record)} to topic ${typeof topic === 'string' ? topic : topic.name}`;
    const text = `${what} is not committed: ${failure}. The run continues when you redrive its dead letter`;
    this.#services.warn(`emit ${record.name}`, text);
  }

  /** Stores what `run` waits for. */
  #suspend(): Outcome | Suspended {
    const open = [...this.#replay.open.values()];
    if (open.length === 0) {
      const fix = 'move it into a step, because run is called again from the top';
      return { error: new Mistake(`run awaits something other than step, sleep or waitFor: ${fix}`) };
    }
    const { steps } = this.#run;
    const count = steps.length;
    let wakeAtMs = Number.POSITIVE_INFINITY;
    for (const request of open) {
      const record = this.#recordOf(request);
      if (record === null) {
        // The new ones were never committed, so they need no undo.
        steps.length = count;
        return tooManySteps(request);
      }
      wakeAtMs = Math.min(wakeAtMs, record.dueAtMs ?? wakeAtMs);
    }
    return { wakeAtMs };
  }

  /** Creates the record if it is new. @returns null, and ends the replay, if there is no room */
  #recordOf(request: Request): StepRecord | null {
    const known = this.#records.get(request.id)?.record;
    if (known !== undefined) return known;
    const { kind, name, nth } = request;
    const startedAtMs = this.#services.clock.now();
    const record: StepRecord = { kind, name, nth, status: 'pending', startedAtMs };
    const afterMs = request.kind === 'sleep' ? request.ms : request.kind === 'waitFor' ? request.options.timeoutMs : 0;
    if (afterMs !== undefined) record.dueAtMs = Math.ceil(startedAtMs + Math.max(0, afterMs));
    if (request.kind === undefined && request.options.undo !== undefined) record.hasUndo = true;
    if (!this.room.take(record, GROWTH.pending + (record.hasUndo ? GROWTH.undo : 0))) {
      this.#replay.end(tooManySteps(request));
      return null;
    }
    this.#run.steps.push(record);
    this.#records.set(request.id, { record, order: Number.POSITIVE_INFINITY });
    return record;
  }

  #end(record: StepRecord, status: 'done' | 'failed'): void {
    endStep(this.#run, record, status, this.#services.clock.now());
    this.#records.set(idOf(record), { record, order: this.#order++ });
  }
}

function jsonOf(value: unknown, what: string, fix: string): Outcome {
  try {
    return { value: asStored(value) };
  } catch (error) {
    return { error: new Mistake(`${what} is not JSON (${propertiesOf(error).message}): ${fix}`) };
  }
}

function tooManySteps(request: Request): Outcome {
  return {
    error: new Mistake(`${labelOf(request)} does not fit, because ${TOO_LARGE}: continue in a run with another key`),
  };
}

/** `run` gets a copy, so that what it changes is not stored. */
async function outcomeOf(request: Request, { status, name, error, code, result }: StepRecord): Promise<Outcome> {
  if (status === 'failed')
    return { error: new StepError(`${labelOf(request)} failed: ${error}`, { step: name, code }) };
  const value = typeof result === 'object' ? JSON.parse(JSON.stringify(result)) : result;
  if (request.kind !== 'waitFor' || value === undefined || request.options.schema === undefined) return { value };
  const checked = await check(request.options.schema, value.data, `the stored event of ${labelOf(request)}`);
  if ('error' in checked) throw checked.error;
  return { value: { ...value, data: checked.value } };
}
