/** `threadkeeper events state`, `count-state`, `entries`, `tasks`, `timers` and `export-state`: prints what a handler remembers of its keys. */

import type { Entry } from '../../../core/events/entries/entries.ts';
import type { EntryPage } from '../../../core/events/entries/stored-entries.ts';
import type { LabelFilter } from '../../../core/events/labels/labels.ts';
import type { KeyTask } from '../../../core/events/results/key-tasks.ts';
import type { MarkedValue } from '../../../core/events/state/partial-mark.ts';
import { type KeyEntry, PAGE_KEYS_MAX, type StatesOptions } from '../../../core/events/state/state-pages.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';
import { perform } from '../../app/calls/link/admin-calls.ts';
import { boundsToSend } from '../../app/calls/operations/history-options.ts';
import { listPages } from '../../events/shared/list-pages.ts';
import type { AdminClient } from '../../kit/admin/admin-client.ts';
import type { TimerOfKey } from '../../pipelines/base/state/key-states.ts';
import { listStates } from '../../pipelines/base/state/list-states.ts';
import type { InspectedRow } from '../../streams/operators/inspection.ts';
import { type AskFlags, ask, asking, askStream, UsageError } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { formatTable, printable, printLine } from '../base/printing.ts';

interface KeyFlags extends AskFlags {
  readonly key?: string;
  readonly prefix?: string;
  readonly after?: string;
  readonly where?: readonly string[];
  readonly reverse?: boolean;
  readonly history?: boolean;
  readonly from?: string;
  readonly to?: string;
  readonly timezone?: string;
  readonly limit: number;
}

export function statesOf(client: AdminClient, pipeline: string, options: StatesOptions): AsyncIterable<KeyEntry> {
  return listStates((request) => perform(client, 'states', { pipeline, ...request }), options);
}

/** The keys as they are stored. */
export async function* storedKeysOf(
  client: AdminClient,
  pipeline: string,
  options: StatesOptions,
): AsyncIterable<KeyEntry> {
  yield* statesOf(client, pipeline, { ...options, raw: true });
}

/** A key's entries come before its own line, because its timers may fire as soon as that is imported. Its tasks come last. */
export async function exportState(pipeline: string, { clientPort, prefix, where }: KeyFlags): Promise<number> {
  return await asking(clientPort, async (client) => {
    for await (const { hasEntries, hasTasks, ...line } of storedKeysOf(client, pipeline, {
      prefix,
      where: filterOf(where),
    })) {
      if (hasEntries) await exportEntries(client, { pipeline, key: line.key });
      await printLine(JSON.stringify(line));
      const { key } = line;
      for await (const { name, setting } of hasTasks ? tasksOf(client, { pipeline, key, raw: true }) : [])
        await printLine(JSON.stringify({ key, tasks: { [name]: setting } }));
    }
    return ExitCode.ok;
  });
}

async function exportEntries(
  client: AdminClient,
  { pipeline, key }: Record<'pipeline' | 'key', string>,
): Promise<void> {
  let after: string | null = null;
  do {
    const page: EntryPage<unknown> = await perform(client, 'entries', {
      pipeline,
      key,
      prefix: '',
      after,
      limit: PAGE_KEYS_MAX,
    });
    const entries = Object.fromEntries(page.entries.map(({ name, value }) => [name, value]));
    if (page.entries.length > 0) await printLine(JSON.stringify({ key, entries }));
    after = page.next;
  } while (after !== null);
}

export async function printState(pipeline: string, key: string | undefined, flags: KeyFlags): Promise<number> {
  if ([flags.history, flags.from, flags.to, flags.timezone, flags.reverse].some((flag) => flag !== undefined))
    return await printHistory(pipeline, key, flags);
  return key === undefined ? await printStates(pipeline, flags) : await printKey(pipeline, key, flags);
}

