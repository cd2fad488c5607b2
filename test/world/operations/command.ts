/** Runs `threadkeeper …` as an operator would: in a process of its own, on the computer of a running one. */

import { Violation, type World } from '../contracts.ts';
import type { Thread } from '../machine/contracts.ts';

type Sockets = typeof import('../../../runtime/ensemble/admin/admin-sockets.ts');
type Program = typeof import('../../../runtime/app/cli/program.ts');

const LOOK_MS = 200;

/**
 * Waits until a process is ready, and sends the command there.
 * @returns whether it has succeeded. One that has not may still have had an effect
 */
export async function runCommand(world: World, words: readonly string[]): Promise<boolean> {
  const { computer, pid } = await readyThread(world);
  const print = (text: string): void => {
    world.note(`command: ${text}`);
    // Only the product has written to the old topics, so deleting them cannot be the remedy.
    if (words.includes('--from') && text.includes('the copy differs'))
      world.fail(new Violation('a move back accepts the topics that it has left', text));
  };
  const thread = computer.spawn({ print });
  world.note(`threadkeeper ${words.join(' ')}`);
  const argv = ['node', 'threadkeeper', ...words, '--pid', String(pid)];
  const exitCode = await new Promise<number | null>((resolve, reject) => {
    thread.onEnd(() => resolve(null));
    thread.load<Program>('runtime/app/cli/program.js').runProgram(argv, null).then(resolve, reject);
  });
  thread.kill();
  return exitCode === 0;
}

/** A guest in a data directory does not. */
function takesCommands(thread: Thread): boolean {
  const sockets = thread.load<Sockets>('runtime/ensemble/admin/admin-sockets.js').listSockets();
  return sockets.some(({ pid }) => pid === thread.pid);
}

async function readyThread({ site, clock }: World) {
  for (;;) {
    const ready = site.services.flatMap(({ running }) => (running?.isReady ? running.host.thread : []));
    const serving = ready.filter(takesCommands);
    if (ready.length > 0) return clock.chance.pick(serving.length > 0 ? serving : ready);
    await clock.sleep(LOOK_MS);
  }
}
