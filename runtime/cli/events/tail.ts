/** `threadkeeper events tail`: prints the events of a topic, one per line, without moving any consumer group. */

import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import type { ShownBytes, ShownRecord } from '../../../core/events/envelope/shown-record.ts';
import type { LiveEvent } from '../../app/api/requests/live-events.ts';
import type { StartPosition, TailedEvent } from '../../events/topics.ts';
import { type AskFlags, asking, askStream } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { printable, printLine } from '../base/printing.ts';

/** Events shown without `--from` and `-n`. */
const LAST_SHOWN = 10;

interface TailFlags extends AskFlags {
  readonly from?: StartPosition;
  readonly to?: StartPosition;
  readonly key?: string;
  readonly partition?: number;
  /** With `from`, the most events to print; without, how many of the last events. */
  readonly n?: number;
  readonly follow: boolean;
}

/** Prints what can be read. @returns 1 if some events could not be read */
export async function tailEvents(topic: string, flags: TailFlags): Promise<number> {
  const { clientPort, from, to, key, partition, n, follow, json } = flags;
  return await asking(clientPort, async (client) => {
    const where = from === undefined ? { last: n ?? LAST_SHOWN } : { from };
    let left = from === undefined ? Infinity : (n ?? Infinity);
    let exitCode: number = ExitCode.ok;
    if (left === 0) return exitCode;
    for await (const piece of askStream(client, 'events.tail', { topic, ...where, to, key, partition, follow })) {
      if (piece.type === 'problem') {
        console.error(`threadkeeper: ${piece.problem}`);
        exitCode = ExitCode.failure;
        continue;
      }
      await printLine(json ? JSON.stringify(jsonOf(topic, piece)) : textOf(piece));
      left -= 1;
      if (left === 0) break;
    }
    return exitCode;
  });
}

/** It has a position if the topic is in the event log. */
type ShownEvent = TailedEvent | LiveEvent;

function jsonOf(topic: string, piece: ShownEvent): Readonly<Record<string, unknown>> {
  const { event } = piece;
  if (!('offset' in piece)) return { topic, partition: null, offset: null, key: event.partitionkey ?? null, event };
  const { partition, offset, key, timeMs, record } = piece;
  return { topic, partition, offset, key, appended: new Date(timeMs).toISOString(), event, record };
}

/** Place, time, type, key, data, and the headers that are not attributes of the event. */
function textOf(piece: ShownEvent): string {
  const { event } = piece;
  const place = 'offset' in piece ? `${piece.partition}:${piece.offset}` : '-';
  const time = event.time ?? ('timeMs' in piece ? new Date(piece.timeMs).toISOString() : '-');
  const record = 'record' in piece ? piece.record : undefined;
  const key = record?.key ?? event.partitionkey ?? '-';
  const headers = (record?.headers ?? [])
    .filter(([name]) => !name.startsWith('ce_') && name !== 'threadkeeper-types')
    .map(([name, value]) => `${name}=${bytesText(value)}`)
    // Every record with JSON has it.
    .filter((header) => header !== 'content-type="application/json"');
  const parts = [place, time, event.type, typeof key === 'string' ? key : bytesText(key), dataOf(event, record)];
  return [...parts, ...headers].map(printable).join('  ');
}

function dataOf({ data, data_base64: base64 }: CloudEvent, record: ShownRecord | undefined): string {
  if (base64 !== undefined) return `base64:${base64}`;
  if (data === undefined) return record?.value === 'tombstone' ? 'tombstone' : '-';
  return (record?.value === 'text' ? 'text:' : '') + JSON.stringify(data);
}

function bytesText(bytes: ShownBytes): string {
  return bytes === null || typeof bytes === 'string' ? JSON.stringify(bytes) : `base64:${bytes.base64}`;
}
