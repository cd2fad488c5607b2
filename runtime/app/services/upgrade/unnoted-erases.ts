/**
 * Before 0.2, an erase left no note. So each stream counts as if one had covered it at its upgrade, and no backfill starts by itself
 * that could bring back such a key (E796). An import left none either, so the note also protects the values of its tables.
 * Other pipelines on Kafka get it too, because their reprocess cannot skip the events of such keys.
 */

import { erasedMsIn, unnotedErasesPath } from '../../../../core/events/erase/last-erase.ts';
import { definedSteps } from '../../../../core/events/plan/outline.ts';
import { jsonBytes } from '../../../../core/events/topics/json-znode.ts';
import { jsonIn } from '../../../events/shared/znodes.ts';
import type { UpgradeStep } from './step.ts';

export const unnotedErases: UpgradeStep = {
  async convert({ pipelines, znodes, nowMs }) {
    for (const { config } of pipelines) {
      if (definedSteps(config) === null && config.propagator.use !== 'kafka') continue;
      const path = unnotedErasesPath(config.storedName);
      await znodes.ensure(path);
      const found = await znodes.read(path);
      // An earlier start has come this far.
      if (found === null || erasedMsIn(jsonIn(found.data)) !== null) continue;
      const data = jsonBytes({ atMs: Math.ceil(nowMs) });
      await znodes.commit([{ type: 'set', path, data, version: found.version }]);
    }
  },
};
