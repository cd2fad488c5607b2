/** The errors for a call that names the wrong pipeline. They come before the call has any effect, so it is safe to try another name. */

import { propertiesOf } from '../../kit/properties.ts';

const CODE = 'UNKNOWN_PIPELINE';

export function noSuchPipeline(pipeline: string, hint: string): RangeError {
  return Object.assign(new RangeError(`there is no pipeline ${pipeline} (${hint})`), { code: CODE, pipeline });
}

const ABSENCES = {
  none: 'none of its workers runs: start one, and call again',
  stopping: 'its workers are stopping: call again once a new one runs',
};

/** The app has the pipeline, but no process can take the call. The field `workers` says why. */
export function noWorkerResponds(pipeline: string, workers: keyof typeof ABSENCES): RangeError {
  const message = `there is no pipeline ${pipeline} in this process, and ${ABSENCES[workers]}`;
  return Object.assign(new RangeError(message), { code: CODE, pipeline, workers });
}

export function notPipelineOfTopic(pipeline: string, topic: string, hint: string): RangeError {
  const message = `pipeline ${pipeline} does not handle topic ${topic} (${hint})`;
  return Object.assign(new RangeError(message), { code: CODE, pipeline });
}

/** The pipeline that one of these errors names. Undefined for any other error. */
export function unknownPipelineIn(error: unknown): string | undefined {
  const { code, pipeline } = propertiesOf(error);
  return code === CODE ? String(pipeline) : undefined;
}
