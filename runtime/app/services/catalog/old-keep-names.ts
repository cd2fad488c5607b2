/** What release 0.1.2 has stored for a stream is converted, so a comparison with the catalog must not report it as left behind. */

import { hasKeep } from '../../../../core/compat/keep-names.ts';
import { handlerPipelineOf } from '../../../../core/events/plan/config-shape.ts';
import type { Config } from '../../../pipelines/base/config/pipeline-config.ts';
import type { Comparison } from './comparison.ts';

/** The names that the pipelines of `keep` may have in the catalog. */
export function oldKeepNamesOf({ pipelines }: Config): readonly string[] {
  const names = pipelines
    .filter(hasKeep)
    .flatMap(({ name, formerly, formerNames }) => [name, formerly ?? name, ...formerNames]);
  return names.map(handlerPipelineOf).filter((name) => pipelines.every((one) => one.name !== name));
}

/** For a comparison by another process, which may lack the streams. The start compares again by itself. */
export function withoutConverted(found: Comparison, config: Config): Comparison {
  const converted = oldKeepNamesOf(config);
  return {
    ...found,
    mismatches: found.mismatches.filter(({ pipeline }) => !converted.includes(pipeline)),
  };
}
