/**
 * `child`: a call whose run the parent owns (E337). Its record stays pending until the child has ended, whatever stops it:
 *
 *     started ──▶ a cancel is sent ─┬─ the child has failed or is cancelled ─────────────▶ ended
 *                                   └─ it has finished all the same ──▶ its undo runs ──▶ ended
 *
 * If a run loses a child's request otherwise, as by an erase or a repair, the child is an orphan, and gets a cancel without undo.
 */

import {
  defineTopic,
  type EmittedEvent,
  type EventInit,
  type TaskOutcome,
  withTraceOf,
} from '../../../core/hooks/index.ts';
import { COMMANDS } from '../../runs/commands.ts';
import type { RunPlugin } from '../../runs/definition.ts';
import {
  failureOf,
  hasLostResult,
  messageOf,
  NO_REPLY_CODE,
  propertiesOf,
  RESULT_CODE,
  stackOf,
  UsageError,
} from '../../runs/errors.ts';
import { digestOf } from '../../runs/ids.ts';
import { faultInOptions } from '../../runs/options.ts';
import { CHOSEN_KEY, FORGOTTEN_CHILD, INTERRUPTED_JOB, NOTICES, TAKEN, UNKNOWN_CHILD } from '../../runs/owner.ts';
import { labelOf } from '../../runs/run-state.ts';
import type { Warn } from '../../runs/scope.ts';
import type { ChildOptions } from '../context.ts';
import type { Replay } from '../replay/replay.ts';
import { undoesSteps } from '../stored/phases.ts';
import type { ChildAddress, ChildStop, StoredStep, TaskData } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import { addressOfChild, causeIn, childIdOf } from './ids.ts';
import { type CallError, endCall, PipelineCall } from './send.ts';
import type { Step } from './step.ts';

const OPTIONS = ['undo', 'timeoutMs', 'pipeline', 'topic', 'key'];
/** How much of its parent's key and of its name a child's key has. */
const KEY_MAX = { parent: 200, name: 40 } as const;
/** After this time without a response to its cancel, a child holds its parent. */
const RESPONSE_WAIT_MS = 30_000;
/** How long a parent waits before it asks for a taken key again. The wait doubles. */
const KEY_WAIT_MS = { first: 1000, max: 60_000 } as const;
const TIMED_OUT = 'it did not end within its timeoutMs, and was cancelled';
const UNDO_ADVICE = 'A retry runs its undo, which gets undefined';
const NO_RESPONSE =
  'it has not responded to its cancel. Its pipeline is paused, missing or behind, and both continue once that runs';

export function child(
  replay: Replay,
  name: string,
  definition: RunPlugin,
  data: unknown,
  options: ChildOptions = {},
): Promise<never> {
  const fault = faultIn(definition) ?? faultInOptions(options, OPTIONS) ?? faultInKey(options);
  if (fault !== null) return replay.refuse(new UsageError(`${labelOf({ kind: 'child', name })} ${fault}`));
  const request = new Child(replay, name, definition, data, options);
  return replay.add(request, request.fault);
}

function faultIn(definition: RunPlugin): string | null {
  if (definition?.runs === undefined) return 'needs what defineWorkflow or defineJob returns as its second argument';
  return null;
}

function faultInKey({ key }: ChildOptions): string | null {
  return key === undefined || (typeof key === 'string' && key !== '')
    ? null
    : 'needs a string that is not empty for key';
}

class Child extends PipelineCall {
  readonly #chosenKey: string | undefined;
  readonly #pipeline: string;

  constructor(replay: Replay, name: string, definition: RunPlugin, data: unknown, options: ChildOptions) {
    const { topic = definition.readsTopic ?? definition.name, key, ...others } = options;
    const input = definition.runs?.input;
    const event = { type: definition.startOn ?? 'start', ...(data !== undefined && { data }) };
    // A child that has used up its attempts is still open, so `run` must not continue without it.
    super(
      replay,
      name,
      input === undefined ? topic : defineTopic(topic, input),
      event,
      { ...others, onExhausted: 'hold' },
      'child',
    );
    this.#chosenKey = key;
    this.#pipeline = definition.name;
  }

