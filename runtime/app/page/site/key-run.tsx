/** Shows a state that is a workflow's run as its steps. The runtime knows nothing of workflows, so the shape of the state decides. */

import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { RunPhase } from '#runtime/app/requests/listed-runs.js';
import { Icon, type IconName } from './icons.js';
import { KeyLink } from './key-search.js';
import { PhaseBadge } from './run-phases.js';
import { EndSleep, type RunAddress, SendEvent, StartNow } from './run-waits.js';
import { Badge, countText, distanceText, durationText, Excerpt, Text, type Tone, When } from './widgets.js';

const STEPS_SHOWN = 100;
const EVENTS_SHOWN = 20;

interface Progress {
  readonly status: string;
  readonly attempts?: number;
  readonly error?: unknown;
  readonly stack?: string;
  readonly dueAtMs?: number;
  readonly endedAtMs?: number;
}

export interface Step extends Progress {
  readonly kind?: string;
  readonly name: string;
  readonly nth?: number;
  readonly startedAtMs: number;
  readonly result?: unknown;
  readonly code?: unknown;
  readonly cause?: unknown;
  readonly undo?: Progress;
  readonly isReset?: true;
  readonly isHeld?: true;
  readonly hasLost?: true;
  readonly child?: { readonly topic: string; readonly key?: string };
}

interface RunState extends Progress {
  readonly workflow: string;
  readonly undoing?: string;
  readonly steps: readonly Step[];
  readonly stepsLeftOut?: number;
  readonly version?: number;
  readonly isJob?: true;
  readonly startedAtMs?: number;
  readonly event?: { readonly data?: unknown; readonly workflowowned?: string };
  readonly parent?: { readonly pipeline: string; readonly key: string };
  readonly early?: readonly {
    readonly atMs: number;
    readonly event: { readonly type: string; readonly data?: unknown };
  }[];
  readonly earlyLeftOut?: number;
  readonly shown?: unknown;
  readonly result?: unknown;
}

/** The time that the bars of the steps share. */
interface Span {
  readonly fromMs: number;
  readonly toMs: number;
}

const MARKS: Readonly<Record<string, readonly [Tone, IconName]>> = {
  done: ['good', 'check'],
  pending: ['busy', 'dots'],
  failed: ['bad', 'cross'],
};
export const UNDOS: Readonly<Record<string, string>> = {
  pending: 'Undoing',
  done: 'Undone',
  failed: 'Undo failed',
  stuck: 'Undo waits for a redrive',
};

export function isRun(state: unknown): state is RunState {
  const { workflow, status, callers, steps } = fieldsOf(state);
  const hasHead = typeof workflow === 'string' && typeof status === 'string' && Array.isArray(callers);
  return hasHead && Array.isArray(steps) && steps.every(isStep);
}

export function isStep(step: unknown): step is Step {
  return typeof fieldsOf(step).name === 'string' && Number.isFinite(fieldsOf(step).startedAtMs);
}

interface RunProps {
  readonly run: RunState;
  readonly phase: RunPhase | null;
  readonly address: RunAddress;
  /** Its labels, state and entries, which load when you open them. */
  readonly children: ComponentChildren;
}

