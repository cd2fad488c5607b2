/** A web process: it starts, reads and cancels work, but runs no handlers (docs/apps.md#web-and-worker-processes). */

import { type Args, type StepKinds, stepKind, type World } from '../contracts.ts';
import { WORK } from '../work/index.ts';
import { renamed } from './releases.ts';

/** The indexes of the two services. */
const [WORKER, WEB] = [0, 1];
/** By the pipeline whose runs they start. */
const STARTS: Readonly<Record<string, readonly string[]>> = { mail: ['job'], order: ['workflow', 'child'] };

type Started = { readonly kind: string; readonly args: Args };
type DeployArgs = { readonly pipeline: string; readonly start: Started | null; readonly renames: boolean };

/**
 * A deploy reaches the web process first, and while the worker is down. The web process starts a run and cancels it. Then the deploy
 * is given up, so the worker comes back with its old release, and the web process keeps the new one until its next restart.
 */
async function deployWebFirst({ pipeline, start, renames }: DeployArgs, world: World): Promise<void> {
  const { site } = world;
  const [worker, web] = [site.services[WORKER], site.services[WEB]];
  if (worker === undefined || web === undefined) return;
  const names = renames ? renamed(world, pipeline, false) : null;
  const before = site.release.names;
  const call = (kind: string, args: Args) =>
    WORK[kind]?.play({ ...args, pipeline, via: WEB, waitsForStart: false }, world);
  web.isWeb = true;
  await worker.restart('stop', async () => {
    // A restore may have brought other names meanwhile.
    const present = site.release.names;
    if (names !== null && present === before) site.release = { ...site.release, names };
    await web.restart('stop');
    site.release = { ...site.release, names: present };
    if (start === null) return;
    await call(start.kind, start.args);
    await call('cancel', { ago: 0, undo: true });
  });
}

export const WEB_OPERATIONS: StepKinds = {
  'web-first': stepKind({
    type: 'operation',
    sites: ['log'],
    pick(chance, mix): DeployArgs {
      const starts = Object.entries(STARTS).flatMap(([pipeline, kinds]) =>
        kinds.filter((kind) => mix.kinds.includes(kind)).map((kind) => ({ pipeline, kind })),
      );
      if (starts.length === 0) return { pipeline: 'ledger', start: null, renames: chance.chance(0.7) };
      const { pipeline, kind } = chance.pick(starts);
      return { pipeline, start: { kind, args: WORK[kind]?.pick(chance, mix) ?? {} }, renames: chance.chance(0.7) };
    },
    play: deployWebFirst,
  }),
};
