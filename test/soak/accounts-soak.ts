/** `npm run soak -- accounts`: the accounts test of test/faults with as many events as asked for. */

import { accountsRun } from '../support/accounts-run.ts';
import type { SoakOptions } from './options.ts';

const EVENTS_PER_ROUND = 5000;

export async function accountsSoak({ events, seed }: SoakOptions): Promise<string | null> {
  const rounds = Math.max(2, Math.ceil(events / EVENTS_PER_ROUND));
  const onAccount = (line: string): void => void process.stdout.write(`${line}\n`);
  const { faults } = await accountsRun({ events, seed, rounds, onAccount });
  return faults.length === 0 ? null : faults.join('\n');
}
