/** The faults between an app and its backends. In a world that has no such backend, they do nothing. */

import type { Prng } from '../../simulation/prng.ts';
import { type StepKind, type StepKinds, stepKind, type World } from '../contracts.ts';
import type { Trouble } from '../machine/network.ts';
import { type BackendName, findBackend, PORTS } from './backends.ts';

/** It outlasts the sessions of both backends, and the timeout of a request. */
const OUTAGE_MS_MAX = 45_000;
const OUTAGES = ['silent', 'silent', 'refused', 'kill', 'power'] as const;

/** @returns the index of the only service that it hits, or null for all */
function pickVictim(chance: Prng): number | null {
  return chance.pick([null, 0, 1]);
}

async function disturb(
  world: World,
  { kind, backend, only, ms }: { kind: Trouble['kind']; backend: BackendName; only: number | null; ms: number },
): Promise<void> {
  if (findBackend(world, backend) === undefined) return;
  const from = only === null ? undefined : world.site.services[only]?.computer;
  const heal = world.network.disturb({ kind, port: PORTS[backend], from });
  await world.clock.sleep(ms);
  heal();
}

function outageOf(backend: BackendName): StepKind {
  return stepKind({
    type: 'fault',
    pick: (chance) => ({
      how: chance.pick(OUTAGES),
      only: pickVictim(chance),
      ms: chance.between(100, chance.pick([3000, OUTAGE_MS_MAX])),
    }),
    async play({ how, only, ms }, world) {
      if (how === 'kill' || how === 'power') await (await findBackend(world, backend))?.crash(how, ms);
      else await disturb(world, { kind: how, backend, only, ms });
    },
  });
}

export const OUTAGES_OF_BACKENDS: StepKinds = {
  'broker-outage': outageOf('broker'),
  'ensemble-outage': { ...outageOf('ensemble'), sites: ['kafka'] },
  'lossy-network': stepKind({
    type: 'fault',
    pick: (chance, { site }) => ({
      backend: site === 'kafka' ? chance.pick(['broker', 'ensemble'] as const) : 'broker',
      only: pickVictim(chance),
      ms: chance.between(500, 15_000),
    }),
    play: (args, world) => disturb(world, { kind: 'lossy', ...args }),
  }),
};
