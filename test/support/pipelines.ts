/** Pipelines for a test: from inline configuration, over znodes in a Map, with what they logged. */

import { fileURLToPath } from 'node:url';
import type { Clock } from '../../core/hooks/steps.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { type LoadedConfig, loadConfig } from '../../runtime/app/config/load.ts';
import { systemClock } from '../../runtime/events/shared/seams.ts';
import { moduleUrl } from '../../runtime/kit/own-files.ts';
import type { StepConfig } from '../../runtime/pipelines/base/config/pipeline-config.ts';
import { type Pipelines, startPipelines } from '../../runtime/pipelines/pipelines.ts';
import { MapZnodes } from '../../runtime/testing/map-znodes.ts';

/** Plugins of the tests, as `use` and `plugins` name them. */
export function testPlugin(name: string): string {
  return fileURLToPath(moduleUrl(`./plugins/${name}.ts`, import.meta.url));
}

export interface PipelinesUnderTest {
  readonly pipelines: Pipelines;
  readonly znodes: MapZnodes;
  readonly lines: readonly string[];
}

let starts = 0;

/** The first draw names the run, which no two starts may share; after that, chance has no part in it. */
function chanceOfStart(): () => number {
  starts += 1;
  let next = starts / 1_000_000;
  return () => {
    const drawn = next;
    next = 0.5;
    return drawn;
  };
}

/** Pipelines without a runtime have no event log, so a topic that names no propagator is in memory. It may have state there. */
export async function loadWithoutLog(inline: unknown, cwd = process.cwd()): Promise<LoadedConfig> {
  const loaded = await loadConfig({ inline: { strict: false, ...propertiesOf(inline) }, env: {}, cwd });
  const [{ pipelines, topics }, written] = [loaded.config, loaded.sections];
  const isNamed = written.pipelines?.some(({ propagator }) => propagator?.use === 'log') === true;
  const inMemory = <Place extends { readonly propagator: StepConfig }>(place: Place): Place =>
    place.propagator.use === 'log' && !isNamed
      ? { ...place, propagator: { ...place.propagator, use: 'memory' } }
      : place;
  const declared = Object.entries(topics).map(([name, topic]) => [name, inMemory(topic)] as const);
  const flow = { pipelines: pipelines.map(inMemory), topics: Object.fromEntries(declared) };
  return { ...loaded, config: { ...loaded.config, ...flow } };
}

export async function startTestPipelines(
  inline: unknown,
  znodes = new MapZnodes(),
  clock: Clock = systemClock,
): Promise<PipelinesUnderTest> {
  const { config, directory } = await loadWithoutLog(inline);
  const lines: string[] = [];
  const log = { info: (text: string) => void lines.push(text), warn: (text: string) => void lines.push(text) };
  const seams = { clock, random: chanceOfStart(), log };
  return { pipelines: await startPipelines({ config, directory, origin: 'test', znodes, seams }), znodes, lines };
}
