/** Shows a state that is a workflow's run as its steps. The runtime knows nothing of workflows, so the shape of the state decides. */

import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { TimelineEntry } from '#core/events/timeline/entry.js';
import { Icon, type IconName } from './icons.js';
import { RunStatus } from './runs.js';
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
  readonly code?: unknown;
  readonly cause?: unknown;
  readonly undo?: Progress;
  readonly isReset?: true;
}

interface RunState extends Progress {
  readonly workflow: string;
  readonly undoing?: string;
  readonly steps: readonly Step[];
  readonly stepsLeftOut?: number;
}

const MARKS: Readonly<Record<string, readonly [Tone, IconName]>> = {
  done: ['good', 'check'],
  pending: ['busy', 'dots'],
  failed: ['bad', 'cross'],
};
const UNDOS: Readonly<Record<string, string>> = {
  pending: 'Undoing',
  done: 'Undone',
  failed: 'Undo failed',
  stuck: 'Undo waits for a redrive',
};

export function isRun(state: unknown): state is RunState {
  const { steps } = fieldsOf(state);
  return isStoredRun(state) && Array.isArray(steps) && steps.every(isStep);
}

/** The timeline has a run as it is stored, with its steps in entries. */
export function isStoredRun(state: unknown): boolean {
  const { workflow, status, callers } = fieldsOf(state);
  return typeof workflow === 'string' && typeof status === 'string' && Array.isArray(callers);
}

function isStep(step: unknown): step is Step {
  return typeof fieldsOf(step).name === 'string' && Number.isFinite(fieldsOf(step).startedAtMs);
}

/** @param children  its labels, state and entries, which load when you open them */
export function Run({ run, children }: { run: RunState; children: ComponentChildren }): JSX.Element {
  const { workflow, status, undoing, steps, stepsLeftOut = 0, error } = run;
  const [isOpen, setOpen] = useState(false);
  const shown = steps.slice(-STEPS_SHOWN);
  const total = steps.length + stepsLeftOut;
  const isUndoing = undoing !== undefined && status === 'running';
  return (
    <div class="run">
      <p class="what">
        Workflow <b>{workflow}</b>
        {isUndoing ? <Badge tone="warn">Undoing</Badge> : <RunStatus status={status} />}
      </p>
      <Cause error={error} />
      {total > shown.length && (
        <p class="quiet">
          The last {shown.length} of {countText(total, 'step')}:
        </p>
      )}
      <ol class="timeline" aria-label="Steps">
        {shown.map((step) => (
          <StepRow key={`${step.kind}/${step.name}/${step.nth}`} step={step} />
        ))}
      </ol>
      <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
        <summary>Labels, state and entries</summary>
        {isOpen && children}
      </details>
    </div>
  );
}

/** What one entry has done to a run, as sentences. A difference of its JSON would be mostly times. */
export function RunChanges({
  before,
  entry,
}: {
  readonly before: unknown;
  readonly entry: TimelineEntry;
}): JSX.Element {
  const { state, entries, moreEntries = 0 } = entry;
  const { workflow, status, undoing } = fieldsOf(state);
  // Up to data format 6, the state had the steps.
  const known = new Set(isRun(before) ? before.steps.map((step) => JSON.stringify(step)) : []);
  const changes = isRun(state)
    ? state.steps.filter((step) => !known.has(JSON.stringify(step))).map((step) => [step.name, changeOf(step)])
    : (entries ?? []).flatMap(({ name, value, isCut }) => {
        if (!name.startsWith('step/')) return [];
        if (isCut) return cutChangeOf(String(value), undoing ?? fieldsOf(before).undoing);
        return isStep(value) ? [[value.name, changeOf(value)]] : [];
      });
  const more = Math.max(0, changes.length - CHANGES_SHOWN) + moreEntries;
  const lines = [
    ...changes.slice(-CHANGES_SHOWN),
    ...(more > 0 ? [['…', `and ${countText(more, 'more change')}`]] : []),
    ...(fieldsOf(before).status === status ? [] : [[String(workflow), `Workflow ${status}`]]),
  ];
  return (
    <ul class="changes">
      {lines.map(([name, text], index) => (
        <li key={index}>
          <b>{name}</b>
          <span class={/^(\w+ )?failed/i.test(text ?? '') ? 'problem' : ''}>{text}</span>
        </li>
      ))}
    </ul>
  );
}

/** The timeline has only the beginning of a large step: its name and status, and not its undo. */
function cutChangeOf(json: string, undoing: unknown): string[][] {
  const [, name, status] = /"name":("(?:[^"\\]|\\.)*").*?"status":"(\w+)"/.exec(json) ?? [];
  if (name === undefined) return [];
  return [[JSON.parse(name), status === 'failed' ? 'Failed' : status === 'done' && !undoing ? 'Done' : 'Updated']];
}

function changeOf(step: Step): string {
  const { kind, status, error, undo } = step;
  if (step.isReset) return 'Reset for a retry';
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
          <Cause error={error} code={step.code} cause={step.cause} />
        )}
        <Cause error={undo?.error} />
      </div>
    </li>
  );
}

function progressOf({ kind, status, startedAtMs, endedAtMs, dueAtMs, error, result }: Step): string {
  const due = dueAtMs === undefined ? null : distanceText(dueAtMs);
  if (status === 'pending' && kind === 'waitFor') return `Waits for this event${due ? `; times out ${due}` : ''}`;
  if (status === 'pending' && kind === 'call') return 'Waits for the reply';
  if (status === 'pending' && kind === 'emit') return 'Not emitted yet';
  if (status === 'pending' && kind === 'sleep') return `Sleeps; wakes ${due}`;
  if (status === 'pending') return error !== undefined && due !== null ? `Next attempt ${due}` : 'Running';
  if (status === 'abandoned') return 'Abandoned';
  const took = durationText((endedAtMs ?? startedAtMs) - startedAtMs);
  if (status === 'failed') return `Failed after ${took}`;
  if (kind === 'waitFor') return `${result === undefined ? 'Timed out' : 'Arrived'} after ${took}`;
  return kind === 'emit' ? 'Emitted' : kind === 'sleep' ? `Slept for ${took}` : `Done in ${took}`;
}

function Cause({ error, code, cause }: Pick<Step, 'error' | 'code' | 'cause'>): JSX.Element | null {
  if (error === undefined) return null;
  return (
    <div class="cause bad">
      {linesOf({ message: messageOf(error), code, cause }).map((line, depth) => (
        <div key={depth}>{depth === 0 ? line : `Caused by: ${line}`}</div>
      ))}
    </div>
  );
}

function linesOf(error: unknown): readonly string[] {
  const { code, cause } = fieldsOf(error);
  return [messageOf(error) + (code === undefined ? '' : ` (code ${code})`), ...(cause ? linesOf(cause) : [])];
}
