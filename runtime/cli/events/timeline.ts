/** `threadkeeper events timeline`: prints what happened to a key, oldest first. */

import type { TimelineEntry } from '../../../core/events/timeline/entry.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { type AskFlags, asking, askStream } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { formatTable, printable } from '../base/printing.ts';
import { labelsText } from './state.ts';

const STATE_SHOWN_MAX = 100;
const CHANGES_SHOWN_MAX = 200;

interface TimelineFlags extends AskFlags {
  readonly pipeline?: string;
  readonly before?: string;
  readonly limit: number;
}

export async function printTimeline(key: string, flags: TimelineFlags): Promise<number> {
  const { pipeline, before, limit, json } = flags;
  return await asking(flags.clientPort, async (client) => {
    const entries: TimelineEntry[] = [];
    for await (const entry of askStream(client, 'keys.timeline', { key, pipeline, before, limit })) entries.push(entry);
    const heads = ['time', 'pipeline', 'event', 'outcome', 'attempts', 'details'];
    const rows = timelineRows(entries);
    console.log(json ? JSON.stringify(entries, null, 2) : formatTable(heads, rows));
    if (entries.length === 0 && before === undefined)
      console.error('this key has no entries: check the key, and that the configuration sets timeline.keepMs');
    if (entries[limit - 1]?.cursor !== undefined)
      console.error(`for older entries, add --before ${entries[0]?.cursor}`);
    return ExitCode.ok;
  });
}

export function timelineRows(entries: readonly TimelineEntry[]): string[][] {
  const lastStates = new Map<string, unknown>();
  return entries.map((entry) => {
    const { pipeline, state, isCut } = entry;
    if (state === undefined) return cellsOf(entry, '').map(printable);
    const before = isCut ? undefined : lastStates.get(pipeline);
    lastStates.set(pipeline, isCut ? undefined : state);
    return cellsOf(entry, describeState(state, before)).map(printable);
  });
}

function cellsOf(entry: TimelineEntry, state: string): string[] {
  const { atMs, pipeline, event, outcome, attempts, reason, error, discarded, emitted, labels } = entry;
  const details = [
    reason,
    error && `error: ${error}`,
    discarded && `${discarded.cause} in ${discarded.operator}: ${discarded.detail}`,
    ...(isRun(entry) ? describeRun(entry) : [state, labels && `labels: ${labelsText(labels)}`, describeEntries(entry)]),
    emitted.length > 0 && `emitted to ${[...new Set(emitted.map(({ topic }) => topic))].join(', ')}`,
  ];
  const what =
    event.timer !== undefined ? `timer ${event.timer}` : event.task !== undefined ? `task ${event.task}` : event.type;
  const fate = outcome === 'handled' && discarded !== undefined ? 'discarded' : outcome;
  return [new Date(atMs).toISOString(), pipeline, what, fate, String(attempts), details.filter(Boolean).join('; ')];
}

function describeEntries({ entries }: TimelineEntry): string {
  if (entries === undefined) return '';
  const names = entries?.map(({ name, value }) => (value === null ? `${name} deleted` : name));
  return `entries: ${shorten(names?.join(', ') ?? 'all deleted', CHANGES_SHOWN_MAX)}`;
}

function isRun({ labels, state }: TimelineEntry): boolean {
  return labels?.workflow !== undefined && Array.isArray(propertiesOf(state).callers);
}

/** A run's steps are entries. Its state is mostly bookkeeping. */
function describeRun({ entries, labels = {} }: TimelineEntry): string[] {
  const steps = (entries ?? []).filter(({ name, value }) => name.startsWith('step/') && value !== null);
  const changes = steps.map(({ value, isCut }) => {
    // A large step is cut, but begins with its name and status.
    const start = isCut && /"name":"(?<name>(?:[^"\\]|\\.)*)".*?"status":"(?<status>\w+)"/.exec(String(value))?.groups;
    const { name = 'a step', status = 'changed', error, code, cause, undo, heldIn } = propertiesOf(start ?? value);
    if (undo !== undefined) return `${name} undo ${propertiesOf(undo).status}`;
    const shown = status === 'pending' && heldIn !== undefined ? 'held' : status;
    if ((shown !== 'failed' && shown !== 'held') || error === undefined) return `${name} ${shown}`;
    return `${name} ${shown} (${describeError({ message: error, code, cause })})`;
  });
  return [
    changes.length === 0 ? '' : `steps: ${shorten(changes.join(', '), CHANGES_SHOWN_MAX)}`,
    `run: ${labels.status}`,
  ];
}

function describeError(error: unknown): string {
  const { message, code, cause } = propertiesOf(error);
  const parts = [message, code !== undefined && `code ${code}`, cause && `caused by: ${describeError(cause)}`];
  return parts.filter(Boolean).join(', ');
}

/** A long state begins the same way in every row, so its row shows what has changed. */
function describeState(state: unknown, before: unknown): string {
  const text = JSON.stringify(state);
  if (text.length <= STATE_SHOWN_MAX || !isNested(state) || !isNested(before))
    return `state: ${shorten(text, STATE_SHOWN_MAX)}`;
  const changes = [...changesOf(state, before, '')];
  if (changes.length === 0) return JSON.stringify(before) === text ? 'state: unchanged' : 'state: reordered';
  // The row has its own time.
  const others = changes.filter(({ path }) => !path.endsWith('AtMs'));
  const shown = (others.length > 0 ? others : changes).map(({ path, value }) =>
    value === undefined ? `${path} removed` : `${path}=${JSON.stringify(value)}`,
  );
  return `changed: ${shorten(shown.join(', '), CHANGES_SHOWN_MAX)}`;
}

function* changesOf(value: unknown, before: unknown, path: string): Generator<{ path: string; value: unknown }> {
  if (JSON.stringify(value) === JSON.stringify(before)) return;
  if (!isNested(value) || Object.keys(value).length === 0) return yield { path: path || 'state', value };
  const [parts, oldParts] = [partsOf(value), partsOf(before)];
  for (const key of new Set([...parts.keys(), ...oldParts.keys()])) {
    // The path already has the name of a new item.
    if (key === 'name' && before === undefined && path.endsWith(`[${nameOf(value)}]`)) continue;
    const inner = path === '' || key.startsWith('[') ? `${path}${key}` : `${path}.${key}`;
    yield* changesOf(parts.get(key), oldParts.get(key), inner);
  }
}

/** An item of a list goes by its name if that is still free, so an item that only moves has not changed. */
function partsOf(value: unknown): ReadonlyMap<string, unknown> {
  if (!Array.isArray(value)) return new Map(isNested(value) ? Object.entries(value) : []);
  const parts = new Map<string, unknown>();
  for (const [index, item] of value.entries()) {
    const name = nameOf(item);
    parts.set(name === undefined || parts.has(`[${name}]`) ? `[${index}]` : `[${name}]`, item);
  }
  return parts;
}

function isNested(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

function nameOf(item: unknown): string | undefined {
  return isNested(item) && 'name' in item && typeof item.name === 'string' ? item.name : undefined;
}

function shorten(text: string, lengthMax: number): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text;
}