export function Run({ run, phase, address, children }: RunProps): JSX.Element {
  const { workflow, status, undoing, steps, stepsLeftOut = 0, error, version, isJob, parent } = run;
  const [isOpen, setOpen] = useState(false);
  const [count, setCount] = useState(STEPS_SHOWN);
  const shown = steps.filter((step, at) => at >= steps.length - count || markOf(step)[0] === 'bad');
  const span = spanOf(shown, run);
  const isOfStep = shown.some(({ stack, undo }) => [stack, undo?.stack].some((one) => one && run.stack?.endsWith(one)));
  const total = steps.length + stepsLeftOut;
  const isUndoing = undoing !== undefined && status === 'running';
  return (
    <div class="run">
      <p class="what">
        {isJob ? 'Job' : 'Workflow'} <b>{workflow}</b>
        {version !== undefined && !isJob && <span class="quiet">version {version}</span>}
        <PhaseBadge phase={phase} />
        {isUndoing && <span class="quiet">ending as {undoing}</span>}
        {run.startedAtMs !== undefined && (
          <small class="source">
            started <When ms={run.startedAtMs} />
          </small>
        )}
      </p>
      {parent !== undefined && (
        <p>
          {run.event?.workflowowned ? 'Child of' : 'Called by'} <KeyLink name={parent.key} /> in {parent.pipeline}
        </p>
      )}
      {run.dueAtMs !== undefined && (
        <div class="actions">
          It begins {distanceText(run.dueAtMs)}. <StartNow to={address} dueAtMs={run.dueAtMs} />
        </div>
      )}
      <Cause error={error} stack={isOfStep ? undefined : run.stack} />
      <Value label="Input" value={run.event?.data} />
      <Value label="Shows" value={run.shown} />
      <Value label="Result" value={run.result} />
      {total > shown.length && (
        <p class="quiet">
          {shown.length} of {countText(total, 'step')}.{' '}
          {shown.length < steps.length ? (
            <button type="button" class="link" onClick={() => setCount(steps.length)}>
              Show older steps
            </button>
          ) : (
            'The others are in the entries below.'
          )}
        </p>
      )}
      <ol class="timeline" aria-label="Steps">
        {shown.map((step) => (
          <StepRow key={`${step.kind}/${step.name}/${step.nth}`} step={step} span={span} endMs={endOf(step, run)}>
            <WaitAction step={step} run={run} phase={phase} address={address} />
          </StepRow>
        ))}
      </ol>
      <UnreadEvents run={run} />
      <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
        <summary>Labels, state and entries</summary>
        {isOpen && children}
      </details>
    </div>
  );
}

function WaitAction({ step, run, phase, address }: Omit<RunProps, 'children'> & { step: Step }): JSX.Element | null {
  const { kind, status, name, nth, dueAtMs = 0 } = step;
  if (status !== 'pending' || run.undoing !== undefined) return null;
  if (kind === 'waitFor') return <SendEvent to={address} type={name} isHeld={phase === 'held'} />;
  return kind === 'sleep' && phase !== 'held' ? <EndSleep to={address} {...{ name, nth, dueAtMs }} /> : null;
}

function UnreadEvents({ run: { early = [], earlyLeftOut = 0 } }: { readonly run: RunState }): JSX.Element | null {
  const more = Math.max(0, early.length - EVENTS_SHOWN) + earlyLeftOut;
  return early.length + more === 0 ? null : (
    <section class="block" aria-label="Unread events">
      <h4>Events that no wait has taken</h4>
      {early.slice(0, EVENTS_SHOWN).map(({ atMs, event }, at) => (
        <p key={at}>
          <b>{event.type}</b> <When ms={atMs} /> <Excerpt value={event.data} />
        </p>
      ))}
      {more > 0 && <p class="quiet">and {countText(more, 'more event')}</p>}
    </section>
  );
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' ? { ...value } : {};
}

export function messageOf(error: unknown): string {
  return String(fieldsOf(error).message ?? error ?? '');
}

export function markOf({ kind, status, error, result, undo, isHeld }: Step): readonly [Tone, IconName] {
  if (isHeld || undo?.status === 'failed' || undo?.status === 'stuck') return ['bad', 'cross'];
  if (undo !== undefined && status !== 'failed') return [undo.status === 'done' ? 'quiet' : 'warn', 'undo'];
  if (status === 'pending' && error !== undefined) return ['warn', 'dots'];
  if (status === 'done' && kind === 'waitFor' && result === undefined) return ['warn', 'schedules'];
  return MARKS[status] ?? ['quiet', 'cross'];
}

function endOf({ status, startedAtMs, endedAtMs }: Step, run: RunState): number {
  return endedAtMs ?? (status === 'pending' ? (run.endedAtMs ?? Math.max(startedAtMs, Date.now())) : startedAtMs);
}

/** A hold can last for days, which would leave nothing of the other bars. So it gets a fifth of the width. */
function spanOf(steps: readonly Step[], run: RunState): Span {
  const fromMs = Math.min(...steps.map((step) => step.startedAtMs));
  const toMs = Math.max(...steps.map((step) => (step.isHeld ? step.startedAtMs + 1 : endOf(step, run))));
  return { fromMs, toMs: steps.some(({ isHeld }) => isHeld) ? toMs + (toMs - fromMs) / 4 : toMs };
}

/** Its beginning, and all of it once you open it. */
function Value({ label, value }: { readonly label: string; readonly value: unknown }): JSX.Element | null {
  const [isOpen, setOpen] = useState(false);
  if (value === undefined) return null;
  return (
    <details class="value" onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>
        {label} {!isOpen && <Excerpt value={value} />}
      </summary>
      {isOpen && <Text label={label} text={typeof value === 'string' ? value : JSON.stringify(value, null, 2)} />}
    </details>
  );
}

