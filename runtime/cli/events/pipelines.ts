/**
 * `threadkeeper events pause`, `resume`, `drain`, `parked`, `release` and `cancel`: stops and starts pipelines, releases events that wait
 * behind poison events, and cancels events.
 */

import { perform } from '../../app/calls/link/admin-calls.ts';
import type { ParkedEvent, PipelineStatus } from '../../pipelines/base/pipeline-status.ts';
import type { ReleaseMode } from '../../pipelines/event-path/fates.ts';
import { type AskFlags, ask, asking, askStream } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { explainNoChange, formatTable, printable } from '../base/printing.ts';

const PARKED_HEADS = ['place', 'key', 'holds up', 'waiting', 'attempts', 'cause'];

interface DrainFlags extends AskFlags {
  /** Milliseconds. */
  readonly within: number;
}

interface ReleaseFlags extends AskFlags {
  /** Empty: events without a key. */
  readonly key?: string;
  readonly partition?: number;
  readonly by: ReleaseMode;
}

interface CancelFlags extends AskFlags {
  /** Empty: an event without a key. */
  readonly key: string;
  readonly id?: string;
}

export async function pausePipeline(pipeline: string, flags: AskFlags): Promise<number> {
  return await changeFlow('pipelines.pause', { pipeline }, flags, ({ state }) => `${pipeline} is ${state}`);
}

export async function resumePipeline(pipeline: string, flags: AskFlags): Promise<number> {
  return await changeFlow('pipelines.resume', { pipeline }, flags, ({ state }) => `${pipeline} is ${state}`);
}

/** Pauses or resumes, and says so if the pipeline was in that state before. */
export async function changeFlow(
  request: 'pipelines.pause' | 'pipelines.resume',
  params: { readonly pipeline: string; readonly only?: 'tasks' },
  { clientPort, json }: AskFlags,
  format: (status: PipelineStatus) => string,
): Promise<number> {
  const { pipeline } = params;
  return await asking(clientPort, async (client) => {
    // If the process refuses this, the change itself has the better message.
    const before = json ? null : await perform(client, 'statusOf', { pipeline }).catch(() => null);
    const after = await ask(client, request, params);
    console.log(json ? JSON.stringify(after, null, 2) : format(after));
    if (before?.state === after.state && before.tasks?.isPaused === after.tasks?.isPaused)
      explainNoChange(`${pipeline} was ${request === 'pipelines.pause' ? 'already' : 'not'} paused`);
    return ExitCode.ok;
  });
}

/** @returns 1 if the time was too short; the pipeline continues to drain */
export async function drainPipeline(pipeline: string, { clientPort, within, json }: DrainFlags): Promise<number> {
  return await asking(clientPort, async (client) => {
    const before = json ? null : await perform(client, 'statusOf', { pipeline }).catch(() => null);
    const status = await ask(client, 'pipelines.drain', { pipeline, withinMs: within });
    if (json) console.log(JSON.stringify(status, null, 2));
    if (!status.inTime) {
      const tasks = status.tasks === undefined ? '' : ` and ${status.tasks.running + status.tasks.waiting} tasks`;
      throw new Error(
        `${pipeline} is not drained after ${within} ms: ${status.inFlight} events${tasks} are in progress`,
      );
    }
    if (!json) console.log(`${pipeline} is ${status.state}`);
    if (before?.state === 'drained') explainNoChange(`${pipeline} was already drained`);
    return ExitCode.ok;
  });
}

export async function printParked(pipeline: string, { clientPort, json }: AskFlags): Promise<number> {
  return await asking(clientPort, async (client) => {
    const parked: ParkedEvent[] = [];
    for await (const one of askStream(client, 'pipelines.parked', { pipeline })) parked.push(one);
    console.log(json ? JSON.stringify(parked, null, 2) : formatTable(PARKED_HEADS, parked.map(formatParked)));
    return ExitCode.ok;
  });
}

function formatParked({ topic, partition, key, scope, waiting, letter }: ParkedEvent): readonly string[] {
  const place = `${topic}/${partition}:${letter.offset ?? '-'}`;
  const heldUp = scope === 'key' && key === null ? 'itself' : `its ${scope}`;
  const cells = [place, key ?? '-', heldUp, String(waiting), String(letter.attempts), letter.cause.message];
  return cells.map(printable);
}

export async function releaseParked(pipeline: string, flags: ReleaseFlags): Promise<number> {
  const { clientPort, json, key, partition, by } = flags;
  return await asking(clientPort, async (client) => {
    const chosen = { ...(key === undefined ? {} : { key: key === '' ? null : key }), partition };
    const { released } = await ask(client, 'pipelines.release', { pipeline, by, ...chosen });
    console.log(json ? JSON.stringify({ pipeline, released }) : `released ${released} poison events of ${pipeline}`);
    const where = (key ?? partition) === undefined ? '' : ' with that key or partition';
    if (released === 0) explainNoChange(`${pipeline} has no parked event${where}`, flags);
    return ExitCode.ok;
  });
}

export async function cancelEvents(pipeline: string, { clientPort, json, key, id }: CancelFlags): Promise<number> {
  return await asking(clientPort, async (client) => {
    const { cancelled } = await ask(client, 'pipelines.cancel', { pipeline, key: key === '' ? null : key, id });
    const text = `cancelled ${cancelled} running or waiting events of ${pipeline}, and any that it has not read yet`;
    console.log(json ? JSON.stringify({ pipeline, cancelled }) : text);
    return ExitCode.ok;
  });
}
