/** The live programs that both builds play. They may use only what 0.1.0 has, or the release that `since` names. */

import { FEEDER_PROGRAMS } from './feeders.ts';
import type { LiveProgram } from './stage.ts';
import { playDefinitions, playMergedJoin, playWindowsOfWindows } from './streams.ts';
import { playHandlers, playJobs, playWorkflows } from './work.ts';

const OTHER_PROGRAMS = {
  handlers: { play: playHandlers },
  jobs: { play: playJobs },
  workflows: { play: playWorkflows },
  'windows-of-windows': { play: playWindowsOfWindows },
  'merged-join': { play: playMergedJoin, since: '0.1.1' },
  definitions: { play: playDefinitions, since: '0.1.2' },
} as const;

export type LiveName = keyof typeof FEEDER_PROGRAMS | keyof typeof OTHER_PROGRAMS;

export const LIVE_PROGRAMS: Readonly<Record<LiveName, LiveProgram>> = { ...FEEDER_PROGRAMS, ...OTHER_PROGRAMS };
export const LIVE_NAMES = Object.keys(LIVE_PROGRAMS) as readonly LiveName[];
