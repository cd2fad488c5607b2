/** `emit` and `call`: the events that a run sends. A call is a task with a request, which takes no slot. */

import {
  type EmittedEvent,
  type EventInit,
  type TaskOutcome,
  type TopicRef,
  withTraceOf,
} from '../../core/hooks/index.ts';
import type { CallOptions } from './context.ts';
import { failureOf, messageOf, stepErrorOf, UsageError } from './errors.ts';
import { causeIn, digestOf } from './ids.ts';
import { faultInOptions } from './options.ts';
import { type Replay, Request } from './replay.ts';
import type { Run, StoredStep } from './run.ts';
import { labelOf } from './run-state.ts';
import { scopes } from './scope.ts';
import { asStored, check, copyOf, type Outcome, writeOutput } from './values.ts';

const CALL_OPTIONS = ['cancelWith', 'timeoutMs', 'pipeline'];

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
  const request = Object.assign(new Call(replay, 'call', name, topic, event), { options: { ...options } });
  return replay.add(request, request.fault ?? faultInOptions(options, CALL_OPTIONS) ?? faultInCancel(options, event));
}

function faultInCancel({ cancelWith }: CallOptions, { partitionkey, subject }: EventInit): string | null {
  if (cancelWith === undefined) return null;
  if (typeof cancelWith !== 'string' || cancelWith === '') return "needs an event's type for cancelWith";
  return (partitionkey ?? subject) === undefined ? 'needs a partitionkey in its event, for cancelWith' : null;
}

export abstract class Send extends Request {
  readonly topic: TopicRef;
  readonly event: EventInit;
  readonly fault: string | null = null;

  constructor(replay: Replay, kind: 'emit' | 'call', name: string, topic: TopicRef, event: EventInit) {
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
    run.emit(await this.checked());
    run.end(run.begin(this), 'done');
  }
}

class Call extends Send {
  options: CallOptions = {};

  async begin(run: Run): Promise<void> {
    await this.checked();
    run.begin(this);
  }

  override start(run: Run, record: StoredStep): void {
    const { cancelWith, timeoutMs, pipeline } = this.options;
    const { partitionkey = this.event.subject } = this.event;
    const round = record.round === undefined ? '' : `.${record.round}`;
    const workflowstep = digestOf(run.head.id, round, this.id);
    const event = { ...this.event, workflowstep, workflowcall: round === '' ? 'first' : 'retry' };
    if (cancelWith !== undefined && partitionkey !== undefined)
      record.cancel = this.addressed({ type: cancelWith, partitionkey }, `${round}:cancel`);
    const request = { ...this.addressed(event, round), pipeline };
    run.startTask(record, { request, timeoutMs: timeoutMs === undefined ? undefined : Math.max(1, timeoutMs) });
  }

  override async read(record: StoredStep): Promise<Outcome> {
    const { replay, topic } = this;
    const schema = typeof topic === 'string' ? undefined : topic.reply;
    if (record.output !== undefined)
      return { value: await replay.accepted(record, schema, record.result, `the reply of ${labelOf(this)}`) };
    const checked = await check(schema, copyOf(record.result), 'its reply');
    if ('value' in checked) record.output = writeOutput(record.result, checked.value);
    else Object.assign(record, { status: 'failed', error: messageOf(checked.error), code: 'invalid-result' });
    if (!replay.run.isFull) replay.run.save(record);
    return 'value' in checked ? checked : { error: stepErrorOf(record) };
  }
}

export function endCall(run: Run, record: StoredStep, { result, error }: TaskOutcome): void {
  // After a timeout the child may still run, so a failure of the run cancels it.
  if (error?.code !== 'timeout') delete record.cancel;
  if (error === undefined) run.end(record, 'done', { result });
  else run.end(record, 'failed', failureOf(error));
}

export function cancelChild(run: Run, record: StoredStep): void {
  if (record.cancel === undefined) return;
  run.emit(record.cancel);
  delete record.cancel;
  run.save(record);
}
