/** A run in the timeline: what each entry has done to it, in sentences. It goes by the run's labels and steps, and names no timer. */

import type { JSX } from 'preact';
import type { TimelineEntry } from '#core/events/timeline/entry.js';
import { markOf, messageOf, progressOf, UNDOS } from './key-run.js';
import { changedStepsInState, headOf, type Stored } from './old-runs.js';
import { isStep, type Step } from './run-step.js';
import { countText } from './widgets.js';

const CHANGES_SHOWN = 8;
const COMMANDS = { cancel: 'Cancel requested', retry: 'Retry requested', result: 'Result requested' };

type Line = readonly [name: string, text: string];

export function isRunEntry(entry: Stored): boolean {
  const { workflow, status } = headOf(entry);
  return workflow !== undefined && status !== undefined;
}

/** For an entry of a pipeline that has runs. */
export function runTitleOf({ event, outcome, state, timers = [], cursor }: TimelineEntry): string {
  const isSet = (command: string): boolean => outcome === 'set' && timers.some(({ name }) => name === command);
  const command = Object.entries(COMMANDS).find(([name]) => event.type === `threadkeeper.run.${name}` || isSet(name));
  if (command !== undefined) return command[1];
  if (outcome === 'set') return state === null ? 'Run deleted' : 'Run edited';
  if (event.type !== 'threadkeeper.timer' && event.type !== 'threadkeeper.task') return event.type;
  if (cursor === undefined || outcome !== 'handled') return "The run's next turn";
  return state === null ? 'Run removed' : 'Run continued';
}

/** Describes a run's changes in sentences. A diff of the run's JSON would show mostly timestamps. */
export function RunChanges({ before, entry }: { before: Stored | undefined; entry: TimelineEntry }): JSX.Element {
  const changes = stepChanges(before, entry);
  const more = Math.max(0, changes.length - CHANGES_SHOWN) + (entry.moreEntries ?? 0);
  const lines = [
    ...changes.slice(-CHANGES_SHOWN),
    ...(more > 0 ? [['…', `and ${countText(more, 'more change')}`]] : []),
    ...statusChange(before, entry),
  ];
  return (
    <ul class="changes">
      {lines.map(([name, text], index) => (
        <li key={index}>
          <b>{name}</b>
          <span class={/^(\w+ )?(failed|held)/i.test(text ?? '') ? 'problem' : ''}>{text}</span>
        </li>
      ))}
    </ul>
  );
}

function statusChange(before: Stored | undefined, entry: Stored): readonly Line[] {
  const [{ status: old }, { workflow, status, problem }] = [headOf(before), headOf(entry)];
  if (status === undefined || status === old || status === 'not-started') return [];
  if (status === 'running') return old === 'held' ? [[String(workflow), 'Run no longer held']] : [];
  return [[String(workflow), problem === undefined ? `Run ${status}` : `Run ${status}: ${problem}`]];
}

function stepChanges(before: Stored | undefined, entry: TimelineEntry): readonly Line[] {
  const isHeld = headOf(entry).status === 'held';
  const inState = changedStepsInState(before, entry);
  if (inState !== null) return inState.map((step) => [step.name, changeOf(step, { isHeld })]);
  const isUndoing = [entry, before].some((one) => String(headOf(one).waitsFor).startsWith('the undo'));
  return (entry.entries ?? []).flatMap(({ name, value, isCut }): readonly Line[] => {
    if (!name.startsWith('step/')) return [];
    if (isCut) return cutChangeOf(String(value), { isUndoing });
    return isStep(value) ? [[value.name, changeOf(value, { isHeld })]] : [];
  });
}

/** The timeline has only the beginning of a large step: its name and status, and not its undo. */
function cutChangeOf(json: string, { isUndoing = false } = {}): readonly Line[] {
  const [, name, status] = /"name":("(?:[^"\\]|\\.)*").*?"status":"(\w+)"/.exec(json) ?? [];
  if (name === undefined) return [];
  return [[JSON.parse(name), status === 'failed' ? 'Failed' : status === 'done' && !isUndoing ? 'Done' : 'Updated']];
}

/** `isHeld` is about the run. */
function changeOf(step: Step, { isHeld }: { readonly isHeld: boolean }): string {
  const { kind, status, error, undo, attempts } = step;
  if (step.isReset) return 'Reset for a retry';
  if (undo !== undefined) return [UNDOS[undo.status], messageOf(undo.error)].filter(Boolean).join(': ');
  if (status !== 'pending')
    return [progressOf(step), status === 'failed' && messageOf(error)].filter(Boolean).join(': ');
  if (kind === 'child') return error === undefined ? progressOf(step) : 'Held by its child';
  if (error !== undefined && isHeld) return `Held after ${countText(attempts ?? 1, 'attempt')}`;
  if (error !== undefined) return 'Scheduled again';
  return kind === 'waitFor' ? 'Waiting for this event' : kind === 'sleep' ? 'Sleeping' : 'Scheduled';
}

/** Whether the entry records a failure of a step or of the run. The call that has recorded it was a success. */
export function isRunFailure(entry: TimelineEntry): boolean {
  const { status, problem } = headOf(entry);
  const hasFailed = ({ value, isCut }: { value: unknown; isCut?: boolean }) =>
    isCut ? cutChangeOf(String(value))[0]?.[1] === 'Failed' : isStep(value) && markOf(value)[0] === 'bad';
  return isRunEntry(entry) && (status === 'failed' || problem !== undefined || (entry.entries ?? []).some(hasFailed));
}
