/** The steps of a story that are public calls, and the auditor that judges them. */

import { VERSION_MAX } from '../app/program.ts';
import { audit } from '../auditor/audit.ts';
import { type Auditor, type StepKinds, Violation, type World } from '../contracts.ts';
import { finishStreams } from '../streams/survey.ts';
import { finish } from './finish.ts';
import { OPERATION_STEPS } from './operation-steps.ts';
import { PLAN_STEPS } from './plan-steps.ts';
import { QUEUE_STEPS } from './queue-steps.ts';
import { Recorder } from './recorder.ts';
import { WORK_STEPS } from './work-steps.ts';

export const WORK: StepKinds = { ...WORK_STEPS, ...PLAN_STEPS, ...OPERATION_STEPS, ...QUEUE_STEPS };

class RecordingAuditor extends Recorder implements Auditor {
  async finish(): Promise<void> {
    await (this.world.mix.streams ? finishStreams(this) : finish(this));
    const [finding] = audit(this.history);
    if (finding !== undefined) throw new Violation(finding.rule, finding.detail);
  }
}

/** It also picks the release that the story begins with. */
export function createAuditor(world: Omit<World, 'auditor'>): Auditor {
  world.site.release = { ...world.site.release, version: 1 + (world.mix.settings % VERSION_MAX) };
  return new RecordingAuditor(world);
}
