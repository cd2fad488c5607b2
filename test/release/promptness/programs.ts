/** The live programs that both builds play. They may use only what the last release has. */

import { FEEDER_PROGRAMS } from './feeders.ts';
import type { LiveProgram } from './stage.ts';
import { playDefinitions, playMergedJoin, playWindowsOfWindows } from './streams.ts';
import { playHandlers, playJobs, playWorkflows } from './work.ts';

const OTHER_PROGRAMS = {
  handlers: playHandlers,
  jobs: playJobs,
  workflows: playWorkflows,
  'windows-of-windows': playWindowsOfWindows,
  'merged-join': playMergedJoin,
  definitions: playDefinitions,
} as const;

export type LiveName = keyof typeof FEEDER_PROGRAMS | keyof typeof OTHER_PROGRAMS;

export const LIVE_PROGRAMS: Readonly<Record<LiveName, LiveProgram>> = { ...FEEDER_PROGRAMS, ...OTHER_PROGRAMS };
export const LIVE_NAMES = Object.keys(LIVE_PROGRAMS) as readonly LiveName[];
