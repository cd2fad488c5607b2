/**
 * One call of `run`, from the top. It stays suspended between turns, for as long as its run is cached.
 *
 * It collects what `run` asks for, and settles one request at a time, in the order in which their records have ended. `run` comes to
 * rest in between. So it sees the same order whether it runs for the first time or is replayed.
 */

import { nextTick } from 'node:process';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { CloudEvent, PluginLog, StandardSchema } from '../../../core/hooks/index.ts';
import type { StepCall, StepRetry } from '../../runs/context.ts';
import { messageOf, propertiesOf, UsageError } from '../../runs/errors.ts';
import { dueTurn } from '../../runs/large-copies.ts';
import { faultInName } from '../../runs/options.ts';
import { copyOfParsed } from '../../runs/plain-json.ts';
import { idOf, labelOf, type StepName } from '../../runs/run-state.ts';
import { type Branch, noteAwake, scopes, type Warn } from '../../runs/scope.ts';
import type { EventSchemas } from '../../runs/typed-events.ts';
import { check, copyOf, type Outcome, readOutput, type SchemaOutput, writeOutput } from '../../runs/values.ts';
import type { ProvidedContext } from '../context.ts';
import { AwaitedPromise, PromiseUse } from '../promise-race/awaited.ts';
import { stepErrorOf } from '../steps/step-error.ts';
import { byOrder, type StoredStep } from '../stored/records.ts';
import { RUN_MAX, type Run } from '../stored/run.ts';
import { OpenWaits } from './open-waits.ts';
import { SortedQueue } from './sorted-queue.ts';

/** A definition with its defaults and options, and without its types. */
export interface Workflow {
  readonly name: string;
  readonly startOn: string;
  readonly cancelOn: string | undefined;
  readonly keepMs: number;
  readonly retry: StepRetry;
  readonly input: StandardSchema | undefined;
  readonly reply: StandardSchema | undefined;
  readonly events?: EventSchemas | undefined;
  readonly version: number;
  readonly restart?: boolean | undefined;
  readonly onFailure?: ((error: Error, event: CloudEvent, call: StepCall) => unknown) | undefined;
  run(event: CloudEvent, context: Omit<ProvidedContext, 'options'>): unknown;
}

export interface RunServices {
  readonly workflow: Workflow;
  readonly pipeline: string;
  readonly key: string;
  readonly log: PluginLog;
  readonly warn: Warn;
  /** See renumber.ts. */
  readonly countLeftAlone: (text: string) => void;
}

/** A call of `step`, `sleep`, `waitFor`, `emit` or `call`. Each kind extends it in its own file. */
export abstract class Request implements StepName {
  readonly kind: StepName['kind'];
  readonly name: string;
  nth: number | undefined;
  id: string;
  readonly replay: Replay;
  readonly use = new PromiseUse();
  readonly branches = scopes.getStore()?.branches ?? [];
  /** The replay's `settledUpTo` when `run` asked for it. */
  readonly askedAfter: number;
  /** Its branch has lost a `race` before it was settled. */
  hasLost = false;
  /** The replay knows of its record's `heldAt`. */
  wasHeld = false;
  settle: (outcome: Outcome) => void = () => {};
  readonly promise: Promise<never>;

  constructor(replay: Replay, kind: StepName['kind'], name: string) {
    this.replay = replay;
    this.askedAfter = replay.settledUpTo;
    this.kind = kind;
    this.name = name;
    this.id = idOf(this);
    const plain = new Promise<never>((resolve, reject) => {
      // The signatures of `ProvidedContext` say what the value is.
      this.settle = (outcome) => ('error' in outcome ? reject(outcome.error) : resolve(outcome.value as never));
    });
    this.promise = new AwaitedPromise(plain, this.use);
  }

  get record(): StoredStep | undefined {
    return this.replay.run.steps.get(this.id);
  }

  /** Numbers the requests that share a name. Undefined for the first. @param before  the previous request with this name */
  nthAfter(before: Request | undefined): number | undefined {
    return before && (before.nth ?? 1) + 1;
  }

  /** Creates its record. @throws UsageError */
  abstract begin(run: Run): unknown;

  /** Starts its task, if it needs one. */
  start?(run: Run, record: StoredStep): void;

  /** Asks for its event, if it needs one. */
  listen?(): void;

  /** What `run` gets once it is done. */
  read({ result }: StoredStep): Outcome | Promise<Outcome> {
    return { value: copyOfParsed(result) };
  }
}

/** A long replay lets the host's requests in between. */
const STEPS_PER_TURN = 250;
export const PLAIN_AWAIT =
  'run awaits something other than step, sleep or waitFor: move it into a step, because run is called again from the top';

export const NEVER = (): Promise<never> => new Promise(() => {});

