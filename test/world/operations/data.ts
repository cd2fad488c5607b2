/** The operations on an installation's data: more partitions, a backup, a restore, and a move to Kafka and back. */

import { pipelinesOf } from '../app/program.ts';
import { type Release, type Service, type StepKinds, stepKind, type World } from '../contracts.ts';
import type { Computer } from '../machine/contracts.ts';
import { backendOf } from '../sites/backends.ts';
import { runCommand } from './command.ts';
import { isOnLog, rollOut } from './releases.ts';

const DATA_DIR = '/world/app/data';
/** Always the same, so that later backups copy only the changes. */
const BACKUP_DIR = '/world/nightly';
const MOVE_ATTEMPTS = 4;
const BETWEEN_ATTEMPTS_MS = 3000;

interface Backup {
  readonly backup: number;
  readonly vault: Computer;
  /** Its data may not know the later names of pipelines. */
  readonly names: Release['names'];
}

/** What the operator keeps in mind. */
class Operator {
  /** Those that can be restored, each on a computer of its own. */
  readonly backups: Backup[] = [];
  backupCount = 0;
  restoreCount = 0;
  #last: Promise<unknown> = Promise.resolve();

  /** Nobody restores a backup while a move or another backup runs. */
  inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#last.then(work);
    this.#last = done;
    return done;
  }
}

const operators = new WeakMap<World['site'], Operator>();

function inTurn<Args>(work: (args: Args, world: World, operator: Operator) => Promise<void>) {
  return (args: Args, world: World): Promise<void> => {
    const operator = operators.get(world.site) ?? new Operator();
    operators.set(world.site, operator);
    return operator.inTurn(() => work(args, world, operator));
  };
}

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
  const computer = world.computer(`restored-${++operator.restoreCount}`);
  chosen.vault.disk.copyTo(computer.disk, BACKUP_DIR, DATA_DIR);
  await whileAllAreDown(world.site.services, () => {
    for (const service of world.site.services) service.computer = computer;
    world.site.release = { ...world.site.release, names: chosen.names };
    world.auditor.hear({ type: 'restored', backup: chosen.backup });
  });
}

async function whileAllAreDown([first, ...others]: readonly Service[], act: () => void): Promise<void> {
  if (first === undefined) act();
  else await first.restart('kill', () => whileAllAreDown(others, act));
}

type MoveArgs = { readonly aborts: boolean; readonly backAfterMs: number | null };

/** As the manual says: repeat an interrupted move. Then restart on the new side, or abort. */
async function move({ aborts }: { readonly aborts: boolean }, world: World, operator: Operator): Promise<void> {
  const { address } = await backendOf(world, 'broker');
  const isLeaving = isOnLog(world.site.release);
  const words = ['events', 'move', '--all', isLeaving ? '--to' : '--from', `kafka://${address}`];
  world.auditor.hear({ type: 'moved', topic: '*' });
  if (!(await repeat(world, words, MOVE_ATTEMPTS)) || aborts) {
    await repeat(world, ['events', 'move', '--abort'], Number.POSITIVE_INFINITY);
    return;
  }
  operator.backups.length = 0;
  const propagator: Release['config'] = isLeaving ? { use: 'kafka', options: { brokers: address } } : { use: 'log' };
  await rollOut(world, { config: { ...world.site.release.config, propagator } });
}

async function repeat(world: World, words: readonly string[], attempts: number): Promise<boolean> {
  for (let attempt = 0; attempt < attempts; attempt += 1) {
    if (await runCommand(world, words)) return true;
    await world.clock.sleep(BETWEEN_ATTEMPTS_MS);
  }
  return false;
}

export const DATA_OPERATIONS: StepKinds = {
  grow: stepKind({
    type: 'operation',
    pick: (chance, mix) => ({ topic: chance.pick(pipelinesOf(mix)), partitions: chance.between(2, 6) }),
    async play({ topic, partitions }, world) {
      world.auditor.hear({ type: 'grown', topic });
      await runCommand(world, ['events', 'grow', topic, '--partitions', String(partitions)]);
    },
  }),
  backup: stepKind({ type: 'operation', sites: ['log'], pick: () => ({}), play: inTurn(backUp) }),
  restore: stepKind({
    type: 'operation',
    sites: ['log'],
    pick: (chance) => ({ back: chance.pick([0, 0, 1]), ageMs: chance.skewed(0, 10_000) }),
    play: inTurn(restore),
  }),
  move: stepKind({
    type: 'operation',
    sites: ['log'],
    pick: (chance) => ({ aborts: chance.chance(0.25), backAfterMs: chance.pick([null, chance.below(20_000)]) }),
    play: inTurn(async ({ aborts, backAfterMs }: MoveArgs, world, operator) => {
      await move({ aborts }, world, operator);
      if (aborts || backAfterMs === null) return;
      await world.clock.sleep(backAfterMs);
      await move({ aborts }, world, operator);
    }),
  }),
};
