/** One generator in a pipeline `p`, on a durable model topic `t` and a virtual clock. */

import type { Plugin } from '../../core/hooks/define.ts';
import { loadConfig } from '../../runtime/app/config/load.ts';
import { VirtualClock } from '../../runtime/app/testing.ts';
import { type Pipelines, startPipelines } from '../../runtime/pipelines/pipelines.ts';
import { testPlugin } from './pipelines.ts';
import { idsIn, newWorld } from './plugins/model-propagator.ts';
import { assert } from './suite.ts';

type Services = Partial<Parameters<typeof startPipelines>[0]>;

const open: Pipelines[] = [];

export const event = (id: number | string) => ({ type: 't', id: String(id) });

/** The ids in the topic, as in `1 2 3`. */
export const stored = (): string => idsIn('t').flat().join(' ');

export async function configWith(use: Plugin, settings: object = {}) {
  const pipeline = { name: 'p', topic: 't', generator: { use }, propagator: testPlugin('model-propagator') };
  return await loadConfig({ inline: { pipelines: [{ ...pipeline, ...settings }] }, env: {}, cwd: process.cwd() });
}

export async function runGenerator(use: Plugin, settings: object = {}, services: Services = {}) {
  const { config, directory } = await configWith(use, settings);
  const clock = new VirtualClock();
  const warnings: string[] = [];
  const seams = { clock, random: () => 0.5, log: { info() {}, warn: (text: string) => void warnings.push(text) } };
  const pipelines = await startPipelines({ config, directory, znodes: newWorld(), seams, ...services });
  open.push(pipelines);
  await clock.advance(0);
  const status = () => {
    const [first] = pipelines.status().pipelines;
    assert.ok(first);
    return first;
  };
  return { pipelines, clock, warnings, status };
}

export async function closeGenerators(): Promise<void> {
  for (const pipelines of open.splice(0)) await pipelines.close();
}
