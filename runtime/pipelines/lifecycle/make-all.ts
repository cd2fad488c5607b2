/**
 * Creates the pipelines of a start, one at a time and in their order. A stream that waits for its threads lets the later ones go
 * first, and is finished after them. So the threads of all streams load at the same time.
 */

import type { CheckedPipeline } from '../base/config/check-pipelines.ts';
import { makePipeline, type PipelineServices } from './make-pipeline.ts';
import type { Pipeline } from './pipeline.ts';

/** @param byName  gets each pipeline that was created, also if another fails, so that the caller can close it */
export async function makeAll(
  all: readonly CheckedPipeline[],
  services: PipelineServices,
  byName: Map<string, Pipeline>,
): Promise<void> {
  const unfinished: (() => Promise<unknown>)[] = [];
  const errors: unknown[] = [];
  const begin = (checked: CheckedPipeline) =>
    new Promise<unknown>((next, fail) => {
      const letOthersGo = () =>
        new Promise<void>((resume) => {
          unfinished.push(() => {
            resume();
            return made;
          });
          next(null);
        });
      const made = makePipeline(checked, { ...services, letOthersGo }).then((one) => byName.set(one.name, one));
      made.then(next, fail);
    });
  for (const checked of all) if (errors.length === 0) await begin(checked).catch((error) => errors.push(error));
  for (const finish of unfinished) await finish().catch((error) => errors.push(error));
  for (const { config } of all) moveToEnd(byName, config.name);
  if (errors.length > 0) throw errors[0];
}

function moveToEnd(byName: Map<string, Pipeline>, name: string): void {
  const pipeline = byName.get(name);
  byName.delete(name);
  if (pipeline !== undefined) byName.set(name, pipeline);
}
