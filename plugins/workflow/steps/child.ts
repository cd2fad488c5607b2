/**
 * `child`: a call whose run the parent owns (E337). Its record stays pending until the child has ended, whatever stops it:
 *
 *     started ──▶ a cancel is sent ─┬─ the child has failed or is cancelled ─────────────▶ ended
 *                                   └─ it has finished all the same ──▶ its undo runs ──▶ ended
 */

import { defineTopic, type TaskOutcome, withTraceOf } from '../../../core/hooks/index.ts';
import { COMMANDS } from '../../runs/commands.ts';
import type { RunPlugin } from '../../runs/definition.ts';
import { failureOf, messageOf, NO_REPLY_CODE, propertiesOf, stackOf, UsageError } from '../../runs/errors.ts';
import { digestOf } from '../../runs/ids.ts';
import { faultInOptions } from '../../runs/options.ts';
import { NOTICES } from '../../runs/owner.ts';
import { labelOf } from '../../runs/run-state.ts';
import type { Warn } from '../../runs/scope.ts';
import type { ChildOptions } from '../context.ts';
import type { Replay } from '../replay/replay.ts';
import type { ChildStop, Run, StoredStep } from '../stored/run.ts';
import { callIdOf, causeIn } from './ids.ts';
import { Call, endCall } from './send.ts';
import type { Step } from './step.ts';

const OPTIONS = ['undo', 'timeoutMs', 'pipeline', 'topic'];
/** How much of its parent's key and of its name a child's key has. */
const KEY_MAX = { parent: 200, name: 40 } as const;
/** After this time without a response to its cancel, a child holds its parent. */
const RESPONSE_WAIT_MS = 30_000;
const NO_RESPONSE =
  'it has not responded to its cancel. Its pipeline is paused, missing or behind, and both continue once that runs';

export function child(
  replay: Replay,
  name: string,
  definition: RunPlugin,
  data: unknown,
  options: ChildOptions = {},
): Promise<never> {
  const fault = faultIn(replay, definition) ?? faultInOptions(options, OPTIONS);
  if (fault !== null) return replay.refuse(new UsageError(`${labelOf({ kind: 'child', name })} ${fault}`));
  const request = new Child(replay, name, definition, data, options);
  return replay.add(request, request.fault);
}

function faultIn({ run }: Replay, definition: RunPlugin): string | null {
  if (definition?.runs === undefined) return 'needs what defineWorkflow or defineJob returns as its second argument';
  return run.rules.holdsErrors ? null : 'needs a run with a version: give its workflow version: 1';
}

class Child extends Call {
  constructor(replay: Replay, name: string, definition: RunPlugin, data: unknown, options: ChildOptions) {
    const { topic = definition.readsTopic ?? definition.name, ...others } = options;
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
  }

  override start(run: Run, record: StoredStep): void {
    this.event = { ...this.event, partitionkey: record.child?.key ?? this.#newKey(run), workflowowned: 'true' };
    run.release(record);
    super.start(run, record);
  }

  /** It begins with the parent's key, and adds no slash, so it has the parent's tenant. */
  #newKey({ head }: Run): string {
    const { key } = this.replay.services;
    const parent = key.slice(0, Math.max(KEY_MAX.parent, key.indexOf('/') + 1));
    const name = this.name.slice(0, KEY_MAX.name).replaceAll('/', '-');
    const unique = digestOf(head.id, head.cause, head.startedAtMs, this.id).slice(0, 16);
    // A cut may have split a surrogate pair, which a topic would store differently.
    return Buffer.from(`${parent}~${name}~${unique}`).toString();
  }
}

export function isStartedChild(record: StoredStep): boolean {
  return record.kind === 'child' && record.child !== undefined;
}

/** Records a notice or the reply of a child. */
export function hearChild(run: Run, record: StoredStep, outcome: TaskOutcome): void {
  const { error } = outcome;
  if (error?.code === 'dead-letter') return onNotice(run, record, error);
  run.release(record);
  if (record.stop !== undefined) return onStopped(run, record, record.stop, outcome);
  if (error?.code !== 'timeout' && error?.code !== 'expired') return endCall(run, record, outcome);
  Object.assign(record, { task: undefined, stop: { sent: 0, timeout: failureOf(error) } });
}

function onNotice(run: Run, record: StoredStep, error: { readonly cause?: unknown }): void {
  const { name, message } = propertiesOf(error.cause);
  if (name === NOTICES.resumed) return run.release(record);
  const isLetter = name !== NOTICES.held && name !== NOTICES.failedJob;
  run.hold(record, {
    error: messageOf(isLetter ? error : message),
    stack: stackOf(error.cause),
    hasLetter: isLetter || undefined,
  });
}

function onStopped(run: Run, record: StoredStep, stop: ChildStop, { result, error }: TaskOutcome): void {
  delete record.task;
  if (error === undefined || propertiesOf(error.cause).code === NO_REPLY_CODE) {
    stop.hasFinished = true;
    record.result = result;
  } else if (error.code === 'failed' || error.code === 'cancelled') {
    record.hasNoEffect = true;
    close(run, record);
  } else if (error.code !== 'discarded') run.hold(record, failureOf(error));
}

interface Stopping {
  readonly isDue: (atMs: number) => boolean;
  readonly warn: Warn;
  /** Runs the child's undo while the parent continues. An ending parent undoes it with its other steps, or not at all. */
  readonly undoer?: Step | undefined;
}

/** Takes a child one step toward its end. Call it in each turn, for as long as its record is pending. */
export function stopChild(run: Run, record: StoredStep, { isDue, warn, undoer }: Stopping): void {
  record.stop ??= { sent: 0 };
  const { stop } = record;
  if (stop.hasFinished) return undoFinished(run, record, undoer);
  const { skipsUndo } = run.head;
  const isWaiting = record.heldIn === undefined ? record.task !== undefined : run.held.has(record);
  if (stop.sent === 0 || !isWaiting || stop.skipsUndo !== skipsUndo) sendCancel(run, record, stop);
  if (record.dueAtMs === undefined || !isDue(record.dueAtMs)) return;
  if (!skipsUndo) return run.hold(record, { error: NO_RESPONSE });
  warn('no response', `it ends without ${labelOf(record)}, which gets its cancel once its pipeline runs`);
  run.abortTask(record);
  close(run, record);
}

/** The cancel replaces the record's task. It passes a retry on, too. */
function sendCancel(run: Run, record: StoredStep, stop: ChildStop): void {
  const { head, start } = run;
  const { topic = '', key: partitionkey = '', pipeline } = record.child ?? {};
  const { hasLetter } = record;
  const workflowcall = stop.sent > 0 && record.heldIn !== undefined && !run.held.has(record) ? 'retry' : 'first';
  run.release(record);
  Object.assign(stop, { sent: stop.sent + 1, skipsUndo: head.skipsUndo });
  record.dueAtMs = run.nowMs + RESPONSE_WAIT_MS;
  // A redrive of its start would begin a run that nobody owns. The cancel follows once that is discarded.
  if (hasLetter) return run.redriveTask(record, false);
  const attributes = { workflowowned: 'true', workflowstep: callIdOf(head, record), workflowcall };
  const cancel = { type: COMMANDS.cancel, partitionkey, data: { undo: !head.skipsUndo }, ...attributes };
  const event = start === undefined ? cancel : withTraceOf(start.event, cancel);
  const idFrom = causeIn(head, digestOf(partitionkey, stop.sent));
  run.startTask(record, { request: { topic, event, idFrom, pipeline, staysOpen: true } });
}

function undoFinished(run: Run, record: StoredStep, undoer: Step | undefined): void {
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
