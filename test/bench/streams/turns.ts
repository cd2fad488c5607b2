/**
 * Lets the sides of the `streams` benchmark take turns while they stay warm. Before each measured round, a side's process prints `ready`,
 * and waits for a line on its input. Its last line has its figures.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';

const READY = 'ready';

/** Resolves once each other side has had a turn. */
export type NextTurn = () => Promise<void>;

/** Runs them one at a time, in a circle. */
export async function inTurns(sides: readonly ((nextTurn: NextTurn) => Promise<void>)[]): Promise<void> {
  const waiting: (() => void)[] = [];
  const wait = () => new Promise<void>((resolve) => waiting.push(resolve));
  const passOn = (): void => waiting.shift()?.();
  const nextTurn: NextTurn = async () => void (await Promise.all([wait(), passOn()]));
  const runs = sides.map((side) => wait().then(() => side(nextTurn).finally(passOn)));
  passOn();
  // A side that fails must not leave the others' processes behind.
  await Promise.allSettled(runs);
  await Promise.all(runs);
}

/** @returns the last line of the side's process */
export async function runSide(command: string, args: readonly string[], nextTurn: NextTurn): Promise<string> {
  const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  const closed = once(child, 'close');
  let last = '';
  for await (const line of createInterface(child.stdout)) {
    last = line;
    if (line !== READY) continue;
    await nextTurn();
    child.stdin.write('\n');
  }
  const [code] = await closed;
  if (code !== 0) throw new Error(`${command} has ended with code ${code}`);
  return last;
}

/** For a side's process. */
export async function waitForTurn(): Promise<void> {
  console.log(`\n${READY}`);
  await once(process.stdin, 'data');
}
