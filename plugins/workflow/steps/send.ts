/** `emit` and `call`: the events that a run sends. A call is a task with a request, which takes no slot. */

import {
  type EmittedEvent,
  type EventInit,
  type TaskOutcome,
  type TopicRef,
  withTraceOf,
} from '../../../core/hooks/index.ts';
import {
  failureOf,
  hasLostResult,
  isUsageCode,
  messageOf,
  NO_REPLY_CODE,
  propertiesOf,
  stackOf,
  UsageError,
} from '../../runs/errors.ts';
import { digestOf } from '../../runs/ids.ts';
import { faultInOptions } from '../../runs/options.ts';
import { NOTICES } from '../../runs/owner.ts';
import { labelOf } from '../../runs/run-state.ts';
import { scopes } from '../../runs/scope.ts';
import { asStored, check, copyOf, type Outcome, writeOutput } from '../../runs/values.ts';
import type { CallOptions } from '../context.ts';
import { type Replay, Request } from '../replay/replay.ts';
import type { StoredStep } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import { addressOfChild, callIdOf, causeIn, childIdOf, parentIdOf, roundSuffixOf } from './ids.ts';
import { Step } from './step.ts';
import { stepErrorOf } from './step-error.ts';

const CALL_OPTIONS = ['cancelWith', 'timeoutMs', 'pipeline', 'undo', 'onExhausted'];
/** With these reasons a call has failed for good. With the others, its handler has not dealt with it. */
const FINAL: readonly unknown[] = ['failed', 'cancelled', 'timeout', 'expired'];
/** A schema has refused the event or the state, as after a deploy. */
const INVALID: readonly unknown[] = ['invalid-event', 'invalid-state'];
const OTHER_IDENTITY =
  'now has another id or key, and so another idempotency key. Make random values in a step. ' +
  'A retry redrives the old event, unless you discard its dead letter. A failed job starts anew: cancel it under its old key';

export function emit(replay: Replay, name: string, topic: TopicRef, event: EventInit): void {
  const request = new Emit(replay, 'emit', name, topic, event);
  const ofUndo = scopes.getStore()?.emits;
  if (ofUndo === undefined) replay.add(request, request.fault);
  else if (request.fault === null) ofUndo.push(() => request.checked());
  else throw new UsageError(`${labelOf(request)} ${request.fault}`);
}

export function call(
  replay: Replay,
  name: string,
  topic: TopicRef,
  event: EventInit,
  options: CallOptions = {},
): Promise<never> {
  const request = new PipelineCall(replay, name, topic, event, { ...options });
  return replay.add(request, request.fault ?? faultInOptions(options, CALL_OPTIONS) ?? faultInCancel(options, event));
}

function faultInCancel({ cancelWith }: CallOptions, { partitionkey, subject }: EventInit): string | null {
  if (cancelWith === undefined) return null;
  if (typeof cancelWith !== 'string' || cancelWith === '') return "needs an event's type for cancelWith";
  return (partitionkey ?? subject) === undefined ? 'needs a partitionkey in its event, for cancelWith' : null;
}

export abstract class Send extends Request {
  readonly topic: TopicRef;
  protected event: EventInit;
  readonly fault: string | null = null;

  constructor(replay: Replay, kind: 'emit' | 'call' | 'child', name: string, topic: TopicRef, event: EventInit) {
    super(replay, kind, name);
    this.topic = topic;
    this.event = { ...event };
    if (!topic || typeof event?.type !== 'string') {
      this.fault = `needs a topic and an event with a type: write ${kind}(name, topic, { type, data })`;
      return;
    }
    try {
      const { data } = event;
      const copy = Buffer.isBuffer(data) ? Buffer.from(data) : asStored(data, 'has data that');
      if (data !== undefined) this.event = { ...event, data: copy };
    } catch (error) {
      this.fault = messageOf(error);
    }
  }

  get topicName(): string {
    return typeof this.topic === 'string' ? this.topic : this.topic.name;
  }

  /** @throws UsageError if the topic's schema rejects the event */
  async checked(): Promise<EmittedEvent> {
    const schema = typeof this.topic === 'string' ? undefined : this.topic.schema;
    const outcome = await check(schema, this.event.data, `the event of ${labelOf(this)}`);
    if ('error' in outcome) throw outcome.error;
    return this.addressed(this.event);
  }

  /** A run is one trace, whichever event has continued it. */
  protected addressed(event: EventInit, suffix = ''): EmittedEvent {
    const { start, head } = this.replay.run;
    const traced = start === undefined ? event : withTraceOf(start.event, event);
    return { topic: this.topicName, event: traced, idFrom: causeIn(head, `${suffix}:${this.id}`) };
  }
}

