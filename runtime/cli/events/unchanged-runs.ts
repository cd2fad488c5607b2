/** Says why a command for many runs has changed none: which runs there are, and which ones the command takes. */

import type { AdminClient } from '../../kit/admin/admin-client.ts';
import { ask } from '../base/asking.ts';
import { explainNoChange } from '../base/printing.ts';

const RULES = {
  retry: 'A retry takes held runs and failed jobs. To end the backoffs of jobs, use --phase delayed',
  cancel: 'A cancel takes open runs. For failed jobs, use --status failed',
  remove: 'A removal takes only ended runs that no open parent needs',
};

export async function explainUnchangedRuns(
  client: AdminClient,
  command: keyof typeof RULES,
  pipeline: string,
  { prefix, json }: { readonly prefix?: string | undefined; readonly json: boolean },
): Promise<void> {
  if (json) return;
  // The command has succeeded, even if the worker stops before this.
  const counted = await ask(client, 'runs.count', { pipeline, prefix }).catch(() => null);
  if (counted === null) return explainNoChange(RULES[command]);
  const { byStatus, unlabeled } = counted;
  const counts = Object.entries({ ...byStatus, unlabeled }).filter(([, count]) => count > 0);
  const runs = prefix ? `runs whose key starts with ${JSON.stringify(prefix)}` : 'runs';
  if (counts.length === 0) return explainNoChange(`${pipeline} has no ${runs}`);
  const found = counts.map(([status, count]) => `${count} ${status}`).join(', ');
  explainNoChange(`none of the ${runs} (${found}) fits both the command and its flags. ${RULES[command]}`);
}