async function printHistory(pipeline: string, key: string | undefined, flags: KeyFlags): Promise<number> {
  const { history, from, to, timezone, reverse, limit } = flags;
  return await asking(flags.clientPort, async (client) => {
    if (!history || key === undefined || hasSelection(flags))
      throw new UsageError(
        'a history needs KEY and --history, and takes only --from, --to, --timezone, --reverse and --limit',
      );
    const request = { pipeline, key, ...boundsToSend({ from, to, timezone }), reverse };
    const pages = listPages(
      (page) => perform(client, 'historyOf', { ...request, after: page.after, limit: page.limit }),
      { limit: limit + 1 },
    );
    const found: (MarkedValue & { start: string; end: string })[] = [];
    for await (const { name, ...marked } of pages) {
      const [start = '', end = ''] = name.split('/');
      found.push({ start, end, ...marked });
    }
    printRows(
      found,
      flags,
      { heads: ['start', 'end', 'value'], cells: ({ start, end, ...marked }) => [start, end, valueText(marked)] },
      'choose a range with --from and --to',
    );
    return ExitCode.ok;
  });
}

function valueText({ value, partial }: { readonly value: unknown; readonly partial?: true | undefined }): string {
  return `${JSON.stringify(value) ?? '-'}${partial ? ' (partial)' : ''}`;
}

function hasSelection({ key, prefix, after, where }: KeyFlags): boolean {
  return [key, prefix, after, where].some((flag) => flag !== undefined);
}

/** What the operators hold for a key, and then the state of its handler. */
async function printKey(pipeline: string, key: string, flags: KeyFlags): Promise<number> {
  return await asking(flags.clientPort, async (client) => {
    if (hasSelection(flags))
      throw new UsageError('KEY selects one key: leave out --key, --prefix, --after and --where');
    const {
      rows,
      notes,
      hasState,
      tables = [],
    } = await ask(client, 'keys.held', { pipeline, key, limit: flags.limit });
    const all: (Partial<InspectedRow> & InspectedItem)[] = [...rows];
    for (const table of hasState ? [pipeline, ...tables] : tables) {
      const kind = table.includes('/') ? `value in ${table}` : 'state of the handler';
      for await (const one of statesOf(client, table, { prefix: key, limit: 1 }))
        if (one.key === key && one.state !== undefined)
          all.push({ kind: one.partial ? `${kind}, partial` : kind, value: one.state });
    }
    const cells = all.map(({ operator = '-', kind, name, start = '-', end = '-', value }) =>
      [operator, name === undefined ? kind : `${kind} ${JSON.stringify(name)}`, start, end, JSON.stringify(value)].map(
        printable,
      ),
    );
    if (flags.json) console.log(JSON.stringify(all, null, 2));
    else if (all.length > 0) console.log(formatTable(['operator', 'holds', 'start', 'end', 'value'], cells));
    else console.log(printable(`pipeline ${pipeline} holds nothing for key ${JSON.stringify(key)}`));
    for (const note of notes) console.error(printable(note));
    return ExitCode.ok;
  });
}

async function printStates(pipeline: string, flags: KeyFlags): Promise<number> {
  return await asking(flags.clientPort, async (client) => {
    const found: Omit<KeyEntry, 'timers'>[] = [];
    const { prefix, after, key: only } = flags;
    const range = only === undefined ? { prefix, after } : { prefix: only, limit: 1 };
    for await (const { timers: _, ...one } of statesOf(client, pipeline, { ...range, where: filterOf(flags.where) })) {
      const isShown = (one.state !== undefined || one.labels !== undefined) && one.key === (only ?? one.key);
      if (isShown && found.push(one) > flags.limit) break;
    }
    const hasLabels = found.some(({ labels }) => labels !== undefined);
    printRows(
      found,
      flags,
      {
        heads: ['key', ...(hasLabels ? ['labels'] : []), 'state'],
        cells: ({ key, state, partial, labels = {} }) => [
          key,
          ...(hasLabels ? [labelsText(labels)] : []),
          valueText({ value: state, partial }),
        ],
      },
      `continue with --after ${JSON.stringify(found[flags.limit - 1]?.key)}`,
    );
    return ExitCode.ok;
  });
}

export function labelsText(labels: LabelFilter): string {
  return (
    Object.entries(labels)
      .map((label) => label.join('='))
      .join(', ') || '-'
  );
}

