/** What a definition with `keep` costs beside a handler with the same state, and the floors for that. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

export interface Load {
  /** The folder of a built checkout. */
  readonly root: string;
  readonly side: 'definition' | 'handler';
  /** Single events, ten per second. */
  readonly singles: number;
  /** Events on five totals of 10 KB. */
  readonly backlog: number;
  /** Whether to wait until the store of keys is saved, and count the written bytes. */
  readonly countsBytes: boolean;
}

export interface Cost {
  /** The median for a single event, as are the times. */
  readonly commits: number;
  readonly writtenKiB: number | null;
  readonly topicsMiB: number;
  readonly ownTopics: number;
  readonly delayMs: number;
  readonly cpuMs: number;
}

interface Figure {
  readonly title: string;
  /** The most that the definition may have. */
  readonly floor?: (handler: number) => number;
  readonly aim?: string;
}

export const FIGURES: Readonly<Record<keyof Cost, Figure>> = {
  commits: { title: 'commits after the `publish`', floor: () => 1 },
  writtenKiB: { title: 'KiB written to the disk for each event, at ten per second', floor: (handler) => 1.3 * handler },
  topicsMiB: { title: 'MiB of topics, after a backlog on five totals of 10 KB', floor: (handler) => 2 * handler },
  ownTopics: { title: 'topics besides the input', floor: (handler) => handler },
  delayMs: { title: 'ms from `publish` to `states$`', aim: "the handler's" },
  cpuMs: { title: 'ms of processor time for a single event', aim: "the handler's" },
};

export async function costOf(load: Load, directory: string): Promise<Cost> {
  const folder = mkdtempSync(join(directory, 'threadkeeper-one-pipeline-'));
  const args = [fileURLToPath(new URL('./side.js', import.meta.url)), JSON.stringify(load), folder];
  const running = promisify(execFile)(process.execPath, args);
  return JSON.parse((await running.finally(() => rmSync(folder, { recursive: true }))).stdout);
}

export function missedFloors(definition: Cost, handler: Cost): readonly string[] {
  return (Object.keys(FIGURES) as (keyof Cost)[]).flatMap((name) => {
    const [{ title, floor }, ours, theirs] = [FIGURES[name], definition[name], handler[name]];
    if (floor === undefined || ours === null || theirs === null || ours <= floor(theirs)) return [];
    return `${title}: ${ours}, and the floor is ${floor(theirs)}`;
  });
}
