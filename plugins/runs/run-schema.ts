/** Checks that a key's state is a run that the handler can continue, because `setState` or another handler may have written it. */

import { NonRetryableError } from '../../core/hooks/index.ts';
import { propertiesOf } from './errors.ts';
import type { WorkflowRun } from './run-state.ts';

export interface Issue {
  readonly path: readonly PropertyKey[];
  readonly message: string;
}

/** Unlike `fields`, a check copies nothing: it runs twice for each commit. */
type Check = (value: unknown) => Issue | null;

const is =
  (expected: string, isValid: (value: unknown) => boolean): Check =>
  (value) =>
    isValid(value) ? null : { path: [], message: `expected ${expected}` };
const oneOf = (...choices: readonly unknown[]) => is(`one of ${choices.join(', ')}`, (one) => choices.includes(one));
const optional =
  (check: Check): Check =>
  (value) =>
    value === undefined ? null : check(value);

function object(shape: Readonly<Record<string, Check>>): Check {
  const checks = Object.entries(shape).map(([name, check]) => ({ name, check }));
  return (value) => {
    for (const { name, check } of checks) {
      const issue = check(propertiesOf(value)[name]);
      if (issue !== null) return { ...issue, path: [name, ...issue.path] };
    }
    return null;
  };
}

function list(check: Check): Check {
  return (value) => {
    if (!Array.isArray(value)) return { path: [], message: 'expected a list' };
    const index = value.findIndex(check);
    const issue = index < 0 ? null : check(value[index]);
    return issue && { ...issue, path: [index, ...issue.path] };
  };
}

const isString = (value: unknown): boolean => typeof value === 'string';
const text = is('a string', isString);
const time = is('milliseconds since 1970', Number.isFinite);
const count = is('a count', (value) => Number.isInteger(value) && Number(value) >= 0);
const event = object({ type: text });

const anyRun = object({
  workflow: is("a workflow's name. If another handler wrote this state, give the workflow its own pipeline", isString),
  status: oneOf('not-started', 'running', 'held', 'done', 'failed', 'cancelled'),
  undoing: optional(oneOf('failed', 'cancelled')),
  version: optional(count),
  round: optional(count),
  callers: list(text),
});
const head = object({ token: text, order: count, bytes: count });
const lists = object({
  stepsLeftOut: optional(count),
  earlyLeftOut: optional(count),
  early: list(object({ atMs: time, event })),
  steps: list(
    object({
      name: text,
      status: oneOf('pending', 'done', 'failed', 'abandoned'),
      dueAtMs: optional(time),
      undo: optional(object({ status: oneOf('pending', 'done', 'failed', 'stuck'), dueAtMs: optional(time) })),
    }),
  ),
});
const runningRun = object({ id: text, event });

export const issueInHead: Check = (state) => anyRun(state) ?? head(state);

/** Checks a `WorkflowRun`. */
export function issueInRun(run: unknown): Issue | null {
  const issue = anyRun(run) ?? lists(run);
  if (issue !== null) return issue;
  const { status } = propertiesOf(run);
  return status === 'running' || status === 'held' ? runningRun(run) : null;
}

export function parseRun(shown: unknown): WorkflowRun {
  const issue = issueInRun(shown);
  if (issue === null) return shown as WorkflowRun;
  const found = `${issue.path.join('.')}: ${issue.message}`;
  throw new NonRetryableError(`the new state does not match the handler's schema: ${found}`);
}
