/** A program from the manual that runs until its reader presses Ctrl-C. */

import { eventually } from './eventually.ts';
import { assertQuiet } from './quiet.ts';
import { assert } from './suite.ts';
import { type CommandOptions, ThreadkeeperProcess } from './threadkeeper-process.ts';

/** Waits until the program's whole output matches, and returns the match. */
type Prints = (pattern: RegExp) => Promise<string>;

/** Starts the program, calls `use`, and presses Ctrl-C. The program must not warn. */
export async function whileRunning(
  options: CommandOptions,
  use: (prints: Prints, program: ThreadkeeperProcess) => Promise<void>,
): Promise<void> {
  const program = new ThreadkeeperProcess([], options);
  const prints: Prints = async (pattern) => {
    await eventually(() => pattern.test(program.stdout)).catch(() => {
      assert.unreachable(`${options.main} does not print ${pattern}:\n${program.stdout}${program.stderr}`);
    });
    return pattern.exec(program.stdout)?.[0] ?? '';
  };
  try {
    await use(prints, program);
    await program.signal('SIGINT');
    assertQuiet(program.stderr);
  } finally {
    await program.kill9();
  }
}
