/** Ends one sleep of a run, or the delay of its start. It edits the run as `stateOf` shows it, and so needs none of the plugin's timers. */

import { number, optional, text, type ValuesOf } from '../../../../core/kit/fields.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { idOf, labelOf, type WorkflowRun } from '../../../../plugins/runs/run-state.ts';
import { type AdminRequestGroup, answered } from '../../../kit/admin/admin-requests.ts';
import { wallMs } from '../../../kit/clock.ts';
import type { Runtime } from '../../assembly/runtime.ts';

/** We try again if another step of the run ends between our read and our write. */
const ATTEMPTS_MAX = 5;
/** Without `sleep`, the request ends the delay of the run's start. If several sleeps have that name, `nth` chooses one. */
const WAKE = {
  pipeline: text(),
  key: text(),
  sleep: optional(text()),
  nth: optional(number({ min: 1, whole: true })),
  /** When the sleep or the delay would end. With it, the request spares one of a later run or round. */
  ifDueAtMs: optional(number()),
};

export const RUN_WAKE_REQUESTS = {
  'runs.wake': answered('change', WAKE, async (params, { host }) => {
    const { pipeline, key } = params;
    for (let attempt = 1; ; attempt += 1) {
      const run = await host.stateOf<WorkflowRun>(pipeline, key);
      try {
        await host.setState(pipeline, key, { state: woken(run, params) }, { ifState: run });
        return {};
      } catch (error) {
        if (attempt === ATTEMPTS_MAX || propertiesOf(error).reason !== 'conflict') throw error;
      }
    }
  }),
} satisfies AdminRequestGroup<Runtime>;

function woken(run: WorkflowRun | undefined, { key, sleep, nth, ifDueAtMs }: ValuesOf<typeof WAKE>): WorkflowRun {
  const refuse = (why: string) => new RangeError(`the run of key ${JSON.stringify(key)} ${why}`);
  if (run?.status !== 'running' || !Array.isArray(run.steps) || run.error !== undefined)
    throw refuse('is held, is ending, or is gone');
  const dueAtMs = Math.floor(wallMs());
  if (sleep === null) {
    if (run.dueAtMs === undefined) throw refuse('is not delayed');
    if ((ifDueAtMs ?? run.dueAtMs) !== run.dueAtMs) throw refuse('has another delay by now');
    return { ...run, dueAtMs };
  }
  const name = { kind: 'sleep', name: sleep, nth: nth ?? undefined } as const;
  const found = run.steps.find((step) => step.status === 'pending' && idOf(step) === idOf(name));
  if (found === undefined) throw refuse(`is not in ${labelOf(name)}`);
  if ((ifDueAtMs ?? found.dueAtMs) !== found.dueAtMs) throw refuse(`is in another ${labelOf(name)} by now`);
  return { ...run, steps: run.steps.map((step) => (step === found ? { ...step, dueAtMs } : step)) };
}
