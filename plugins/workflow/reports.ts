/** What the hooks and the metrics learn about workflows. */

import type { RunKind, Watch } from '../../core/events/entries/run-kind.ts';
import { errorOf, propertiesOf } from '../runs/errors.ts';
import { hasEnded, idOf, ON_FAILURE } from '../runs/run-state.ts';
import { errorOfRun } from './life/on-failure.ts';
import { isHead, type RunHead } from './stored/head.ts';
import type { TaskData } from './stored/records.ts';
import type { Run } from './stored/run.ts';

/** See `taskNameOf` and `idOf`. */
const UNDO_TASK = /#undo\w+$/;
const CHILD_TASK = /#child\d+$/;
const TASK_PARTS = /^(.*)#(undo)?([a-zA-Z]*)(\d+)$/s;
const BEFORE_NAME = /^\w+:\d+:/;

export function attemptsOf(name: string): Pick<RunKind, 'describeTask' | 'labelOfTask' | 'isChildTask' | 'problemOf'> {
  return {
    describeTask(task, data) {
      const { step = task, earlier }: Partial<TaskData> = propertiesOf(data);
      if (step === idOf(ON_FAILURE)) return { kind: 'onFailure', name, earlier };
      return { kind: UNDO_TASK.test(task) ? 'undo' : 'step', name: step.replace(BEFORE_NAME, ''), earlier };
    },
    labelOfTask: (task, key) => `${stepOfTask(task)} of run ${JSON.stringify(key)}`,
    isChildTask: (task) => CHILD_TASK.test(task),
    problemOf: (state) => (isHead(state) ? (errorOfHold(state) ?? errorOfRun(state)) : undefined),
  };
}

function stepOfTask(task: string): string {
  if (task === `${ON_FAILURE.name}#step${ON_FAILURE.nth}`) return 'onFailure';
  const [, name = task, undo, kind, nth = '1'] = TASK_PARTS.exec(task) ?? [];
  return `${undo ? 'the undo of ' : ''}${kind || 'step'} ${JSON.stringify(name)}${nth === '1' ? '' : ` (number ${nth})`}`;
}

/** The error that holds a run. Undefined if it is not held. */
export function errorOfHold({ stuck, held }: RunHead): Error | undefined {
  const hold = stuck ?? held;
  return hold && errorOf(hold.failure ?? { name: 'Error', message: hold.error }, hold.stack);
}

/** One turn may end a run, and then the key's next one too. @returns what to call wherever a run may have ended */
export function watchEnds(watch: Watch, run: Run): () => void {
  let reported = hasEnded(run.head) ? run.head.number : null;
  return () => {
    const { head } = run;
    if (!hasEnded(head) || head.number === reported) return;
    reported = head.number;
    watch.endedRun(head.status);
  };
}
