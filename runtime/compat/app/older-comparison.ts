/** A guest and `config lint` let the owner compare their pipelines with the catalog. One of release 0.1.2 misjudges our definitions. */

import type { Comparison } from '../../app/services/catalog/comparison.ts';
import { NEEDS_NEWER } from './guarded-names.ts';

/** Without what only such an owner would find. The start compares again by itself. */
export function currentComparison(found: Comparison): Comparison {
  return { ...found, problems: found.problems.filter(({ expected }) => !expected.includes(NEEDS_NEWER)) };
}
