/** The operations that deploy another release: new code, old code, a new name, or a new retention. */

import { propertiesOf } from '../../../core/kit/properties.ts';
import { allPipelinesOf, pipelinesOf, VERSION_MAX } from '../app/program.ts';
import { type Args, isOnLog, type Release, type StepKinds, stepKind, type World } from '../contracts.ts';

/** Restarts one process after the other, so that two releases run side by side. */
export async function rollOut({ site }: Pick<World, 'site'>, change: Partial<Release>): Promise<void> {
  site.release = { ...site.release, ...change };
  for (const service of site.services) await service.restart('stop');
}

/** The names after a rename. Null if the pipeline cannot be renamed now. */
export function renamed({ site, mix }: World, pipeline: string, isBack: boolean): Release['names'] | null {
  const { names, version } = site.release;
  // `formerly` takes one name, so the last rename must have arrived.
  const isRolledOut = site.services.every(({ running }) => running?.isReady && running.host.release === site.release);
  if (!isRolledOut || !allPipelinesOf(mix, version).includes(pipeline)) return null;
  const earlier = names[pipeline] ?? [pipeline];
  const name = (isBack ? earlier.at(-2) : undefined) ?? `${pipeline}-${earlier.length + 1}`;
  return { ...names, [pipeline]: [...earlier, name] };
}

export const RELEASES: StepKinds = {
  deploy: stepKind({
    type: 'operation',
    pick: () => ({}),
    play: (_, world) => rollOut(world, { version: Math.min(VERSION_MAX, world.site.release.version + 1) }),
  }),
  rollback: stepKind({
    type: 'operation',
    pick: () => ({}),
    play: (_, world) => rollOut(world, { version: Math.max(1, world.site.release.version - 1) }),
  }),
  rename: stepKind({
    type: 'operation',
    pick: (chance, mix) => ({ pipeline: chance.pick(allPipelinesOf(mix)), isBack: chance.chance(0.3) }),
    async play({ pipeline, isBack }, world) {
      const names = renamed(world, pipeline, isBack);
      if (names !== null) await rollOut(world, { names });
    },
  }),
  retention: stepKind({
    type: 'operation',
    sites: ['log'],
    pick: (chance) => ({ keepHandledMs: chance.pick([1, 2000, 20_000]), segmentMs: chance.pick([500, 5000]) }),
    async play(options, world) {
      const { release } = world.site;
      if (!isOnLog(release)) return;
      const propagator = { use: 'log', options };
      world.auditor.hear({ type: 'retention', topic: '*' });
      await rollOut(world, { config: { ...release.config, propagator } });
    },
  }),
  /** Deletes the ledger's events by their age or size, even if nobody has read them. */
  expiry: stepKind({
    type: 'operation',
    weight: 0.5,
    sites: ['log'],
    pick: (chance) => ({
      limit: chance.pick<Args>([
        { retentionMs: 2000 },
        { retentionMs: 20_000 },
        { retentionBytes: 1 },
        { retentionBytes: 2000 },
      ]),
    }),
    async play({ limit }, world) {
      const { release } = world.site;
      if (!isOnLog(release) || !pipelinesOf(world.mix).includes('ledger')) return;
      const propagator = {
        use: 'log',
        options: { ...propertiesOf(propertiesOf(release.config.propagator).options), segmentMs: 500 },
      };
      world.auditor.hear({ type: 'retention', topic: 'ledger' });
      await rollOut(world, { config: { ...release.config, propagator, topics: { ledger: limit } } });
    },
  }),
};
