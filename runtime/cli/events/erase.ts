/** `threadkeeper events erase`: shows what is stored under keys, and erases it after confirmation. */

import type { SelectedKeys } from '../../../core/events/envelope/key-selection.ts';
import { batchesOfKeys, type EraseResult, joinResults } from '../../../core/events/erase/erase-plan.ts';
import { ERASE_KEYS_MAX } from '../../../core/events/erase/erased-records.ts';
import { type AskFlags, ask, asking, UsageError } from '../base/asking.ts';
import { confirm } from '../base/confirm.ts';
import { ExitCode } from '../base/exit-code.ts';
import { readKeys } from '../base/input-keys.ts';
import { printable } from '../base/printing.ts';

/** The keys of one request must fit into a line of the control socket. */
const BATCH_BYTES_MAX = 3 << 20;
const NAMED_MAX = 20;

interface EraseFlags extends AskFlags {
  readonly pipeline?: readonly string[];
  /** False for `--no-topic`. */
  readonly topic?: readonly string[] | false;
  readonly prefix?: readonly string[];
  readonly file?: string;
  readonly column?: string;
  readonly dryRun: boolean;
  readonly yes: boolean;
}

export async function eraseKeys(given: readonly string[], flags: EraseFlags): Promise<number> {
  const { pipeline: pipelines, topic, dryRun, yes, json } = flags;
  const topics = topic === false ? [] : topic;
  return await asking(flags.clientPort, async (client) => {
    const file = flags.file ?? (given.length === 0 && flags.prefix === undefined && !process.stdin.isTTY ? '-' : null);
    const selections = flags.prefix === undefined ? await listsOf(given, file, flags) : [prefixOf(given, flags)];
    const erase = async (isPreview: boolean): Promise<EraseResult> => {
      const results: EraseResult[] = [];
      for (const selected of selections)
        results.push(await ask(client, 'erase', { ...selected, pipelines, topics, dryRun: isPreview }));
      return results.reduce(joinResults);
    };
    const canAsk = file !== '-';
    const preview = dryRun || !yes ? await erase(true) : null;
    if (preview !== null && !json) console.log(describe(preview));
    const result = !dryRun && (yes || (canAsk && (await confirm()))) ? await erase(false) : null;
    if (json) console.log(JSON.stringify({ ...(result ?? preview), erased: result !== null }, null, 2));
    else if (result === null)
      console.log(`nothing was erased${dryRun ? '' : `: ${canAsk ? 'answer yes, or ' : ''}add --yes`}`);
    else console.log([...(preview === null ? [describe(result)] : newlyLeft(result, preview)), 'erased'].join('\n'));
    return result !== null || dryRun ? ExitCode.ok : ExitCode.failure;
  });
}

async function listsOf(given: readonly string[], file: string | null, flags: EraseFlags): Promise<SelectedKeys[]> {
  const all = new Set([...given, ...(file === null ? [] : await readKeys(file, flags.column))]);
  if (all.size === 0)
    throw new UsageError('there are no keys: give them as arguments, with --file, or on stdin, or use --prefix');
  if (file !== null && !flags.json) console.log(`keys: ${all.size}`);
  return Array.from(batchesOfKeys(all, BATCH_BYTES_MAX), (keys) => ({ keys }));
}

function prefixOf(given: readonly string[], { prefix: [prefix = '', ...others] = [], file }: EraseFlags): SelectedKeys {
  if (given.length + others.length > 0 || file !== undefined) throw new UsageError('give either keys or one --prefix');
  if (prefix === '') throw new UsageError('an empty --prefix would erase every key: give one such as acme/');
  if (!prefix.includes('/')) console.error('the prefix has no "/", so it also matches tenants with longer names');
  return { keys: [], prefix };
}

function describe({ pipelines, topics, left, found, notFound = [] }: EraseResult): string {
  const named = notFound.slice(0, NAMED_MAX).map(shown);
  if (notFound.length > NAMED_MAX) named.push(`and ${notFound.length - NAMED_MAX} more (--json lists all)`);
  return [
    ...(found === undefined ? [] : [describeFound(found)]),
    `pipelines: ${pipelines.join(', ') || 'none'}`,
    ...topics.map(({ topic, records }) => `  ${topic}: ${records} ${records === 1 ? 'record' : 'records'}`),
    ...(named.length === 0 ? [] : [`keys with no records in these topics: ${named.join(', ')}`]),
    ...left.map(({ detail }) => `left: ${detail}`),
  ].join('\n');
}

function describeFound({ count, examples }: NonNullable<EraseResult['found']>): string {
  if (count === 0) return 'keys: none with this prefix has state, or records in local topics';
  return `keys: ${count}${count === ERASE_KEYS_MAX ? ' or more' : ''}, such as ${examples.map(shown).join(', ')}`;
}

function shown(key: string): string {
  return printable(JSON.stringify(key.slice(0, 200)));
}

function newlyLeft({ left }: EraseResult, preview: EraseResult): readonly string[] {
  const known = new Set(preview.left.map(({ detail }) => detail));
  return left.flatMap(({ detail }) => (known.has(detail) ? [] : `left: ${detail}`));
}
