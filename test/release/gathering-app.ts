/** Windows by a part of the data, on any build. In the last release, each of the four partitions has its own part of them. */

import type { Runtime } from 'threadkeeper';
import { importEntry } from '../support/releases.ts';
import { SITE_EVENTS, SITE_OPERATORS } from '../support/site-operators.ts';

const NAMES = ['tumbling', 'panes', 'sessions'] as const;
/** More windows than one commit of the join takes. */
const CROWD = Array.from({ length: 700 }, (_, n) => {
  const first = SITE_EVENTS[n < 350 ? 0 : 1];
  return { ...first, type: 'even', id: `crowd-${n}`, partitionkey: `guest-${n}`, data: { site: `site-${n % 350}`, n } };
});
export const [BEFORE, AFTER] = [[...CROWD, ...SITE_EVENTS.slice(0, 120)], SITE_EVENTS.slice(120)];

export async function openSites(root: string, dataDir: string, partitions: number): Promise<Runtime> {
  const { start } = await importEntry<typeof import('threadkeeper')>(root, '.');
  const pipelines = NAMES.map((name) => {
    const operators = [...SITE_OPERATORS[name], { use: 'map', options: { type: name } }];
    return { name, topic: 'in', operators, to: 'out' };
  });
  const ensemble = { dataDir, replicas: 1, clientPort: null };
  return await start({
    config: { ensemble, propagator: 'log', topics: { in: { partitions } }, pipelines },
    env: {},
    log() {},
  });
}

export async function catchUp(runtime: Runtime): Promise<void> {
  for (const name of NAMES) await runtime.catchUp(name);
}
