/** Shows a state that is a workflow's run as its steps. The runtime knows nothing of workflows, so the shape of the state decides. */

import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { RunPhase, WorkflowRun } from '#runtime/app/api/requests/listed-runs.js';
import { Icon, type IconName } from './icons.js';
import { KeyLink } from './key-search.js';
import { type FoldedSteps, useFolds } from './run-folds.js';
import { PhaseBadge } from './run-phases.js';
import { fieldsOf, type Step } from './run-step.js';
import { EndSleep, type RunAddress, SendEvent, StartNow } from './run-waits.js';
import { Badge, countText, distanceText, durationText, Excerpt, Facts, Text, type Tone, When } from './widgets.js';

const EVENTS_SHOWN = 20;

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
  stuck: 'Undo failed',
};

interface RunProps {
  readonly run: WorkflowRun;
  readonly phase: RunPhase | null;
  readonly address: RunAddress;
  /** Its input as the list of runs shows it. */
  readonly preview?: string | undefined;
  /** Its labels, state and entries, which load when you open them. */
  readonly children: ComponentChildren;
}

export function Run({ run, phase, address, preview, children }: RunProps): JSX.Element {
  const { workflow, status, undoing, steps, error, version, round, isJob, parent } = run;
  const [isOpen, setOpen] = useState(false);
  const folded = useFolds(steps, { hasEnded: status !== 'running' && status !== 'held' });
  const shown = [...folded.open, ...folded.ended];
  const isOfStep = shown.some(({ stack, undo }) => [stack, undo?.stack].some((one) => one && run.stack?.endsWith(one)));
  const isUndoing = undoing !== undefined && status === 'running';
  return (
    <div class="run">
      <p class="what">
        {isJob ? 'Job' : 'Workflow'} <b>{workflow}</b>
        {version !== undefined && !isJob && <span class="quiet">version {version}</span>}
        {round !== undefined && <Badge tone="quiet">Round {round.toLocaleString()}</Badge>}
        <PhaseBadge phase={phase} />
        {isUndoing && <span class="quiet">ending as {undoing}</span>}
        {run.startedAtMs !== undefined && (
          <small class="source">
            {round !== undefined && 'round '}started <When ms={run.startedAtMs} />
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
      <Value label="Input" value={run.event?.data} preview={preview} />
      <Value label="Shows" value={run.shown} />
      <Value label="Result" value={run.result} />
      <Steps {...{ run, phase, address, folded }} />
      <UnreadEvents run={run} />
      <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
        <summary>Labels, state and entries</summary>
        {isOpen && children}
      </details>
    </div>
  );
}

function Steps({ folded, ...props }: Omit<RunProps, 'children'> & { folded: FoldedSteps }): JSX.Element {
  const { open, ended, buttons } = folded;
  const { stepsLeftOut = 0 } = props.run;
  const span = {
    fromMs: Math.min(...ended.map(({ startedAtMs }) => startedAtMs)),
    toMs: Math.max(...ended.map(endOf)),
  };
  const keyOf = ({ kind, name, nth }: Step): string => `${kind}/${name}/${nth}`;
  return (
    <>
      <ol class="timeline" aria-label="Steps">
        {open.map((step) => (
          <StepRow key={keyOf(step)} step={step} span={null}>
            <WaitAction step={step} {...props} />
          </StepRow>
        ))}
        {ended.map((step) => (
          <StepRow key={keyOf(step)} step={step} span={span} />
        ))}
      </ol>
      <div class="actions folds">
        {buttons}
        {stepsLeftOut > 0 && <small>The entries below have {countText(stepsLeftOut, 'older step')}.</small>}
      </div>
    </>
  );
}

function WaitAction({ step, run, phase, address }: Omit<RunProps, 'children'> & { step: Step }): JSX.Element | null {
  const { kind, status, name, nth, dueAtMs = 0 } = step;
  if (status !== 'pending' || run.undoing !== undefined) return null;
  if (kind === 'waitFor') return <SendEvent to={address} wait={step} isHeld={phase === 'held'} />;
  return kind === 'sleep' && phase !== 'held' ? <EndSleep to={address} {...{ name, nth, dueAtMs }} /> : null;
}

function UnreadEvents({ run: { early = [], earlyLeftOut = 0 } }: { readonly run: WorkflowRun }): JSX.Element | null {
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

function endOf({ startedAtMs, endedAtMs = startedAtMs }: Step): number {
  return endedAtMs;
}

/** Its beginning, and all of it once you open it. */
function Value({
  label,
  value,
  preview,
}: { label: string; value: unknown } & Pick<RunProps, 'preview'>): JSX.Element | null {
  const [isOpen, setOpen] = useState(false);
  if (value === undefined) return null;
  return (
    <details class="value" onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>
        {label} {!isOpen && <Excerpt value={preview ?? value} />}
      </summary>
      {isOpen && <Text label={label} text={typeof value === 'string' ? value : JSON.stringify(value, null, 2)} />}
    </details>
  );
}

interface StepProps {
  readonly step: Step;
  /** Null for an open step. It can last for months, so its bar would leave nothing of the others. */
  readonly span: Span | null;
  /** What you can do with it. */
  readonly children?: ComponentChildren;
}

function Bar({ step, span }: { readonly step: Step; readonly span: Span }): JSX.Element {
  const { startedAtMs } = step;
  const tookMs = endOf(step) - startedAtMs;
  const share = (ms: number): string => `${(100 * ms) / Math.max(1, span.toMs - span.fromMs)}%`;
  return (
    <span class={`span ${markOf(step)[0]}`} title={durationText(tookMs)}>
      <i style={{ left: share(startedAtMs - span.fromMs), width: share(tookMs) }} />
    </span>
  );
}

function WaitFacts({ step: { match, startedAtMs, dueAtMs } }: { readonly step: Step }): JSX.Element {
  // A sleep may end later than a `Date` can say.
  const hasDate = dueAtMs !== undefined && !Number.isNaN(new Date(dueAtMs).getTime());
  const facts: [string, ComponentChildren][] = [
    ['Since', <When key="since" ms={startedAtMs} />],
    ['Until', hasDate ? <When key="until" ms={Math.max(startedAtMs, dueAtMs)} /> : 'No limit'],
  ];
  if (match !== undefined) facts.push(['Match', <code key="match">{JSON.stringify(match, null, 1)}</code>]);
  return <Facts facts={facts} />;
}

function StepRow({ step, span, children }: StepProps): JSX.Element {
  const { kind, name, nth, status, attempts = 0, error, undo, child, result } = step;
  const isWaiting = span === null && (kind === 'waitFor' || kind === 'sleep');
  const [tone, icon] = markOf(step);
  return (
    <li class={span === null ? `entry open ${tone}` : 'entry'}>
      <span class={`dot ${tone}`}>
        <Icon name={icon} />
      </span>
      <div>
        <p class="what">
          <b>{nth ? `${name} (${nth})` : name}</b>
          {undo !== undefined && <Badge tone={undo.status === 'done' ? 'quiet' : 'warn'}>{UNDOS[undo.status]}</Badge>}
          {span !== null && <Bar step={step} span={span} />}
          {!isWaiting && (
            <small class="began">
              <When ms={step.startedAtMs} />
            </small>
          )}
        </p>
        <div class="actions">
          <small>
            {progressOf(step)}
            {attempts > (error === undefined ? 1 : 0) && ` · ${countText(attempts, 'attempt')}`}
          </small>
          {children}
        </div>
        {isWaiting && <WaitFacts step={step} />}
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
