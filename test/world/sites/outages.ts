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
  const name = kind === 'lossy' ? 'lossy-network' : (`${backend}-outage` as const);
  const end = world.auditor.strike(name, ({ computer }) => from === undefined || computer === from);
  const heal = world.network.disturb({ kind, port: PORTS[backend], from });
  await world.clock.sleep(ms);
  heal();
  end();
}

async function crash(world: World, name: BackendName, how: 'kill' | 'power', downMs: number): Promise<void> {
  const backend = await findBackend(world, name);
  if (backend === undefined) return;
  const end = world.auditor.strike(`${name}-outage`, () => true);
  await backend.crash(how, downMs);
  end();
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
      if (how === 'kill' || how === 'power') await crash(world, backend, how, ms);
      else await disturb(world, { kind: how, backend, only, ms });
    },
  });
}

export const OUTAGES_OF_BACKENDS: StepKinds = {
  'broker-outage': outageOf('broker'),
  'ensemble-outage': { ...outageOf('ensemble'), sites: ['kafka', 'pools'] },
  'lossy-network': stepKind({
    type: 'fault',
    pick: (chance, { site }) => ({
      backend: site === 'log' ? 'broker' : chance.pick(['broker', 'ensemble'] as const),
      only: pickVictim(chance),
      ms: chance.between(500, 15_000),
    }),
    play: (args, world) => disturb(world, { kind: 'lossy', ...args }),
  }),
};