function filterOf(where: KeyFlags['where']): LabelFilter | undefined {
  if (where === undefined) return undefined;
  const filter = Object.fromEntries(
    where.map((one): [string, string | true] => {
      const at = one.indexOf('=');
      return at < 0 ? [one, true] : [one.slice(0, at), one.slice(at + 1)];
    }),
  );
  if (Object.keys(filter).length < where.length)
    throw new UsageError('--where names a label twice, and a label has one value');
  return filter;
}

export async function printCounts(
  pipeline: string,
  { clientPort, by, prefix, json }: KeyFlags & { readonly by: string },
): Promise<number> {
  return await asking(clientPort, async (client) => {
    const counts = await perform(client, 'countStates', { pipeline, by, prefix });
    const rows = Object.entries(counts).map(([value, count]) => [printable(value), String(count)]);
    console.log(json ? JSON.stringify(counts, null, 2) : formatTable([by, 'keys'], rows));
    return ExitCode.ok;
  });
}

export async function printEntries(pipeline: string, flags: KeyFlags & { readonly key: string }): Promise<number> {
  const { key, prefix, after, limit, reverse } = flags;
  return await asking(flags.clientPort, async (client) => {
    const found: Entry[] = [];
    const range = { prefix, after, limit: limit + 1 };
    for await (const one of listPages((page) => perform(client, 'entries', { pipeline, key, reverse, ...page }), range))
      found.push(one);
    const advice = `continue with --after ${JSON.stringify(found[limit - 1]?.name)}`;
    printRows(
      found,
      flags,
      { heads: ['name', 'value'], cells: ({ name, value }) => [name, JSON.stringify(value)] },
      advice,
    );
    return ExitCode.ok;
  });
}

export async function printTasks(pipeline: string, flags: KeyFlags & { readonly key: string }): Promise<number> {
  return await asking(flags.clientPort, async (client) => {
    const found: KeyTask[] = [];
    for await (const one of tasksOf(client, { pipeline, key: flags.key })) if (found.push(one) > flags.limit) break;
    const cells = ({ name, status, attempt, atMs, failure = '-' }: KeyTask) => [
      name,
      status,
      String(attempt),
      atMs ? new Date(atMs).toISOString() : '-',
      failure,
    ];
    printRows(
      found,
      flags,
      { heads: ['task', 'status', 'attempt', 'time', 'last failure'], cells },
      'use export-state',
    );
    return ExitCode.ok;
  });
}

function tasksOf(client: AdminClient, request: { pipeline: string; key: string; raw?: true }): AsyncIterable<KeyTask> {
  return listPages(({ after, limit }) => perform(client, 'tasks', { ...request, after, limit }), {});
}

export async function printTimers(pipeline: string, flags: KeyFlags): Promise<number> {
  return await asking(flags.clientPort, async (client) => {
    const found: TimerOfKey[] = [];
    for await (const one of askStream(client, 'pipelines.timers', paramsOf(pipeline, flags))) found.push(one);
    printRows(found, flags, {
      heads: ['due', 'key', 'timer', 'data'],
      cells: ({ atMs, key, name, data }) => [new Date(atMs).toISOString(), key, name, JSON.stringify(data) ?? '-'],
    });
    return ExitCode.ok;
  });
}

/** One more than the limit shows whether there are more. */
function paramsOf(pipeline: string, { key, limit }: KeyFlags) {
  return { pipeline, key, limit: limit + 1 };
}

export function printRows<Row>(
  found: readonly Row[],
  { json, limit }: Pick<KeyFlags, 'json' | 'limit'>,
  { heads, cells }: { readonly heads: readonly string[]; readonly cells: (row: Row) => readonly string[] },
  advice = 'choose a --key',
): void {
  const shown = found.slice(0, limit);
  const rows = shown.map((row) => cells(row).map(printable));
  console.log(json ? JSON.stringify(shown, null, 2) : formatTable(heads, rows));
  if (found.length > limit) console.error(`there are more than ${limit}: raise --limit, or ${advice}`);
}
