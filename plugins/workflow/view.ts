/** How `stateOf` and `setState` see a workflow's key: as one `WorkflowRun`. */

import { isDeepStrictEqual } from 'node:util';
import type { StateView } from '../../core/hooks/index.ts';
import { editOptionsFor, isWholeRun } from '../compat/workflow/formats.ts';
import { currentHead, currentWholeRun, giveVersion } from '../compat/workflow/unversioned.ts';
import { parseRun } from '../runs/run-schema.ts';
import { heapBytesOf } from '../runs/values.ts';
import { cancelOfOrphan } from './steps/child.ts';
import { editRun, removeRun } from './stored/edit.ts';
import { isHead, type RunHead } from './stored/head.ts';
import { labelsOf } from './stored/labels.ts';
import { Run } from './stored/run.ts';
import { showRun } from './stored/show.ts';

export const RUN_VIEW: StateView = {
  bytesOf: (state) => (isHead(state) ? heapBytesOf(state) : 0),
  onErasedRequest: (data) => cancelOfOrphan(data),

  show(state, key) {
    if (isHead(state)) return showRun(currentHead(state), key);
    return isWholeRun(state) ? currentWholeRun(state) : state;
  },

  store(shown, { state, entries }) {
    const run = isHead(state) ? new Run(state, entries.list()) : Run.empty('');
    if (shown === null) return removeRun(run);
    const before = progressOf(run.head);
    giveVersion(run);
    editRun(run, parseRun(shown), editOptionsFor(state));
    const changes = { ...run.takeChanges(), labels: labelsOf(run) };
    const isSame = Object.keys(changes.entries).length === 0 && isDeepStrictEqual(before, progressOf(run.head));
    // The timer of a held run is for its next attempt, if it has one.
    const keepsTimer = run.head.stuck !== undefined && state !== undefined;
    if (isSame || keepsTimer) return changes;
    return { ...changes, timers: { continue: { afterMs: 0 } } };
  },
};

/** The fields whose change needs a turn. */
function progressOf({ status, undoing, dueAtMs }: RunHead) {
  return { status, undoing, dueAtMs };
}