  /** On Kafka, a child may start before any worker has it. Only the definition then has its name. The attribute is not stored. */
  protected override addressed(event: EventInit, suffix?: string): EmittedEvent {
    return super.addressed(this.#pipeline === this.topicName ? event : { ...event, awaitedby: this.#pipeline }, suffix);
  }

  override start(run: Run, record: StoredStep): void {
    // A child that may have begun keeps its key, whatever a deploy has changed.
    const sentKey = record.isKeyTaken ? undefined : record.child?.key;
    // A topic would store half of a surrogate pair differently.
    const partitionkey = sentKey ?? Buffer.from(this.#chosenKey ?? this.#newKey(run)).toString();
    if (this.#chosenKey !== undefined && sentKey === undefined) record.hasChosenKey = true;
    delete record.isKeyTaken;
    this.event = { ...this.event, partitionkey, workflowowned: record.hasChosenKey ? CHOSEN_KEY : 'true' };
    run.release(record);
    super.start(run, record);
  }

  /** The child's start has to arrive first. Otherwise the key's last run would get the event, and ignore it. */
  override beforeEmit(run: Run, { partitionkey }: EventInit): void {
    const { record, replay } = this;
    if (partitionkey === undefined || partitionkey !== this.#chosenKey) return;
    if (record === undefined || isStartedChild(record) || replay.isOver || run.phase !== 'advancing') return;
    this.start(run, record);
    run.sendNow(record);
    replay.update(this);
  }

  /** It begins with the parent's key, and adds no slash, so it has the parent's tenant. */
  #newKey({ head }: Run): string {
    const { key } = this.replay.services;
    const parent = key.slice(0, Math.max(KEY_MAX.parent, key.indexOf('/') + 1));
    const name = this.name.slice(0, KEY_MAX.name).replaceAll('/', '-');
    const unique = digestOf(head.id, head.cause, head.startedAtMs, this.id).slice(0, 16);
    return `${parent}~${name}~${unique}`;
  }
}

export function isStartedChild(record: StoredStep): boolean {
  return record.kind === 'child' && record.child !== undefined;
}

/** Records a notice or the reply of a child. @param thenEveryMs  the workflow's */
export function hearChild(run: Run, record: StoredStep, outcome: TaskOutcome, thenEveryMs?: number): void {
  const { error } = outcome;
  if (error?.code === 'dead-letter') return onNotice(run, record, error, thenEveryMs);
  run.release(record);
  if (error !== undefined && endsOnlyRequest(error)) return onTimeout(record, error);
  if (record.stop !== undefined) return onStopped(run, record, record.stop, outcome);
  const { name, message } = propertiesOf(error?.cause);
  if (error?.code === 'cancelled' && (name === TAKEN.open || name === TAKEN.ended))
    return awaitKey(run, record, { error: messageOf(message), isOpen: name === TAKEN.open });
  if (error?.code === 'cancelled' && !mayHaveFinished(error)) record.hasNoEffect = true;
  endCall(run, record, outcome);
}

/** The parent asks again, because the other run may go in ways that tell nobody, such as an erase. */
function awaitKey(
  run: Run,
  record: StoredStep,
  { error, isOpen }: { readonly error: string; readonly isOpen: boolean },
): void {
  const { repeat = 0 } = record;
  const thenEveryMs = isOpen ? Math.min(KEY_WAIT_MS.first * 2 ** repeat, KEY_WAIT_MS.max) : undefined;
  delete record.task;
  run.hold(record, { error, thenEveryMs, isKeyTaken: true, repeat: repeat + 1 });
}

/** A timeout, or an abort by hand, ends only the request. The child still needs its cancel. */
function endsOnlyRequest({ code, name }: CallError): boolean {
  return code === 'timeout' || code === 'expired' || name === 'AbortError';
}

function onTimeout(record: StoredStep, error: CallError): void {
  const timeout = { ...failureOf(error) };
  if (error.code === 'timeout') timeout.error = TIMED_OUT;
  delete record.task;
  record.stop ??= { sent: 0, timeout };
}

/** Whether the child may have had its effect. Otherwise a child that responds with an error has undone itself. */
function mayHaveFinished({ cause }: Error): boolean {
  const { code, name } = propertiesOf(cause);
  return code === NO_REPLY_CODE || name === INTERRUPTED_JOB;
}

function onNotice(run: Run, record: StoredStep, error: { readonly cause?: unknown }, thenEveryMs?: number): void {
  const { name, message } = propertiesOf(error.cause);
  if (name === NOTICES.resumed) return run.release(record);
  const isLetter = name !== NOTICES.held && name !== NOTICES.failedJob;
  const isLost = hasLostResult(error);
  run.hold(record, {
    error: messageOf(isLetter ? error : message),
    code: isLost ? RESULT_CODE : undefined,
    stack: stackOf(error.cause),
    hasLetter: isLetter || undefined,
    // A child workflow has an interval of its own.
    thenEveryMs: name === NOTICES.failedJob && record.stop === undefined && !isLost ? thenEveryMs : undefined,
  });
}

function onStopped(run: Run, record: StoredStep, stop: ChildStop, { result, error }: TaskOutcome): void {
  delete record.task;
  if (error === undefined || mayHaveFinished(error)) {
    stop.hasFinished = true;
    record.result = result;
    const { name, message } = propertiesOf(error?.cause);
    if (name === FORGOTTEN_CHILD) run.hold(record, { error: `${message}. ${UNDO_ADVICE}` });
  } else if (error.code === 'failed' || error.code === 'cancelled') {
    record.hasNoEffect = true;
    close(run, record);
  } else if (error.code !== 'discarded') run.hold(record, failureOf(error));
}

/** Such a child has usually never begun, so its undo must not run. But it may have finished, which nobody can tell any more. */
export function reportUnknownChild({ head }: Run, record: StoredStep, { error }: TaskOutcome, warn: Warn): void {
  if (propertiesOf(error?.cause).name !== UNKNOWN_CHILD || !record.hasUndo || head.skipsUndo) return;
  const { key, topic } = record.child ?? {};
  const why = `key ${JSON.stringify(key)} of ${topic} has no such run`;
  const advice = 'It has never begun, or you have erased or removed it. If it had finished, undo it yourself';
  warn('unknown child', `the undo of ${labelOf(record)} does not run, because ${why}. ${advice}`);
}

interface Stopping {
  readonly isDue: (atMs: number) => boolean;
  readonly warn: Warn;
}

/**
 * Takes a child one step toward its end. Call it in each turn, for as long as its record is pending.
 * @param undoer  runs the child's undo while the parent continues. An ending parent undoes it with its other steps, or not at all
 */
export function stopChild(run: Run, record: StoredStep, { isDue, warn }: Stopping, undoer?: Step): void {
  if (record.isKeyTaken) return close(run, run.save(record, { hasNoEffect: true }));
  record.stop ??= { sent: 0 };
  const { stop } = record;
  if (stop.hasFinished) return undoFinished(run, record, undoer);
  const { skipsUndo } = run.head;
  const hasSentThisCancel = stop.sent > 0 && stop.skipsUndo === skipsUndo;
  if (!hasSentThisCancel || run.needsStart(record)) sendCancel(run, record, stop);
  const isSilent = record.dueAtMs !== undefined && isDue(record.dueAtMs);
  if (skipsUndo && (isSilent || run.held.has(record))) leaveChild(run, record, warn);
  else if (isSilent) run.hold(record, { error: NO_RESPONSE });
}

/** For a cancel without undo, which must end the run even if the child cannot be reached. */
export function leaveChild(run: Run, record: StoredStep, warn: Warn): void {
  const { key, topic } = record.child ?? {};
  const child = `${labelOf(record)} (key ${JSON.stringify(key)} of ${topic})`;
  warn('no response', `it ends without ${child}, which is paused, missing or behind. That child's cancel follows`);
  run.abortTask(record);
  close(run, record);
}

/** @param run  the key's run, if it is open. @returns the cancel for the child of this aborted or erased task, unless the run owns it */
export function cancelOfOrphan(data: unknown, run?: Run): EmittedEvent | undefined {
  const { step = '', child }: Partial<TaskData> = propertiesOf(data);
  const record = run?.steps.get(step);
  const owned = run !== undefined && record?.status === 'pending' && childIdOf(addressOfChild(run.head, record));
  if (child === undefined || owned === childIdOf(child)) return undefined;
  return { topic: child.topic, event: cancelOf(child, { undo: false }) };
}

/** With `withdraws`, a later redrive of the child's start does nothing. */
function cancelOf(child: ChildAddress, data: { readonly undo: boolean }): EventInit {
  const attributes = { workflowowned: 'true', workflowstep: child.callId, withdraws: digestOf(childIdOf(child)) };
  return { type: COMMANDS.cancel, partitionkey: child.key, data, ...attributes };
}

/** The cancel replaces the record's task. It passes a retry on, too. */
function sendCancel(run: Run, record: StoredStep, stop: ChildStop): void {
  const { head, start } = run;
  const child = addressOfChild(head, record);
  const { hasLetter } = record;
  const workflowcall = stop.sent > 0 && run.isReleased(record) ? 'retry' : 'first';
  run.release(record);
  Object.assign(stop, { sent: stop.sent + 1, skipsUndo: head.skipsUndo });
  record.dueAtMs = run.nowMs + RESPONSE_WAIT_MS;
  // Nobody needs its dead letter any more. The cancel follows once that is discarded.
  if (hasLetter) return run.redriveTask(record, false);
  const since = record.hasUndo && !head.skipsUndo && { workflowsincems: String(record.startedAtMs) };
  const cancel = { ...cancelOf(child, { undo: !head.skipsUndo }), workflowcall, ...since };
  const event = start === undefined ? cancel : withTraceOf(start.event, cancel);
  const idFrom = causeIn(head, digestOf(childIdOf(child), stop.sent));
  const request = { topic: child.topic, event, idFrom, pipeline: record.child?.pipeline, staysOpen: true };
  run.startTask(record, { request }, child);
}

function undoFinished(run: Run, record: StoredStep, undoer: Step | undefined): void {
  // A child whose outcome is unknown holds the run only if an undo depends on it.
  const willBeUndone = undoer !== undefined || (record.hasUndo && undoesSteps(run.head));
  if (run.held.has(record) && willBeUndone) return;
  if (record.heldIn !== undefined) run.release(record);
  run.commitUndo(record);
  if (record.undo?.task !== undefined && !run.head.skipsUndo) return;
  if (undoer === undefined || record.undo?.status === 'done') return close(run, record);
  record.undo = { status: 'pending' };
  undoer.start(run, record);
}

function close(run: Run, record: StoredStep): void {
  const { result, stop, hasLost } = record;
  const isAwaited = !hasLost && run.phase === 'advancing';
  if (stop?.timeout !== undefined && isAwaited) run.end(record, 'failed', { result, ...stop.timeout });
  else run.end(record, 'abandoned', { result });
}
