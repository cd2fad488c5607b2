/** `threadkeeper events erase`: shows what is stored under keys, and erases it after confirmation. */

import type { EraseResult } from '../../../../core/events/erase/erase-plan.ts';
import { type AskFlags, ask, asking } from '../asking.ts';
import { confirm } from '../confirm.ts';
import { ExitCode } from '../exit-code.ts';

interface EraseFlags extends AskFlags {
  readonly pipeline?: readonly string[];
  readonly topic?: readonly string[];
  readonly dryRun: boolean;
  readonly yes: boolean;
}

export async function eraseKeys(keys: readonly string[], flags: EraseFlags): Promise<number> {
  const { pipeline: pipelines, topic: topics, dryRun, yes, json } = flags;
  return await asking(flags.clientPort, async (client) => {
    const erase = (isPreview: boolean) => ask(client, 'erase', { keys, pipelines, topics, dryRun: isPreview });
    const preview = dryRun || !yes ? await erase(true) : null;
    if (preview !== null && !json) console.log(describe(preview));
    const result = !dryRun && (yes || (await confirm())) ? await erase(false) : null;
    if (json) console.log(JSON.stringify({ ...(result ?? preview), erased: result !== null }, null, 2));
    else if (result === null) console.log(`nothing was erased${dryRun ? '' : ': answer yes, or add --yes'}`);
    else console.log([...(preview === null ? [describe(result)] : newlyLeft(result, preview)), 'erased'].join('\n'));
    return result !== null || dryRun ? ExitCode.ok : ExitCode.failure;
  });
}

function describe({ pipelines, topics, left }: EraseResult): string {
  return [
    `pipelines: ${pipelines.join(', ') || 'none'}`,
    ...topics.map(({ topic, records }) => `  ${topic}: ${records} ${records === 1 ? 'record' : 'records'}`),
    ...left.map(({ detail }) => `left: ${detail}`),
  ].join('\n');
}

function newlyLeft({ left }: EraseResult, preview: EraseResult): readonly string[] {
  const known = new Set(preview.left.map(({ detail }) => detail));
  return left.flatMap(({ detail }) => (known.has(detail) ? [] : `left: ${detail}`));
}
