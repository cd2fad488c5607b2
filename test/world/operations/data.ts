/** The operations on an installation's topics: more partitions, and a move to Kafka and back. */

import { pipelinesOf } from '../app/program.ts';
import { isOnLog, type Release, type StepKinds, stepKind, type World } from '../contracts.ts';
import { backendOf } from '../sites/backends.ts';
import { runCommand } from './command.ts';
import { inTurn, type Operator, operatorOf } from './operator.ts';
import { rollOut } from './releases.ts';

const MOVE_ATTEMPTS = 4;
const BETWEEN_ATTEMPTS_MS = 3000;

type MoveArgs = { readonly aborts: boolean; readonly backAfterMs: number | null };

/** As the manual says: repeat an interrupted move. Then restart on the new side, or abort. */
async function move({ aborts }: { readonly aborts: boolean }, world: World, operator: Operator): Promise<void> {
  const { address } = await backendOf(world, 'broker');
  const isLeaving = isOnLog(world.site.release);
  const words = ['events', 'move', '--all', isLeaving ? '--to' : '--from', `kafka://${address}`];
  world.auditor.hear({ type: 'move-begins' });
  operator.isMoving = true;
  const switches = (await repeat(world, words, MOVE_ATTEMPTS)) && !aborts;
  if (switches) {
    operator.backups.length = 0;
    const propagator: Release['config'] = isLeaving ? { use: 'kafka', options: { brokers: address } } : { use: 'log' };
    await rollOut(world, { config: { ...world.site.release.config, propagator } });
  } else await repeat(world, ['events', 'move', '--abort'], Number.POSITIVE_INFINITY);
  operator.isMoving = false;
  world.auditor.hear({ type: switches ? 'move-ends' : 'move-is-aborted' });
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
    pick: (chance, mix) => ({
      topic: chance.pick(mix.streams?.graph.growable ?? pipelinesOf(mix)),
      partitions: chance.between(2, 6),
    }),
    async play({ topic, partitions }, world) {
      world.auditor.hear({ type: 'grown', topic });
      operatorOf(world).hasGrown = true;
      await runCommand(world, ['events', 'grow', topic, '--partitions', String(partitions)]);
    },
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

/** Only the stories of growths have these. */
export const GROWTH_OPERATIONS: StepKinds = {
  /** A change log that has come to Kafka with a move is in one partition. */
  'split-log': stepKind({
    type: 'operation',
    pick: () => ({}),
    play: inTurn(async (_, world, operator) => {
      if (isOnLog(world.site.release)) return;
      operator.isMoving = true;
      await runCommand(world, ['events', 'move', '--all', '--split']);
      operator.isMoving = false;
    }),
  }),
};
