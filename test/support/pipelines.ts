/** Pipelines for a test: from inline configuration, over znodes in a Map, with what they logged. */

import { fileURLToPath } from 'node:url';
import type { Clock } from '../../core/hooks/steps.ts';
import { loadConfig } from '../../runtime/app/config/load.ts';
import { systemClock } from '../../runtime/events/shared/seams.ts';
import { type Pipelines, startPipelines } from '../../runtime/pipelines/pipelines.ts';
import { MapZnodes } from '../../runtime/testing/map-znodes.ts';

/** Plugins of the tests, as `use` and `plugins` name them. */
export function testPlugin(name: string): string {
  return fileURLToPath(new URL(`./plugins/${name}.js`, import.meta.url));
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

export async function startTestPipelines(
  inline: unknown,
  znodes = new MapZnodes(),
  clock: Clock = systemClock,
): Promise<PipelinesUnderTest> {
  const { config, directory } = await loadConfig({ inline, env: {}, cwd: process.cwd() });
  const lines: string[] = [];
  const log = { info: (text: string) => void lines.push(text), warn: (text: string) => void lines.push(text) };
  const seams = { clock, random: chanceOfStart(), log };
  return { pipelines: await startPipelines({ config, directory, origin: 'test', znodes, seams }), znodes, lines };
}
