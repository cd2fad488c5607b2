/** What the commands do with runs of data format 6, which have no labels. */

import { listPages } from '../../events/shared/list-pages.ts';
import type { AdminClient } from '../../kit/admin/admin-client.ts';
import { type AskFlags, ask, asking } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { explainNoChange } from '../base/printing.ts';

export async function upgradeRuns(
  pipeline: string,
  { clientPort, json, prefix }: AskFlags & { readonly prefix?: string },
): Promise<number> {
  return await asking(clientPort, async (client) => {
    const { unlabeled } = await ask(client, 'runs.count', { pipeline });
    const keys = listPages((page) => ask(client, 'runs.upgrade', { pipeline, ...page, limit: 100 }), { prefix });
    let upgraded = 0;
    for await (const _ of unlabeled > 0 ? keys : []) upgraded += 1;
    const text = `upgraded ${upgraded} ${upgraded === 1 ? 'run' : 'runs'} of ${pipeline}`;
    console.log(json ? JSON.stringify({ pipeline, upgraded }) : text);
    if (upgraded === 0) explainNoChange('these runs already have their labels', { json });
    return ExitCode.ok;
  });
}

export function checkLabels(flag: string, pipeline: string, { unlabeled }: { readonly unlabeled: number }): void {
  if (unlabeled === 0) return;
  throw new Error(
    `${flag} would miss ${unlabeled} older runs. First run: threadkeeper events runs upgrade ${pipeline}`,
  );
}

/** A decision finds runs by their labels, which those of data format 6 lack. */
export async function hasAllLabels(client: AdminClient, pipeline: string): Promise<boolean> {
  return (await ask(client, 'runs.count', { pipeline })).unlabeled === 0;
}
