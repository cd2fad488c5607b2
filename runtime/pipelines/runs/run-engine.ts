/** The part of a sink that only jobs and workflows have. It applies decisions, previews their commands, and deletes ended runs. */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { CommitPart } from '../event-path/commit/commit.ts';
import { Decisions, type DecisionsOptions } from './decisions/decisions.ts';
import { ExpirySweep } from './expiry/expiry-sweep.ts';
import { OwnRemovals } from './expiry/own-removals.ts';
import { RunDeleter } from './expiry/run-deleter.ts';
import { FailedRuns } from './failed-runs.ts';
import { KeepTimes } from './keep-times.ts';
import { OutdatedLabels } from './outdated-labels.ts';

interface RunEngineOptions extends Omit<DecisionsOptions, 'isPausedOrErasing'> {
  readonly isPaused: () => boolean;
}

export class RunEngine {
  readonly noun: 'job' | 'run';
  readonly failed: FailedRuns;
  readonly decisions: Decisions;
  readonly removals: OwnRemovals;
  /** The intake leaves the timers of this name to the sweep. */
  readonly expiryTimer: string;
  /** They add records to the sink's commits. */
  readonly parts: readonly CommitPart[];
  /** They clean up after each change of the sink. */
  readonly steps: readonly Pick<KeepTimes, 'step' | 'waitMs'>[];

  constructor(options: RunEngineOptions) {
    const { kind, tasks, isPaused } = options;
    this.noun = kind.startRules.isJob ? 'job' : 'run';
    this.failed = new FailedRuns(options.intake.store, kind, options.seams.clock, options.signal);
    const keepTimes = new KeepTimes({ ...options, expiry: kind.expiry });
    const deleter = new RunDeleter(options);
    const awaitsCommand = (key: string): boolean => this.preview(key, []).length > 0;
    this.removals = new OwnRemovals({ ...options, deleter, awaitsCommand });
    this.expiryTimer = kind.expiry.timer;
    this.decisions = new Decisions({ ...options, isPausedOrErasing: () => isPaused() || tasks.isErasing });
    this.parts = [keepTimes, this.decisions];
    this.steps = [keepTimes, new ExpirySweep({ ...options, deleter }), new OutdatedLabels(options)];
  }

  /** The events that a read applies to a committed run. Call it inside a step of the store. */
  preview(key: string, unhandled: readonly Delivery[]): readonly Delivery[] {
    return this.decisions.withCommands(key, unhandled);
  }
}
