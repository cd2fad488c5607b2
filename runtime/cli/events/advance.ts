/** `threadkeeper events advance`: shows what a time closes, and moves the pipeline's watermarks there after confirmation. */

import type { AdvanceReport, DueCount } from '../../../core/events/reprocess/advance.ts';
import { countText } from '../../../core/kit/findings/finding.ts';
import { type AskFlags, ask, asking } from '../base/asking.ts';
import { confirm } from '../base/confirm.ts';
import { ExitCode } from '../base/exit-code.ts';

interface AdvanceFlags extends AskFlags {
  /** Milliseconds since 1970. */
  readonly to: number;
  readonly dryRun: boolean;
  readonly yes: boolean;
}

export async function advancePipeline(pipeline: string, flags: AdvanceFlags): Promise<number> {
  const { to: toMs, dryRun, yes, json } = flags;
  const time = new Date(toMs).toISOString();
  return await asking(flags.clientPort, async (client) => {
    const preview = await ask(client, 'pipelines.advance', { pipeline, toMs, dryRun: true });
    if (!json) console.log(describe(preview, time));
    else if (!dryRun && !yes) console.error(describe(preview, time));
    const isWanted = !dryRun && (yes || (await confirm('Close this?')));
    const report = isWanted ? await ask(client, 'pipelines.advance', { pipeline, toMs }) : preview;
    if (json) console.log(JSON.stringify({ ...report, time, advanced: isWanted }, null, 2));
    else if (isWanted) console.log(`${pipeline} is advanced to ${time}`);
    else console.log(`nothing was changed${dryRun ? '' : ': answer yes, or add --yes'}`);
    return isWanted || dryRun ? ExitCode.ok : ExitCode.failure;
  });
}

function describe({ closes, warnings }: AdvanceReport, time: string): string {
  return [
    ...closes.map((due) => `closes: ${dueText(due)}`),
    `it first handles its backlog, which may add more. After that, events before ${time} are late`,
    ...warnings.map((text) => `warning: ${text}`),
  ].join('\n');
}

function dueText({ operator, count, hasMore }: DueCount): string {
  if (count === null) return `whatever is due in ${operator}`;
  const counted = countText(count, operator === 'join' ? 'waiting event' : 'open window');
  return `${hasMore ? 'more than ' : ''}${counted} of ${operator}`;
}
