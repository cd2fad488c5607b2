/** Tasks in the calls of a key: the outcome that `onTask` gets, and the tasks that a result starts. */

import type { RunTaskSetting } from '../../../../core/events/entries/run-kind.ts';
import { estimateBytes, type StateView } from '../../../../core/events/entries/state-view.ts';
import { RefusedError } from '../../../../core/events/results/failure.ts';
import type { CheckedResult } from '../../../../core/events/results/handler-result.ts';
import { STAYS_OPEN } from '../../../../core/events/results/reply.ts';
import { errorFrom, taskChangesOf } from '../../../../core/events/results/task-changes.ts';
import { checkKeyLength } from '../../../../core/events/state/state-pages.ts';
import { parseRequest } from '../../../../core/events/task-requests/request-setting.ts';
import { type Lineage, orderText } from '../../../../core/events/tasks/lineage.ts';
import { type EndedTask, valueIn } from '../../../../core/events/tasks/task-record.ts';
import { priorityIn, STAMPS_PER_MS } from '../../../../core/events/tenants/lane.ts';
import type { Clock, Handling, TaskHandler } from '../../../../core/hooks/steps.ts';
import type { TaskOutcome } from '../../../../core/hooks/tasks.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { deriveId } from './causes.ts';

/** By clock, because each test topology has its own time. */
const lastOrders = new WeakMap<Clock, number>();

/** Grows with each call on this thread, and with the time across threads and restarts. */
export function nextOrder(clock: Clock): string {
  const order = Math.max((lastOrders.get(clock) ?? 0) + 1, Math.floor(clock.now()) * STAMPS_PER_MS);
  lastOrders.set(clock, order);
  return orderText(order);
}

export function outcomeOf({ task, end }: EndedTask): TaskOutcome {
  const { id, name, key, attempt, isUncertain = false } = task;
  const data = valueIn(task.data);
  if (end.type === 'done') return { id, name, key, attempt, data, result: valueIn(end.result) };
  const error = Object.assign(errorFrom(end.error), { isUncertain });
  // For `RunTaskError`. Other handlers may store their errors, so it is not enumerable.
  if (end.wasTried) Object.defineProperty(error, 'wasTried', { value: true });
  return { id, name, key, attempt, data, error, ...(end.checkpoint && { checkpoint: valueIn(end.checkpoint) }) };
}

/** A handler may do without `onTask`, but not lose a failure that way. */
export function callOnTask(handler: TaskHandler, ended: EndedTask, handling: Handling): unknown {
  const { task, end } = ended;
  if (handler.onTask !== undefined || end.type !== 'failed') return handler.onTask?.(outcomeOf(ended), handling);
  throw new RefusedError(`task ${task.name} has failed, and the handler has no onTask: ${end.error.message}`);
}

interface Starter {
  readonly pipeline?: string;
  readonly handler: TaskHandler;
  readonly clock: Clock;
  readonly declares?: { readonly view?: StateView | undefined };
}

/** Adds the `tasks` and `stream` of what a handler has returned. @throws RefusedError if they are invalid */
export function withTasks(
  given: CheckedResult,
  returned: unknown,
  { pipeline, handler, clock, declares }: Starter,
  call: { readonly key: string; readonly cause: () => string; readonly lineage: Lineage | undefined },
  from: 'handler' | 'setState' = 'handler',
): CheckedResult {
  const { tasks: settings, state, stream, priority: named } = propertiesOf(returned);
  const checked = stream === null ? { ...given, result: { ...given.result, clearsStream: true as const } } : given;
  if (settings === undefined) return checked;
  const cause = call.cause();
  const lineage = call.lineage ?? {};
  const events = [...(checked.result.events ?? [])];
  const requests: { eventIndex: number }[] = [];
  const changes = taskChangesOf(settings, from, (name, request) => {
    checkKeyLength(call.key);
    const task = { id: deriveId(pipeline, cause, 'task', name), lineage, order: nextOrder(clock) };
    if (request === undefined) return task;
    const { emitted, staysOpen, ...sending } = parseRequest(`tasks.${name}.request`, request, lineage);
    const { sentBefore }: RunTaskSetting = propertiesOf(propertiesOf(settings)[name]);
    const follower = sentBefore === undefined ? undefined : checked.result.events?.[sentBefore];
    const unsent = { eventIndex: follower === undefined ? events.length : events.indexOf(follower), ...sending };
    events.splice(unsent.eventIndex, 0, emitted);
    for (const earlier of requests) if (earlier.eventIndex >= unsent.eventIndex) earlier.eventIndex += 1;
    requests.push(unsent);
    return { ...task, id: staysOpen ? task.id + STAYS_OPEN : task.id, unsent };
  });
  const priority = named === undefined ? null : priorityIn(named);
  const tasks = changes.map((change) => (change.task === null && priority !== null ? { ...change, priority } : change));
  if (handler.runTask === undefined && tasks.some(({ task }) => task !== null && !task.unsent && !task.request))
    throw new RefusedError('the handler starts a task, but has no runTask');
  if (tasks.length === 0) return checked;
  const stateBytes =
    state === undefined || declares?.view === undefined ? undefined : estimateBytes(declares.view, state);
  const added = events.length > 0 ? { tasks, stateBytes, events } : { tasks, stateBytes };
  return { ...checked, result: { ...checked.result, ...added } };
}
