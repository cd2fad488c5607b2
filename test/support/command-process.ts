/**
 * Runs commands of the command line in turn, for typed-commands.ts: each message is the words of one, and the answer says what it
 * printed and its exit code. It ends with the process that forked it.
 */
import { runProgram } from '../../runtime/cli/program.ts';
import type { Ended } from './threadkeeper-process.ts';

export interface TypedCommand {
  readonly args: readonly string[];
  readonly cwd: string;
}

async function run({ args, cwd }: TypedCommand): Promise<Ended> {
  process.chdir(cwd);
  const printed = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    process[name].write = (text: string | Uint8Array) => {
      printed[name] += String(text);
      return true;
    };
  }
  const exitCode = await runProgram(['node', 'threadkeeper', ...args], null);
  return { exitCode, ...printed };
}

process.on('message', async (command: TypedCommand) => {
  process.send?.(await run(command));
});
process.once('disconnect', () => process.exit());
