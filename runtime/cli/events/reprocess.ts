/** `threadkeeper events reprocess`: shows what a reprocess deletes and repeats, and begins it after confirmation. */

import type { ReprocessOptions, ReprocessReport } from '../../../core/events/reprocess/report.ts';
import { countText } from '../../../core/kit/findings/finding.ts';
import { type AskFlags, ask, asking } from '../base/asking.ts';
import { confirm } from '../base/confirm.ts';
import { ExitCode } from '../base/exit-code.ts';

interface ReprocessFlags extends AskFlags, Pick<ReprocessOptions, 'from' | 'downstream' | 'countLate'> {
  readonly dryRun: boolean;
  readonly yes: boolean;
}

export async function reprocessPipeline(pipeline: string, flags: ReprocessFlags): Promise<number> {
  const { from, downstream, countLate, dryRun, yes, json } = flags;
  const request = { pipeline, from, downstream, countLate };
  return await asking(flags.clientPort, async (client) => {
    const preview = await ask(client, 'pipelines.reprocess', { ...request, dryRun: true });
    if (!json) console.log(describe(preview));
    else if (!dryRun && !yes) console.error(describe(preview));
    const isWanted = !dryRun && (yes || (await confirm('Delete this, and compute it again?')));
    const report = isWanted ? await ask(client, 'pipelines.reprocess', request) : preview;
    if (json) console.log(JSON.stringify({ ...report, reprocessed: isWanted }, null, 2));
    else if (isWanted) console.log(`${report.pipeline} starts again. To see its progress: threadkeeper status`);
    else console.log(`nothing was changed${dryRun ? '' : ': answer yes, or add --yes'}`);
    return isWanted || dryRun ? ExitCode.ok : ExitCode.failure;
  });
}

function describe({ downstream, deletes, reads, results, warnings }: ReprocessReport): string {
  const { keys, timers, waitingEvents, operators } = deletes;
  return [
    ...(downstream
      ? [`also computes again: ${downstream.join(', ') || 'nothing, because no later pipeline has state'}`]
      : []),
    `deletes: the state of ${countText(keys, 'key')}, the timers of ${countText(timers, 'key')}, and ${countText(waitingEvents, 'waiting event')}`,
    ...operators.map((name) => `deletes: the tables and any watermark of ${name}`),
    ...reads.map(({ topic, offsets }) => `reads again: up to ${countText(offsets, 'event')} of topic ${topic}`),
    ...results.map(({ topic, pipelines, groups }) => {
      const readers = [...pipelines.map((name) => `pipeline ${name}`), ...groups.map((name) => `group ${name}`)];
      return `gets results again: ${[`topic ${topic}`, ...readers].join(', ')}`;
    }),
    ...warnings.map((text) => `warning: ${text}`),
  ].join('\n');
}