interface StepProps {
  readonly step: Step;
  readonly span: Span;
  readonly endMs: number;
  /** What you can do with it. */
  readonly children: ComponentChildren;
}

function StepRow({ step, span, endMs, children }: StepProps): JSX.Element {
  const { kind, name, nth, status, startedAtMs, attempts = 0, error, undo, child, result } = step;
  const share = (ms: number): string => `${(100 * ms) / Math.max(1, span.toMs - span.fromMs)}%`;
  const [tone, icon] = markOf(step);
  return (
    <li class="entry">
      <span class={`dot ${tone}`}>
        <Icon name={icon} />
      </span>
      <div>
        <p class="what">
          <b>{nth ? `${name} (${nth})` : name}</b>
          {undo !== undefined && <Badge tone={undo.status === 'done' ? 'quiet' : 'warn'}>{UNDOS[undo.status]}</Badge>}
          <span class={`span ${tone}`} title={durationText(endMs - startedAtMs)}>
            <i
              style={{ left: share(startedAtMs - span.fromMs), width: share(Math.min(endMs, span.toMs) - startedAtMs) }}
            />
          </span>
          <small>
            <When ms={startedAtMs} />
          </small>
        </p>
        <div class="actions">
          <small>
            {progressOf(step)}
            {attempts > (error === undefined ? 1 : 0) && ` · ${countText(attempts, 'attempt')}`}
          </small>
          {children}
        </div>
        {child !== undefined && (
          <p>
            {kind === 'child' ? 'Child' : 'Calls'} <KeyLink name={child.key} />
            {child.key !== undefined && ' in'} {child.topic}
          </p>
        )}
        {kind === 'waitFor' ? (
          <Value label="Data" value={fieldsOf(result).data} />
        ) : (
          <Value label="Result" value={result} />
        )}
        {status === 'done' && error !== undefined ? (
          <p class="cause warn">Failed at first: {messageOf(error)}</p>
        ) : (
          <Cause error={error} code={step.code} cause={step.cause} stack={step.stack} />
        )}
        <Cause error={undo?.error} stack={undo?.stack} />
      </div>
    </li>
  );
}

export function progressOf({
  kind,
  status,
  startedAtMs,
  endedAtMs,
  dueAtMs,
  error,
  result,
  isHeld,
  hasLost,
}: Step): string {
  const due = dueAtMs === undefined ? null : distanceText(dueAtMs);
  if (isHeld && due !== null) return `Held; it is tried again ${due}`;
  if (isHeld && kind === 'child') return 'Its child is held';
  if (isHeld) return 'Held until you retry or cancel the run';
  if (status === 'pending' && kind === 'waitFor') return `Waits for this event${due ? `; times out ${due}` : ''}`;
  if (status === 'pending' && kind === 'call') return 'Waits for the reply';
  if (status === 'pending' && kind === 'child') return 'Waits for its child';
  if (status === 'pending' && kind === 'emit') return 'Not emitted yet';
  if (status === 'pending' && kind === 'sleep') return `Sleeps; wakes ${due}`;
  if (status === 'pending') return error !== undefined && due !== null ? `Next attempt ${due}` : 'In progress';
  if (status === 'abandoned') return hasLost ? 'Lost its race' : 'Abandoned';
  const took = durationText((endedAtMs ?? startedAtMs) - startedAtMs);
  if (status === 'failed') return `Failed after ${took}`;
  if (kind === 'waitFor') return `${result === undefined ? 'Timed out' : 'Arrived'} after ${took}`;
  return kind === 'emit' ? 'Emitted' : kind === 'sleep' ? `Slept for ${took}` : `Done in ${took}`;
}

function Cause({
  error,
  code,
  cause,
  stack,
}: Pick<Step, 'error' | 'code' | 'cause'> & { stack: string | undefined }): JSX.Element | null {
  if (error === undefined) return null;
  return (
    <>
      <div class="cause bad">
        {linesOf({ message: messageOf(error), code, cause }).map((line, depth) => (
          <div key={depth}>{depth === 0 ? line : `Caused by: ${line}`}</div>
        ))}
      </div>
      <Value label="Stack" value={stack} />
    </>
  );
}

function linesOf(error: unknown): readonly string[] {
  const { code, cause } = fieldsOf(error);
  return [messageOf(error) + (code === undefined ? '' : ` (code ${code})`), ...(cause ? linesOf(cause) : [])];
}
