/** Starts a run for the web page, through a handle. Unlike a handle, it leaves a key's earlier run alone, and says that it has one. */

import type { StartRules } from '../../../../core/events/entries/run-kind.ts';
import { EventDataError } from '../../../../core/hooks/index.ts';
import { flag, json, optional, text, written } from '../../../../core/kit/fields.ts';
import { isShownRefusal } from '../../../../plugins/runs/refused-start.ts';
import { keyFor } from '../../../../plugins/runs/repeatable.ts';
import { hasEnded, type RunPhase, type WorkflowRun } from '../../../../plugins/runs/run-state.ts';
import { type AdminRequestGroup, answered } from '../../../ensemble/admin/admin-requests.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { runKindOf } from './listed-runs.ts';

export interface StartResponse {
  readonly key: string;
  /** The run that is in the way. If set, nothing has begun. */
  readonly existing?: { readonly phase: RunPhase | undefined; readonly isOpen: boolean; readonly canReplace: boolean };
}

/** A repeat with the same `id` counts once. `event` may lack its `data`, which a schema tells apart from null. */
const START = {
  pipeline: text(),
  id: text(),
  key: optional(text()),
  event: written({ data: json() }),
  replace: flag(false),
};

export const RUN_START_REQUESTS = {
  'runs.start': answered('change', START, async (params, { host }): Promise<StartResponse> => {
    const { pipeline, id, event, replace } = params;
    const key = params.key ?? keyFor(id);
    const { topic } = await host.statusOf(pipeline);
    const rules = runKindOf(host, pipeline)?.startRules;
    if (!rules) throw new RangeError(`pipeline ${pipeline} has no runs: its handler is not a workflow or a job`);
    const { Runs } = await import('../../../../plugins/runs/runs-of.ts');
    const runs = new Runs(host, { startOn: rules.startOn, runs: rules }, { pipeline, topic });

    const before = otherRun(await runs.get(key), id, rules);
    if (before !== undefined && !(replace && before.canReplace)) return { key, existing: before };
    // Another start may come between the read and ours. Its run then stays as it is, and the second read finds it.
    await runs.start(event.data, { key, id, ...(rules.isJob && { ifOpen: 'ignore' }) }).catch(explainRefusal);
    const existing = otherRun(await runs.get(key), id, rules);
    return { key, ...(existing && { existing }) };
  }),
} satisfies AdminRequestGroup<Runtime>;

/** The form has an input, and no topic. Each fault gets a line. */
function explainRefusal(error: unknown): never {
  if (!(error instanceof EventDataError)) throw error;
  throw new RangeError(
    ['nothing was started, because the input does not match its schema:', ...error.faults].join('\n'),
  );
}

function otherRun(run: WorkflowRun | undefined, id: string, { restarts }: StartRules): StartResponse['existing'] {
  if (run === undefined || isShownRefusal(run) || run.event?.id === id) return undefined;
  return { phase: run.phase, isOpen: !hasEnded(run), canReplace: restarts && hasEnded(run) };
}
