/** What the operator of a site keeps in mind. */

import type { Release, World } from '../contracts.ts';
import type { Computer } from '../machine/contracts.ts';

export interface Backup {
  readonly backup: number;
  readonly vault: Computer;
  /** Its data may not know the later names of pipelines. */
  readonly names: Release['names'];
}

export class Operator {
  /** Those that can be restored, each on a computer of its own. */
  readonly backups: Backup[] = [];
  backupCount = 0;
  restoreCount = 0;
  /** From a move's first command until its abort, or the restart on the new side. A split is a move too. */
  isMoving = false;
  hasGrown = false;
  #last: Promise<unknown> = Promise.resolve();

  /** Nobody restores a backup while a move or another backup runs. */
  inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#last.then(work);
    this.#last = done;
    return done;
  }
}

const operators = new WeakMap<World['site'], Operator>();

export function operatorOf({ site }: Pick<World, 'site'>): Operator {
  const operator = operators.get(site) ?? new Operator();
  operators.set(site, operator);
  return operator;
}

export function inTurn<Args>(work: (args: Args, world: World, operator: Operator) => Promise<void>) {
  return (args: Args, world: World): Promise<void> => {
    const operator = operatorOf(world);
    return operator.inTurn(() => work(args, world, operator));
  };
}
