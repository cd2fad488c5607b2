/**
 * The errors for a call that names the wrong pipeline. They come before the call has any effect, so it is safe to try another name.
 *
 * Releases up to data format 9 send no code, and recognize these errors by their first words. Keep those words for rolling deploys.
 */

import { propertiesOf } from '../../kit/properties.ts';

const CODE = 'UNKNOWN_PIPELINE';
const WITHOUT_CODE = /^there is no pipeline (\S+) |^pipeline (\S+) does not handle topic /;

export function noSuchPipeline(pipeline: string, hint: string): RangeError {
  return Object.assign(new RangeError(`there is no pipeline ${pipeline} (${hint})`), { code: CODE, pipeline });
}

export function notPipelineOfTopic(pipeline: string, topic: string, hint: string): RangeError {
  const message = `pipeline ${pipeline} does not handle topic ${topic} (${hint})`;
  return Object.assign(new RangeError(message), { code: CODE, pipeline });
}

/** The pipeline that one of these errors names. Undefined for any other error. */
export function unknownPipelineIn(error: unknown): string | undefined {
  const { code, pipeline } = propertiesOf(error);
  if (code !== undefined) return code === CODE ? String(pipeline) : undefined;
  const found = error instanceof RangeError ? WITHOUT_CODE.exec(error.message) : null;
  return found?.[1] ?? found?.[2];
}
