/**
 * Supports a job or a workflow that an older copy of the package has defined, as in a library with its own dependencies. Its view has
 * no `RunKind`. It stores the same records as ours do, so it gets the `RunKind` of an equal definition of ours.
 */

import type { RunExpiry } from '../../../core/events/entries/run-kind.ts';
import type { StateView } from '../../../core/events/entries/state-view.ts';
import type { RunPlugin } from '../../../plugins/workflow/index.ts';

interface OlderView extends StateView {
  readonly startRules?: Pick<RunPlugin, 'runs'>;
  readonly expiry?: Pick<RunExpiry, 'keepMs'>;
}

/** Leaves any other view as it is. @returns what to warn of */
export async function completeOlderView(view: OlderView | undefined): Promise<readonly string[]> {
  const { input, isJob, settings } = view?.startRules?.runs ?? {};
  if (view?.expiry === undefined || settings === undefined) return [];
  const { defineJob, defineWorkflow } = await import('../../../plugins/workflow/index.ts');
  const { keepMs } = view.expiry;
  // The cast is safe, because the older copy has accepted these settings.
  const common = { ...(settings as { name: string }), input, run: async () => {} };
  const equal = isJob ? defineJob({ ...common, keepMs }) : defineWorkflow({ ...common, keepMs: keepMs.done });
  Object.assign(view, { runs: equal.runs?.kind });
  return [
    "an older copy of threadkeeper has defined it, so its runs ignore the configuration's retry: upgrade that copy",
  ];
}
