/**
 * Up to 0.1, a workflow without a `version` threw every failure into `run`, and was undone by any error. Today's default holds the run
 * instead, so a `catch` that was written for those rules no longer sees the failure. Only the program's author can check that.
 */

import type { NameProblem } from '../../../../core/events/plan/catalog.ts';
import type { CheckedPipeline } from '../../../pipelines/base/config/check-pipelines.ts';
import type { Config } from '../../../pipelines/base/config/pipeline-config.ts';

const STEPS =
  "A step that uses up its attempts now holds its run, and so does any other error. First throw a NonRetryableError where a run should fail, and add onExhausted: 'throw' to each step or call whose failure you catch. Then set version: 1";

export function checkWorkflowVersions({
  config,
  pipelines,
}: {
  readonly config: Config;
  readonly pipelines: readonly CheckedPipeline[];
}): NameProblem[] {
  return pipelines.flatMap(({ config: { name }, handler }) => {
    const runs = handler?.view?.runs;
    if (!runs?.hasDefaultVersion) return [];
    return {
      key: `pipelines[${config.pipelines.findIndex((one) => one.name === name)}].handler`,
      expected: `a version in workflow ${runs.name}, because an earlier release has run it. ${STEPS}`,
      found: 'no version',
    };
  });
}
