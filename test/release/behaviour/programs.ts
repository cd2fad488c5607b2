/** The seeded programs that both builds play. They may use only what the last release has. */

import { playApps } from './programs/apps.ts';
import { playBacklogs } from './programs/backlogs.ts';
import { playBursts } from './programs/bursts.ts';
import { playDeeds } from './programs/deeds.ts';
import { playHandlers } from './programs/handlers.ts';
import { playHandovers } from './programs/handovers.ts';
import { playJobs } from './programs/jobs.ts';
import { playLags } from './programs/lags.ts';
import { playMerges, playRankings, playReprocesses } from './programs/merges.ts';
import { playOperators } from './programs/operators.ts';
import { playPropagators } from './programs/propagators.ts';
import { playRepeats } from './programs/repeats.ts';
import { playWorkflows } from './programs/workflows.ts';
import { storedBy } from './stored-records.ts';

/** `seeds` is how many CI plays. Those in real time come last, because they leave real random ids in the process. */
export const PROGRAMS = {
  handlers: { play: playHandlers, seeds: 5, isInRealTime: false },
  jobs: { play: playJobs, seeds: 3, isInRealTime: false },
  handovers: { play: playHandovers, seeds: 2, isInRealTime: false },
  backlogs: { play: playBacklogs, seeds: 1, isInRealTime: false },
  workflows: { play: playWorkflows, seeds: 4, isInRealTime: false },
  // Without the cancel of a selection, here and for workflows. Its sweep may take another number of commits, which shifts all later ids.
  'stored-jobs': {
    play: storedBy((scene) => playJobs(scene, { cancelsSelections: false })),
    seeds: 2,
    isInRealTime: false,
  },
  'stored-deeds': { play: storedBy(playDeeds), seeds: 1, isInRealTime: false },
  // Without events, because an unread one is now a dead letter. That takes an id, which changes all later ones.
  // Without a retry of all runs, because that no longer writes the failed ones.
  'stored-workflows': {
    play: storedBy((scene) => playWorkflows(scene, { sends: 0, ending: [] })),
    seeds: 2,
    isInRealTime: false,
  },
  operators: { play: playOperators, seeds: 6, isInRealTime: false },
  merges: { play: playMerges, seeds: 4, isInRealTime: false },
  rankings: { play: playRankings, seeds: 2, isInRealTime: false },
  reprocesses: { play: playReprocesses, seeds: 2, isInRealTime: false },
  propagators: { play: playPropagators, seeds: 3, isInRealTime: false },
  repeats: { play: playRepeats, seeds: 2, isInRealTime: false },
  apps: { play: playApps, seeds: 1, isInRealTime: true },
  bursts: { play: playBursts, seeds: 2, isInRealTime: true },
  lags: { play: playLags, seeds: 1, isInRealTime: true },
} as const;

export type ProgramName = keyof typeof PROGRAMS;

export interface Play {
  readonly program: ProgramName;
  readonly seed: number;
}
