/**
 * `threadkeeper events pause`, `resume`, `drain`, `parked`, `release` and `cancel`: stops and starts pipelines, releases events that wait
 * behind poison events, and cancels events.
 */

import type { ParkedEvent, PipelineStatus } from '../../pipelines/base/pipeline-status.ts';
import type { ReleaseMode } from '../../pipelines/event-path/executor.ts';
import { type AskFlags, ask, asking, askStream, printAnswer } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { formatTable, printable } from '../base/printing.ts';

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
  return await printAnswer(flags, { name: 'pipelines.pause', params: { pipeline } }, stateOf(pipeline));
}

export async function resumePipeline(pipeline: string, flags: AskFlags): Promise<number> {
  return await printAnswer(flags, { name: 'pipelines.resume', params: { pipeline } }, stateOf(pipeline));
}

function stateOf(pipeline: string): (status: PipelineStatus) => string {
  return ({ state }) => `${pipeline} is ${state}`;
}

/** @returns 1 if the time was too short; the pipeline continues to drain */
export async function drainPipeline(pipeline: string, { clientPort, within, json }: DrainFlags): Promise<number> {
  return await asking(clientPort, async (client) => {
    const status = await ask(client, 'pipelines.drain', { pipeline, withinMs: within });
    if (json) console.log(JSON.stringify(status, null, 2));
    if (!status.inTime) {
      const tasks = status.tasks === undefined ? '' : ` and ${status.tasks.running + status.tasks.waiting} tasks`;
      throw new Error(
        `${pipeline} is not drained after ${within} ms: ${status.inFlight} events${tasks} are in progress`,
      );
    }
    if (!json) console.log(`${pipeline} is ${status.state}`);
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
