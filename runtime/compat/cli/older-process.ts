/** What the commands do if the process has an earlier release, or runs of data format 6, which have no labels. */

import { perform } from '../../app/calls/link/admin-calls.ts';
import type { PartitionEnd } from '../../app/data/backup/moment.ts';
import { type AskFlags, ask, asking } from '../../cli/base/asking.ts';
import { ExitCode } from '../../cli/base/exit-code.ts';
import { explainNoChange } from '../../cli/base/printing.ts';
import { listPages } from '../../events/shared/list-pages.ts';
import type { TopicSummary } from '../../events/topics.ts';
import { type AdminClient, RefusedError } from '../../kit/admin/admin-client.ts';

/** Such a process refuses the option `raw` of `states`, and has no use for it. */
export function rawIfKnown(client: AdminClient, pipeline: string): Promise<true | undefined> {
  return perform(client, 'states', { pipeline, prefix: '', after: null, limit: 1, raw: true }).then(
    () => true,
    // Only wrong parameters cause a refusal without a code. The operation's own errors come in its response.
    (error: unknown) => (error instanceof RefusedError && error.code === null ? undefined : Promise.reject(error)),
  );
}

/** It sends no count with a topic. */
export function countByOffsets({ partitions }: TopicSummary) {
  return { isExact: true, events: partitions.reduce((sum, { start, highWater }) => sum + highWater - start, 0) };
}

/** It sends the files of a backup without the ends of their partitions. */
export const endsIn = ({ ends = [] }: { readonly ends?: readonly PartitionEnd[] }) => ends;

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
