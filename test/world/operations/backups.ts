/** Backups, and the loss of the computer after one: single backups on demand, and the continuous backup. */

import { propertiesOf } from '../../../core/kit/properties.ts';
import { isOnLog, type Service, type StepKinds, stepKind, type World } from '../contracts.ts';
import type { Computer } from '../machine/contracts.ts';
import { runCommand } from './command.ts';
import { type Backup, inTurn, type Operator } from './operator.ts';
import { rollOut } from './releases.ts';

const DATA_DIR = '/world/app/data';
/** Always the same, so that later backups copy only the changes. */
const BACKUP_DIR = '/world/nightly';
/** It stands for a network share: a new computer gets this folder, and nothing else. */
const SHARE_DIR = '/world/share';
const LEASE_MS = 6000;
const LOOK_MS = 500;

async function backUp(_: unknown, world: World, operator: Operator): Promise<void> {
  const [service] = world.site.services;
  if (service === undefined || !isOnLog(world.site.release)) return;
  const backup = ++operator.backupCount;
  world.auditor.hear({ type: 'backup-begins', backup });
  if (!(await runCommand(world, ['backup', BACKUP_DIR]))) return;
  world.auditor.hear({ type: 'backup-ends', backup });
  const vault = world.computer(`vault-${backup}`);
  service.computer.disk.copyTo(vault.disk, BACKUP_DIR, BACKUP_DIR);
  operator.backups.push({ backup, vault, names: world.site.release.names });
}

/** `back` skips the newest backups. Without any, it takes one, and waits for `ageMs`. */
type RestoreArgs = { readonly back: number; readonly ageMs: number };

/** The computer is lost, and a new one starts on a copy of the backup. */
async function restore({ back, ageMs }: RestoreArgs, world: World, operator: Operator): Promise<void> {
  const { backups } = operator;
  if (backups.length === 0) {
    await backUp({}, world, operator);
    await world.clock.sleep(ageMs);
  }
  // The later backups belong to a history that ends here.
  backups.splice(Math.max(1, backups.length - back));
  const chosen = backups.at(-1);
  if (chosen === undefined) return;
  await replaceComputer(world, operator, chosen, (computer) =>
    chosen.vault.disk.copyTo(computer.disk, BACKUP_DIR, DATA_DIR),
  );
}

type LossArgs = { readonly acknowledge: boolean; readonly ageMs: number };

/** Turns the continuous backup on. Once it is safe, the computer is lost, and a new one starts with an empty disk. */
async function loseComputer({ acknowledge, ageMs }: LossArgs, world: World, operator: Operator): Promise<void> {
  const { site, auditor, clock } = world;
  const [service] = site.services;
  if (service === undefined || !isOnLog(site.release)) return;
  const ensemble = propertiesOf(site.release.config.ensemble);
  if (ensemble.backup === undefined) {
    const backup = { to: SHARE_DIR, acknowledge, leaseMs: LEASE_MS };
    await rollOut(world, { config: { ...site.release.config, ensemble: { ...ensemble, backup } } });
  }
  const backup = ++operator.backupCount;
  auditor.hear({ type: 'backup-begins', backup });
  await untilSafe(world, service);
  await clock.sleep(ageMs);
  const isAcknowledging = propertiesOf(ensemble.backup ?? { acknowledge }).acknowledge === true;
  await replaceComputer(world, operator, { backup, names: site.release.names, isAcknowledging }, (computer) => {
    auditor.hear({ type: 'backup-ends', backup });
    service.computer.disk.copyTo(computer.disk, SHARE_DIR, SHARE_DIR);
  });
}

/** Resolves once the backup has all that is acknowledged now. A clock may jump, so it counts moments: the next may have begun already. */
async function untilSafe({ clock }: World, service: Service): Promise<void> {
  for (const seen = new Set<number>(); seen.size < 3; await clock.sleep(LOOK_MS)) {
    const status = service.running?.isReady ? await service.running.call(({ app }) => app.status()) : undefined;
    const safeAtMs = status?.type === 'returned' ? status.value.backup?.safeAtMs : null;
    if (typeof safeAtMs === 'number') seen.add(safeAtMs);
  }
}

/** @param fill  prepares the new computer's disk while all processes are down */
function replaceComputer(
  world: World,
  operator: Operator,
  { backup, names, isAcknowledging = false }: Omit<Backup, 'vault'> & { readonly isAcknowledging?: boolean },
  fill: (computer: Computer) => void,
): Promise<void> {
  const { site, auditor } = world;
  const computer = world.computer(`restored-${++operator.restoreCount}`);
  return whileAllAreDown(site.services, () => {
    fill(computer);
    for (const service of site.services) service.computer = computer;
    site.release = { ...site.release, names };
    auditor.hear({ type: 'restored', backup, isAcknowledging });
  });
}

async function whileAllAreDown([first, ...others]: readonly Service[], act: () => void): Promise<void> {
  if (first === undefined) act();
  else await first.restart('kill', () => whileAllAreDown(others, act));
}

export const BACKUPS: StepKinds = {
  backup: stepKind({ type: 'operation', sites: ['log'], pick: () => ({}), play: inTurn(backUp) }),
  restore: stepKind({
    type: 'operation',
    sites: ['log'],
    pick: (chance) => ({ back: chance.pick([0, 0, 1]), ageMs: chance.skewed(0, 10_000) }),
    play: inTurn(restore),
  }),
  'continuous-backup': stepKind({
    type: 'operation',
    weight: 0.5,
    sites: ['log'],
    pick: (chance) => ({ acknowledge: chance.chance(0.5), ageMs: chance.skewed(0, 10_000) }),
    play: inTurn(loseComputer),
  }),
};
