/** Shows a state that is a workflow's run as its steps. The runtime knows nothing of workflows, so the shape of the state decides. */

import type { ComponentChildren, JSX } from 'preact';
import { Icon, type IconName } from './icons.js';
import { Badge, countText, distanceText, durationText, type Tone, When } from './widgets.js';

const STEPS_SHOWN = 100;
const CHANGES_SHOWN = 8;

interface Progress {
  readonly status: string;
  readonly attempts?: number;
  readonly error?: unknown;
  readonly dueAtMs?: number;
  readonly endedAtMs?: number;
}

interface Step extends Progress {
  readonly kind?: string;
  readonly name: string;
  readonly nth?: number;
  readonly startedAtMs: number;
  readonly result?: unknown;
  readonly undo?: Progress;
}

interface RunState extends Progress {
  readonly workflow: string;
  readonly undoing?: string;
  readonly steps: readonly Step[];
}

const MARKS: Readonly<Record<string, readonly [Tone, IconName]>> = {
  done: ['good', 'check'],
  running: ['good', 'dots'],
  pending: ['warn', 'dots'],
  failed: ['bad', 'cross'],
};
const UNDOS: Readonly<Record<string, string>> = {
  pending: 'Undoing',
  done: 'Undone',
  failed: 'Undo failed',
  stuck: 'Undo waits for a redrive',
};

export function isRun(state: unknown): state is RunState {
  const { workflow, status, steps } = fieldsOf(state);
  const isStep = (step: unknown): boolean =>
    typeof fieldsOf(step).name === 'string' && Number.isFinite(fieldsOf(step).startedAtMs);
  return typeof workflow === 'string' && typeof status === 'string' && Array.isArray(steps) && steps.every(isStep);
}

/** @param children  the state as JSON */
export function Run({ run, children }: { run: RunState; children: ComponentChildren }): JSX.Element {
  const { workflow, status, undoing, steps, error } = run;
  const isUndoing = undoing !== undefined && status === 'running';
  return (
    <div class="run">
      <p class="what">
        Workflow <b>{workflow}</b>
        <Badge tone={isUndoing ? 'warn' : (MARKS[status]?.[0] ?? 'quiet')}>{isUndoing ? 'undoing' : status}</Badge>
      </p>
      <Cause error={error} />
      {steps.length > STEPS_SHOWN && (
        <p class="quiet">
          The last {STEPS_SHOWN} of {countText(steps.length, 'step')}:
        </p>
      )}
      <ol class="timeline" aria-label="Steps">
        {steps.slice(-STEPS_SHOWN).map((step) => (
          <StepRow key={`${step.kind}/${step.name}/${step.nth}`} step={step} />
        ))}
      </ol>
      <details>
        <summary>State as JSON</summary>
        {children}
      </details>
    </div>
  );
}

/** What one entry has done to a run, as sentences. A difference of its JSON would be mostly times. */
export function RunChanges({ before, run }: { readonly before: unknown; readonly run: RunState }): JSX.Element {
  const old = isRun(before) ? before : null;
  const known = new Set(old?.steps.map((step) => JSON.stringify(step)));
  const changed = run.steps.filter((step) => !known.has(JSON.stringify(step))).slice(-CHANGES_SHOWN);
  const lines = [
    ...changed.map((step) => [step.name, changeOf(step)]),
    ...(old?.status === run.status ? [] : [[run.workflow, `Workflow ${run.status}`]]),
  ];
  return (
    <ul class="changes">
      {lines.map(([name, text], index) => (
        <li key={index}>
          <b>{name}</b>
          <span>{text}</span>
        </li>
      ))}
    </ul>
  );
}

function changeOf(step: Step): string {
  const { kind, status, error, undo } = step;
  if (undo !== undefined) return [UNDOS[undo.status], messageOf(undo.error)].filter(Boolean).join(': ');
  if (status !== 'pending')
    return [progressOf(step), status === 'failed' && messageOf(error)].filter(Boolean).join(': ');
  if (error !== undefined) return `Failed, and will be retried: ${messageOf(error)}`;
  return kind === 'waitFor' ? 'Waiting for this event' : kind === 'sleep' ? 'Sleeping' : 'Scheduled';
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' ? { ...value } : {};
}

function messageOf(error: unknown): string {
  return String(fieldsOf(error).message ?? error ?? '');
}

function StepRow({ step }: { readonly step: Step }): JSX.Element {
  const { name, nth, status, startedAtMs, attempts = 0, error, undo } = step;
  const [tone, icon] = undo?.status === 'done' ? (['quiet', 'undo'] as const) : (MARKS[status] ?? ['quiet', 'cross']);
  return (
    <li class="entry">
      <span class={`dot ${tone}`}>
        <Icon name={icon} />
      </span>
      <div>
        <p class="what">
          <b>{nth === undefined ? name : `${name} (${nth})`}</b>
          {undo !== undefined && <Badge tone={undo.status === 'done' ? 'quiet' : 'warn'}>{UNDOS[undo.status]}</Badge>}
          <small class="source">
            <When ms={startedAtMs} />
          </small>
        </p>
        <small>
          {progressOf(step)}
          {attempts > 1 && ` · ${countText(attempts, 'attempt')}`}
        </small>
        {status === 'done' && error !== undefined ? (
          <p class="cause warn">Failed at first: {messageOf(error)}</p>
        ) : (
          <Cause error={error} />
        )}
        <Cause error={undo?.error} />
      </div>
    </li>
  );
}

function progressOf({ kind, status, startedAtMs, endedAtMs, dueAtMs, error, result }: Step): string {
  const due = dueAtMs === undefined ? null : distanceText(dueAtMs);
  if (status === 'pending' && kind === 'waitFor') return `Waits for this event${due ? `; times out ${due}` : ''}`;
  if (status === 'pending' && kind === 'emit') return 'Not emitted yet';
  if (status === 'pending' && kind === 'sleep') return `Sleeps; wakes ${due}`;
  if (status === 'pending') return error !== undefined && due !== null ? `Next attempt ${due}` : 'Running';
  if (status === 'abandoned') return 'Abandoned';
  const took = durationText((endedAtMs ?? startedAtMs) - startedAtMs);
  if (status === 'failed') return `Failed after ${took}`;
  if (kind === 'waitFor') return `${result === undefined ? 'Timed out' : 'Arrived'} after ${took}`;
  return kind === 'emit' ? 'Emitted' : kind === 'sleep' ? `Slept for ${took}` : `Done in ${took}`;
}

function Cause({ error }: { readonly error: unknown }): JSX.Element | null {
  return error === undefined ? null : <p class="cause bad">{messageOf(error)}</p>;
}
