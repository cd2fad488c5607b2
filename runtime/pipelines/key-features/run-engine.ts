/** The part of a sink that only jobs and workflows have. It applies decisions and keep times, and previews their commands. */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { CommitPart } from '../event-path/commit/commit.ts';
import { Decisions, type DecisionsOptions } from './decisions/decisions.ts';
import { FailedRuns } from './failed-runs.ts';
import { KeepTimes } from './keep-times.ts';

interface RunEngineOptions extends Omit<DecisionsOptions, 'isPausedOrErasing'> {
  readonly isPaused: () => boolean;
}

export class RunEngine {
  readonly noun: 'job' | 'run';
  readonly failed: FailedRuns;
  readonly decisions: Decisions;
  /** They add records to the sink's commits. */
  readonly parts: readonly CommitPart[];
  /** They clean up after each change of the sink. */
  readonly steps: readonly Pick<KeepTimes, 'step' | 'waitMs'>[];

  constructor(options: RunEngineOptions) {
    const { kind, tasks, isPaused } = options;
    this.noun = kind.startRules.isJob ? 'job' : 'run';
    this.failed = new FailedRuns(options.intake.store, options.seams.clock);
    const keepTimes = new KeepTimes({ ...options, expiry: kind.expiry });
    this.decisions = new Decisions({ ...options, isPausedOrErasing: () => isPaused() || tasks.isErasing });
    this.parts = [keepTimes, this.decisions];
    this.steps = [keepTimes];
  }

  /** The events that a read applies to a committed run. Call it inside a step of the store. */
  preview(key: string, unhandled: readonly Delivery[]): readonly Delivery[] {
    return this.decisions.withCommands(key, unhandled);
  }
}
