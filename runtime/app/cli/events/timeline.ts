/** `threadkeeper events timeline`: prints what happened to a key, oldest first. */

import type { TimelineEntry } from '../../../../core/events/timeline/entry.ts';
import { type AskFlags, asking, askStream } from '../asking.ts';
import { ExitCode } from '../exit-code.ts';
import { formatTable, printable } from '../printing.ts';

const STATE_SHOWN_MAX = 100;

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
    const rows = entries.map((entry) => cellsOf(entry).map(printable));
    console.log(json ? JSON.stringify(entries, null, 2) : formatTable(heads, rows));
    if (entries.length === 0 && before === undefined)
      console.error('this key has no entries; they are recorded only if the configuration sets timeline.keepMs');
    if (entries[limit - 1]?.cursor !== undefined)
      console.error(`for older entries, add --before ${entries[0]?.cursor}`);
    return ExitCode.ok;
  });
}

function cellsOf({ atMs, pipeline, event, outcome, attempts, reason, error, state, emitted }: TimelineEntry): string[] {
  const text = JSON.stringify(state) ?? '';
  const details = [
    reason,
    error && `error: ${error}`,
    text && `state: ${text.slice(0, STATE_SHOWN_MAX)}${text.length > STATE_SHOWN_MAX ? '…' : ''}`,
    emitted.length > 0 && `emitted to ${[...new Set(emitted.map(({ topic }) => topic))].join(', ')}`,
  ];
  const what = event.timer === undefined ? event.type : `timer ${event.timer}`;
  return [new Date(atMs).toISOString(), pipeline, what, outcome, String(attempts), details.filter(Boolean).join('; ')];
}