/** Why the code does not fit the run's records: see fit.ts. */
export interface Misfit {
  readonly text: string;
  /** Set if a retry with this version may help. */
  readonly retryVersion?: number;
}

export class Replay {
  readonly run: Run;
  readonly services: RunServices;
  /** How `run` has ended; null while it waits. */
  outcome: Outcome | null = null;
  /** A wrong use of the context. It ends the replay, and `run` cannot catch it. */
  misuse: UsageError | null = null;
  misfit: Misfit | null = null;
  /** `run` has continued without an outcome, so it has awaited something other than a step. */
  hasStrayed = false;
  /** Set while `run` may be in such an `await`: the last outcome before it, and the number of checks so far. */
  suspicion: { readonly after: number; looks: number } | null = null;
  /** The highest order of the records that `run` has continued from. */
  settledUpTo = 0;
  /** The last call of `show`, until a turn takes it. */
  shown: { readonly value: unknown } | undefined;
  /** The marker that `continueAsNew` has given to `run`. */
  nextRound: { readonly data: unknown } | null = null;
  /** The unsettled branches that have no open request. */
  readonly idle = new Set<Branch>();
  /** The requests that have lost a `race`, or are children that are being stopped, and whose records are pending. */
  readonly losers = new Set<Request>();
  /** By id, in the order of their calls. */
  readonly requests = new Map<string, Request>();
  /** The requests that are not settled. Each is also in one of the next three, unless its task runs or its record has ended. */
  readonly open = new Set<Request>();
  readonly unrecorded = new Set<Request>();
  readonly unstarted = new Set<Request>();
  readonly waiting: OpenWaits<Request>;
  /** The request that `run` has last continued from. */
  last: Request | undefined;
  /** See `ProvidedContext.now`. */
  nowMs: number;
  /** Whether an earlier replay has continued from the same point without throwing. */
  isRepeating = false;
  /** The requests to settle, sorted by the `order` of their records. A first hold has its place among them. */
  readonly #ended = new SortedQueue<{ readonly request: Request; readonly order: number; readonly isHold?: true }>(
    byOrder,
  );
  /** The latest request of each name, by the id of the first one. */
  readonly #latest = new Map<string, Request>();
  #isRunning = false;
  #continued = 0;
  /** How many requests `run` has made since it last continued. */
  #asked = 0;

  constructor(run: Run, services: RunServices) {
    this.run = run;
    this.services = services;
    this.waiting = new OpenWaits(run);
    this.nowMs = run.head.startedAtMs ?? 0;
  }

  /** Whether `run` has returned or thrown, or has misused its context. */
  get isOver(): boolean {
    return this.outcome !== null || this.misuse !== null;
  }

  /** Null unless `run` has returned. */
  get returned(): { readonly value: unknown } | null {
    return this.outcome !== null && 'value' in this.outcome ? this.outcome : null;
  }

  /** Its misuse of the context, or else what `run` has thrown. */
  get error(): unknown {
    return this.misuse ?? propertiesOf(this.outcome).error;
  }

  /** Whether a repeated step holds back the outcomes after it. See `StoredStep.keepsOrder`. */
  get isBlocked(): boolean {
    return this.#ended.peek()?.request.record?.keepsOrder === true;
  }

  /** The event that started the run, with the output of the `input` schema as its data. */
  async startingEvent(): Promise<CloudEvent> {
    const { start } = this.run;
    if (start === undefined) throw new UsageError('the run has no starting event: delete its state, or repair it');
    const isChecked = start.output !== undefined;
    const { input } = this.services.workflow;
    const data = await this.accepted(start, input, start.event.data, 'the event that starts the run');
    if (!isChecked) this.run.setStart(start);
    return { ...start.event, data };
  }

  async start(context: Parameters<Workflow['run']>[1]): Promise<void> {
    const { run } = this;
    const { workflow, warn } = this.services;
    const event = await this.startingEvent();
    if (this.misuse !== null) return;
    const end = (outcome: Outcome): void => {
      if (this.isOnTime()) this.outcome = outcome;
    };
    this.isRepeating = run.steps.values().some(({ kind }) => kind !== 'emit');
    await this.#continue(() =>
      scopes
        .run({ warn }, async () => await workflow.run(event, context))
        .then(
          (value) => end({ value }),
          (error: unknown) => end({ error }),
        ),
    );
  }

  /** Takes a request from `run`. @param fault  what is wrong with its arguments */
  add(request: Request, fault: string | null): Promise<never> {
    this.#breakEndlessLoop(request);
    if (!this.accepts(request)) return NEVER();
    const before = this.#latest.get(request.id);
    const found = faultInName(request.name) ?? fault ?? this.#faultInOverlap(before);
    if (found !== null) return this.refuse(new UsageError(`${labelOf(request)} ${found}`));
    this.#latest.set(request.id, request);
    request.nth = request.nthAfter(before);
    request.id = idOf(request);
    this.requests.set(request.id, request);
    if (request.kind !== 'emit') this.#setOpen(request, 1);
    this.update(request);
    return request.promise;
  }

  /** @param before  the previous request of the same kind and name */
  #faultInOverlap(before: Request | undefined): string | null {
    if (before === undefined || !this.open.has(before)) return null;
    if (before.kind === 'sleep' || before.kind === 'waitFor') return null;
    if (before.hasLost || before.use.hasLost) return null;
    return 'is called while another with that name is unfinished: give each its own name, or await the first promise again';
  }

  /** A loop without `await` would block the thread, also after each restart. Only a throw can end it. */
  #breakEndlessLoop(request: Request): void {
    // A run that is full has made these requests before, and its undo needs them.
    if (++this.#asked <= RUN_MAX.steps || !this.#isRunning || this.run.steps.size >= RUN_MAX.steps) return;
    const fix = 'put await before it, or split the work with call';
    const text = `${labelOf(request)} does not fit, because a run holds at most ${RUN_MAX.steps} steps: ${fix}`;
    this.misuse ??= new UsageError(text);
    throw this.misuse;
  }

  /** Whether `run` itself is calling, and may still ask for something. @throws UsageError inside a step */
  accepts(what: StepName | 'race' | 'show' | 'continueAsNew'): boolean {
    const label = (): string => (typeof what === 'string' ? what : labelOf(what));
    const { inside, branches } = scopes.getStore() ?? {};
    if (inside !== undefined) {
      const fix = 'call it from run, or use a plain function inside the step';
      throw new UsageError(`${label()} is called inside ${inside}: ${fix}`);
    }
    if (branches?.some(({ hasLost }) => hasLost)) return false;
    if (!this.#isRunning) {
      const why = 'run has already ended or paused: await only step, call, map, sleep and waitFor in run';
      this.services.warn('late', `${label()} is ignored, because ${why}`);
      this.isOnTime();
    }
    return this.#isRunning && this.misuse === null;
  }

  /** Whether `run` is executing because of an outcome. If a plain `await` has resumed it, the run stops at its next turn. */
  isOnTime(): boolean {
    if (this.#isRunning || this.isOver) return this.#isRunning;
    this.hasStrayed = true;
    this.refuse(new UsageError(PLAIN_AWAIT));
    this.services.warn('plain await', PLAIN_AWAIT);
    return false;
  }

  /** Keeps a request's outcome from `run`. Resolves once its record has ended. */
  async lose(request: Request): Promise<void> {
    const before = request.hasLost ? request.settle : undefined;
    request.hasLost = true;
    request.use.onAwait = () => {
      if (scopes.getStore()?.branches?.some(({ hasLost }) => hasLost)) return;
      const why = 'its branch has lost a race. To await it again, call it before that race';
      this.services.warn('lost promise', `${labelOf(request)} never settles, because ${why}`);
    };
    this.update(request);
    if (request.record === undefined) return this.#setOpen(request, -1);
    await new Promise<void>((resolve) => {
      request.settle = (outcome) => resolve(before?.(outcome));
    });
  }

  #setOpen(request: Request, change: 1 | -1): void {
    if (change > 0) this.open.add(request);
    else this.open.delete(request);
    for (const branch of request.branches) {
      branch.open += change;
      if (branch.open === 0 && !branch.isOver) this.idle.add(branch);
      else this.idle.delete(branch);
    }
  }

  refuse(error: UsageError): Promise<never> {
    this.misuse ??= error;
    return NEVER();
  }

  /** Call it after the status or the task of a request's record has changed. */
  update(request: Request): void {
    const { record } = request;
    for (const set of [this.unrecorded, this.unstarted, this.waiting, this.losers]) set.delete(request);
    if (record === undefined) {
      if (!request.hasLost) this.unrecorded.add(request);
      return;
    }
    this.#queueFirstHold(request, record);
    const isPending = record.status === 'pending';
    const isStopping = request.hasLost || record.stop !== undefined;
    if (isPending && isStopping) this.losers.add(request);
    else if (request.hasLost) this.#ended.add({ request, order: record.order });
    else this.#updateAwaited(request, record);
  }

  #queueFirstHold(request: Request, { heldAt }: StoredStep): void {
    if (heldAt === undefined || request.wasHeld) return;
    if (!request.branches.some(({ onHeld }) => onHeld)) return;
    request.wasHeld = true;
    this.#ended.add({ request, order: heldAt, isHold: true });
  }

  #updateAwaited(request: Request, record: StoredStep): void {
    const canSettle = hasOutcome(record) && this.open.has(request);
    if (canSettle || record.keepsOrder) this.#ended.add({ request, order: record.order });
    if (hasOutcome(record)) return;
    if (record.status !== 'pending' || request.kind === 'emit') this.unrecorded.add(request);
    else if (request.start === undefined) {
      this.waiting.add(request, record.dueAtMs);
      request.listen?.();
    } else if (this.run.needsStart(record)) this.unstarted.add(request);
  }

  /** Gives `run` its outcomes, until it has returned or thrown, or has had them all. */
  async settleUntilEnd(): Promise<void> {
    let hasMore = true;
    while (hasMore && this.outcome === null) hasMore = await this.#settleNext();
  }

  /** The same, but it goes on after `run` has ended, for the branches that `run` has not awaited. @param upTo  the last `order` to pass */
  async settleAll(upTo?: number): Promise<void> {
    let hasMore = true;
    while (hasMore) hasMore = await this.#settleNext(upTo);
  }

  /** Takes the request whose record has ended first. @returns false if no request is ready */
  async #settleNext(upTo = Infinity): Promise<boolean> {
    while (dueTurn()) await dueTurn();
    const next = this.#ended.peek();
    if (next === undefined || this.misuse !== null) return false;
    const { request, order, isHold } = next;
    if (order > upTo || this.#isBeingRepeated(request)) return false;
    this.#ended.shift();
    if (isHold) await this.#passHold(request, order);
    else await this.#passOutcome(request);
    return true;
  }

  #isBeingRepeated(request: Request): boolean {
    return request.record?.keepsOrder === true && this.open.has(request) && !request.hasLost;
  }

  async #passOutcome(request: Request): Promise<void> {
    const { record, hasLost } = request;
    if (record === undefined || !this.open.has(request)) return;
    if (!hasLost && !hasOutcome(record)) return;
    const outcome = hasLost ? { value: undefined } : await outcomeOf(request, record);
    if (this.misuse !== null) return;
    const { endedAtMs = 0, order, isNew } = record;
    this.nowMs = Math.max(this.nowMs, endedAtMs);
    if (this.outcome === null) this.isRepeating = !isNew;
    this.settledUpTo = Math.max(this.settledUpTo, order);
    await this.settle(request, outcome);
    if (isNew) this.#notePassed(record);
  }

  /** A step stays new until `run` has continued from it without throwing. */
  #notePassed(record: StoredStep): void {
    const hasThrown = this.outcome !== null && 'error' in this.outcome;
    if (hasThrown || this.misuse !== null) return;
    Object.assign(record, { isNew: undefined });
    if (!this.run.isFull) this.run.save(record);
  }

  /** Lets each `map` around a held request begin another item. */
  async #passHold({ hasLost, branches }: Request, order: number): Promise<void> {
    if (this.outcome === null) this.isRepeating = order <= (this.run.head.consumed?.upTo ?? 0);
    this.settledUpTo = Math.max(this.settledUpTo, order);
    if (!hasLost && this.outcome === null)
      await this.#continue(() => {
        for (const { onHeld } of branches) onHeld?.();
      });
  }

  settle(request: Request, outcome: Outcome): Promise<void> {
    this.#setOpen(request, -1);
    this.last = request;
    return this.#continue(() => request.settle(outcome));
  }

  /** The schema's output for a value that the run has accepted. After an upgrade or a repair, it is noted in `stored` first. */
  async accepted(
    stored: { output?: SchemaOutput | undefined },
    schema: StandardSchema | undefined,
    input: unknown,
    what: string,
  ): Promise<unknown> {
    if (stored.output !== undefined && stored.output !== 'unstorable') return readOutput(input, stored.output);
    const checked = await check(schema, copyOf(input), what);
    if ('value' in checked) {
      stored.output ??= writeOutput(input, checked.value);
      const text = `the schema of ${what} runs in every replay, because its output cannot be stored: return plain data from it`;
      if (stored.output === 'unstorable') this.services.warn('output', text);
      return checked.value;
    }
    if (stored.output === 'unstorable') return void this.refuse(new UsageError(messageOf(checked.error)));
    this.services.warn('accepted', `${messageOf(checked.error)}. It was accepted earlier, so run gets it unchanged`);
    stored.output = 'same';
    return copyOf(input);
  }

  /** Resolves when `run` can go no further: a tick that a microtask requests comes after all other microtasks. */
  async #continue(act: () => void): Promise<void> {
    this.#isRunning = true;
    this.#asked = 0;
    noteAwake(this.services.warn);
    act();
    await new Promise((resolve) => queueMicrotask(() => nextTick(resolve)));
    this.#isRunning = false;
    if (++this.#continued % STEPS_PER_TURN === 0) await nextTurn();
  }
}

function outcomeOf(request: Request, record: StoredStep): Outcome | Promise<Outcome> {
  return record.status === 'failed' ? { error: stepErrorOf(record) } : request.read(record);
}

function hasOutcome({ status }: StoredStep): boolean {
  return status === 'done' || status === 'failed';
}
