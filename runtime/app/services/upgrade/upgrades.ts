/** Gives a runtime's pipelines the upgrade, and the converter of streams. */

import type { RunningOptions } from '../../../pipelines/lifecycle/running-pipelines.ts';
import type { PipelineCatalog } from '../catalog/pipeline-catalog.ts';
import type { Processes } from '../processes/processes.ts';
import { upgradeData } from './upgrade.ts';

/** @param membership  null unless other processes share the pipelines */
export function upgradesOf(
  catalog: PipelineCatalog,
  membership: Processes | null,
  signal: AbortSignal,
): Pick<RunningOptions, 'upgrade' | 'converterOf'> {
  return {
    async upgrade(wanted) {
      if (await catalog.isExempt(wanted.config)) return;
      const { znodes, topics, seams } = catalog.dataOf(wanted.config, signal);
      const wait = (ms: number) => seams.clock.wait(ms, signal);
      const ownId = membership?.forGroups.ownId;
      await upgradeData({ ...wanted, znodes, topics, log: seams.log, nowMs: seams.clock.now(), ownId, wait });
    },
    async converterOf(running) {
      const { StreamConverter } = await import('./converter.ts');
      // A reload changes the configuration.
      const data = () => catalog.dataOf(running.config, running.services.draining);
      const onConverted = () => membership?.update();
      return new StreamConverter(running, { znodes: data().znodes, topics: () => data().topics(), onConverted });
    },
  };
}
