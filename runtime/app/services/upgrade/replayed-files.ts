/**
 * Before 0.2, `replay` had no checkpoint, and emitted its file at each start. So nobody knows which rows a stored topic has already. The
 * start refuses until the option `ifReplayed` says what to do, and then leaves a checkpoint that makes the generator follow that option.
 */

import { jsonBytes } from '../../../../core/events/topics/json-znode.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { CheckedPipeline } from '../../../pipelines/base/config/check-pipelines.ts';
import { checkpointPath, parseCheckpoint } from '../../../pipelines/event-path/source/checkpoint.ts';
import type { Upgrade, UpgradeStep } from './step.ts';

const CHOICE = '"skip" if the topic has the rows of the file already, or "repeat" to emit them all once more';

export const replayedFiles: UpgradeStep = {
  async check(upgrade) {
    const undecided = (await replaysOf(upgrade)).filter((one) => optionsOf(one).ifReplayed === null);
    return undecided.map(({ config }) => ({
      key: `pipeline ${config.name}: generator.options.ifReplayed`,
      expected: CHOICE,
      found: 'nothing, and an earlier release has run this replay without noting how far it came',
    }));
  },

  async convert(upgrade) {
    const { znodes } = upgrade;
    for (const { config } of await replaysOf(upgrade)) {
      const path = checkpointPath(config.storedName);
      await znodes.ensure(path);
      const found = await znodes.read(path);
      // Another process has been faster. That is also the only cause of a conflict below.
      if (found === null || 'replay' in propertiesOf(parseCheckpoint(found.data, path))) continue;
      await znodes.commit([{ type: 'set', path, data: jsonBytes({ replay: {} }), version: found.version }]);
    }
  },
};

/** The pipelines that replay a file once, into a topic that may have its rows. */
async function replaysOf({ pipelines, entries, topics }: Upgrade): Promise<readonly CheckedPipeline[]> {
  const found: CheckedPipeline[] = [];
  for (const pipeline of pipelines) {
    const { config, generator, propagator } = pipeline;
    if (generator?.name !== 'replay' || optionsOf(pipeline).loop === true || propagator.name === 'memory') continue;
    const { topic } = entries.find(({ storedName }) => storedName === config.storedName) ?? config;
    const place = { topic, propagator: propagator.name };
    // A topic that was in memory is empty, even if it is on `log` now.
    if (!topics.canReach(place) || (await topics.use(place, async () => true))) found.push(pipeline);
  }
  return found;
}

function optionsOf({ generator }: CheckedPipeline): Readonly<Record<string, unknown>> {
  return propertiesOf(generator?.options);
}
