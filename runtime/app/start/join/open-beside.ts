/**
 * Opens a data directory for `threadkeeper start` without `--join`. A program without pipelines takes the directory whenever no other
 * process has it, so also during each restart of the command. Such a stand-in gives way. Any other owner makes the start fail.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { StandbyThreads } from '../../../ensemble/standby.ts';
import { untilAborted } from '../../../kit/race-abort.ts';
import { JOIN_FOLDER, useOfDirectories } from '../../data/directory/data-directories.ts';
import { JoinFolder } from '../../data/directory/join-folder.ts';
import { type OpenedRuntime, openLoaded } from '../start-runtime.ts';
import type { Start, Succession } from './succession.ts';

/** @returns null if `stopping` is aborted while it waits @throws the errors of `start` */
export async function openBesideOthers(
  { loaded, start }: Start,
  threads: StandbyThreads,
  stopping: AbortSignal,
): Promise<OpenedRuntime | null> {
  const takeOver = async (standby: StandbyThreads | null): Promise<OpenedRuntime | null> => {
    const succession = new (await import('./succession.ts')).Succession({ loaded, start }, standby);
    return await untilStopped(succession, succession.takeOverFromStandIn(), stopping);
  };
  if (await mayMeetStandIn({ loaded, start })) return await takeOver(threads);
  try {
    return await openLoaded(loaded, threads, start);
  } catch (error) {
    // Both may have started at the same moment.
    if (stopping.aborted || !(await mayMeetStandIn({ loaded, start }))) throw error;
    return await takeOver(null);
  }
}

/** Ends a command's succession with its stop, or with a failed start. @returns `opening` */
export function untilStopped(
  succession: Succession,
  opening: Promise<OpenedRuntime | null>,
  stopping: AbortSignal,
): Promise<OpenedRuntime | null> {
  const stopped = untilAborted(stopping).then(() => succession.leave());
  const close = (): Promise<void> => succession.close();
  void opening.then((opened) => Promise.all([opened?.begun, stopped])).then(close, close);
  return opening;
}

/** A stand-in gives way only to pipelines. It is the owner, or a guest that is about to take over. */
async function mayMeetStandIn({ loaded, start }: Start): Promise<boolean> {
  const { ensemble, pipelines } = loaded.config;
  if (start.pipelines === false || pipelines.length === 0 || ensemble.inMemory || ensemble.connect !== null)
    return false;
  if (!existsSync(join(ensemble.dataDir, JOIN_FOLDER))) return false;
  try {
    const guests = await new JoinFolder(ensemble.dataDir).countGuests();
    return guests > 0 || useOfDirectories(ensemble) !== null;
  } catch {
    // Another user's folder: its processes would not give way to this one.
    return false;
  }
}