class Emit extends Send {
  async begin(run: Run): Promise<void> {
    const emitted = await this.checked();
    for (const request of this.replay.unstarted)
      if (request instanceof PipelineCall) request.beforeEmit?.(run, emitted.event);
    run.emit(emitted);
    run.end(run.begin(this), 'done');
  }
}

export class PipelineCall extends Send {
  readonly options: CallOptions;
  /** Runs its undo, if it has one. */
  readonly undoer: Step | undefined;

  constructor(
    replay: Replay,
    name: string,
    topic: TopicRef,
    event: EventInit,
    options: CallOptions,
    kind: 'call' | 'child' = 'call',
  ) {
    super(replay, kind, name, topic, event);
    this.options = options;
    this.undoer =
      options.undo &&
      new Step(replay, name, () => {}, { undo: async (_, call) => await options.undo?.(await this.#reply(), call) });
  }

  async begin(run: Run): Promise<void> {
    await this.checked();
    run.begin(this);
  }

  override start(run: Run, record: StoredStep): void {
    Object.assign(record, { heldIn: undefined, dueAtMs: undefined });
    const digests = { sent: this.#digest(), sentAs: this.#identityDigest() };
    if (record.task !== undefined) return this.#redrive(run, record, digests);
    if (hasChanged(record.sent, digests.sent)) record.isCorrected = true;
    record.sent = digests.sent;
    record.sentAs = digests.sentAs;
    this.#send(run, record);
  }

  /** Called if `run` emits an event after this call, and the call is not sent yet. */
  beforeEmit?(run: Run, event: EventInit): void;

  /** A held call still has its request, whose event is a dead letter. */
  #redrive(run: Run, record: StoredStep, { sent, sentAs }: Pick<StoredStep, 'sent' | 'sentAs'>): void {
    // The old event may have had its effect, which one with another idempotency key would repeat.
    const hasOtherIdentity = hasChanged(record.sentAs, sentAs);
    if (hasOtherIdentity) this.replay.services.warn('other identity', `${labelOf(this)} ${OTHER_IDENTITY}`);
    // A corrected event is sent only once the old one's dead letter is discarded, so that never both are handled.
    run.redriveTask(record, hasOtherIdentity || !hasChanged(record.sent, sent));
  }

  #send(run: Run, record: StoredStep): void {
    const { workflow } = this.replay.services;
    const { cancelWith, timeoutMs, pipeline, onExhausted = workflow.retry.onExhausted } = this.options;
    const { partitionkey = this.event.subject } = this.event;
    const round = roundSuffixOf(record);
    const event = this.#eventOf(run, record);
    if (cancelWith !== undefined && partitionkey !== undefined) {
      const withdraws = event.workflowstep + (run.head.cause ?? '');
      record.cancel = this.addressed({ type: cancelWith, partitionkey, withdraws }, `${round}:cancel`);
      Object.assign(event, { withdrawid: withdraws });
    }
    if (this.undoer !== undefined) record.hasUndo = true;
    if (onExhausted === 'throw') record.throwsIfExhausted = true;
    record.child = { topic: this.topicName, key: partitionkey?.toString(), pipeline };
    const child = record.kind === 'child' ? addressOfChild(run.head, record) : undefined;
    if (child !== undefined) Object.assign(event, { withdrawid: digestOf(childIdOf(child)) });
    const request = {
      ...this.addressed(event, round),
      pipeline,
      staysOpen: true,
      repeat: record.repeat,
    };
    run.startTask(record, { request, timeoutMs: timeoutMs === undefined ? undefined : Math.max(1, timeoutMs) }, child);
  }

  /** Adds the attributes by which a called run tells a new call from a repeated one. */
  #eventOf(run: Run, record: StoredStep) {
    const isFirst = record.round === undefined && record.repeat === undefined;
    return {
      ...this.event,
      workflowstep: callIdOf(run.head, record),
      workflowcall: isFirst ? 'first' : 'retry',
      ...(record.isCorrected && { workflowcorrected: 'true' }),
      ...(record.wasUndone && { workflowundone: 'true' }),
      workflowparent: parentIdOf(this.replay.services),
    };
  }

  override async read(record: StoredStep): Promise<Outcome> {
    const { replay, topic } = this;
    const schema = typeof topic === 'string' ? undefined : topic.reply;
    if (record.output !== undefined)
      return { value: await replay.accepted(record, schema, record.result, `the reply of ${labelOf(this)}`) };
    const checked = await check(schema, copyOf(record.result), 'its reply');
    if ('value' in checked) record.output = writeOutput(record.result, checked.value);
    else replay.refuse(new UsageError(`${labelOf(this)}: ${messageOf(checked.error)}`));
    if (!replay.run.isFull) replay.run.save(record);
    return 'value' in checked ? checked : { error: stepErrorOf(record) };
  }

  #digest(): string {
    const { data, ...attributes } = this.event;
    const named = Object.entries(attributes).map(([name, value]) => `${name}=${String(value)}`);
    const content = Buffer.isBuffer(data) ? data.toString('base64') : data;
    return digestOf(this.topicName, this.options.pipeline, named.sort(), content);
  }

  #identityDigest(): string | undefined {
    const { id, partitionkey = this.event.subject } = this.event;
    if ((id ?? partitionkey) === undefined) return undefined;
    return digestOf(String(id), String(partitionkey));
  }

  async #reply(): Promise<unknown> {
    const result = this.record?.result;
    const schema = typeof this.topic === 'string' || result === undefined ? undefined : this.topic.reply;
    const checked = await check(schema, copyOf(result), 'its reply');
    return 'value' in checked ? checked.value : copyOf(result);
  }
}

function hasChanged(storedDigest: string | undefined, digest: string | undefined): boolean {
  return storedDigest !== undefined && storedDigest !== digest;
}

export type CallError = NonNullable<TaskOutcome['error']>;

/** @param thenEveryMs  the workflow's */
export function endCall(run: Run, record: StoredStep, { result, error }: TaskOutcome, thenEveryMs?: number): void {
  if (error === undefined) {
    delete record.cancel;
    return run.end(record, isLate(record) ? 'abandoned' : 'done', { result });
  }
  if (isUnanswered(error)) record.isUncertain = true;
  const canHold = !record.throwsIfExhausted && !isLate(record);
  if (canHold && !hasFailedForGood(error)) holdCall(run, record, error, thenEveryMs);
  else failCall(run, record, error);
}

function holdCall(run: Run, record: StoredStep, error: CallError, thenEveryMs: number | undefined): void {
  // The request stays open, and a retry redrives its dead letter.
  if (error.code === 'dead-letter')
    return run.hold(record, { ...failureOfCall(error), thenEveryMs: hasLostResult(error) ? undefined : thenEveryMs });
  delete record.task;
  record.repeat = (record.repeat ?? 0) + 1;
  if (error.code === 'discarded') run.save(record);
  else run.hold(record, { ...failureOfCall(error), thenEveryMs: undefined });
}

function failCall(run: Run, record: StoredStep, error: CallError): void {
  const isOpen = error.code === 'dead-letter';
  if (isOpen) run.abortTask(record);
  // If the child may still run, the record keeps its cancel, which a failure of the run then sends.
  const mayBeRedriven = isOpen && !hasFailedForGood(error);
  const mayStillRun = mayBeRedriven || error.code === 'timeout' || isUnanswered(error);
  if (!mayStillRun) delete record.cancel;
  if (error.isUncertain) record.isUncertain = true;
  if (!isLate(record)) return run.end(record, 'failed', failureOfCall(error));
  if (!record.isUncertain) record.hasNoEffect = true;
  run.end(record, 'abandoned', failureOfCall(error));
}

/** Whether the run is being undone, and has only waited for this call to learn what to undo. */
function isLate({ lastAttempt }: StoredStep): boolean {
  return lastAttempt !== undefined;
}

function isUnanswered({ cause }: CallError): boolean {
  return propertiesOf(cause).code === NO_REPLY_CODE;
}

function hasFailedForGood(error: CallError): boolean {
  const { name, code } = propertiesOf(error.cause);
  if (name === 'NonRetryableError' && !INVALID.includes(code) && !isUsageCode(code)) return true;
  return FINAL.includes(error.code) && !isUnanswered(error);
}

function failureOfCall(error: CallError): Partial<StoredStep> {
  const failure = { ...failureOf(error), stack: stackOf(error.cause) };
  const { name, message } = propertiesOf(error.cause);
  if (name === NOTICES.failedJob) failure.error = messageOf(`its job has used up its attempts: ${message}`);
  return failure;
}

export function cancelChild(run: Run, record: StoredStep): void {
  if (record.cancel === undefined) return;
  run.emit(record.cancel);
  record.isCancelled = true;
  delete record.cancel;
  run.save(record);
}
