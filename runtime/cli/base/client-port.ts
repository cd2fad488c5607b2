/**
 * The options `--client-port` and `--pid`, by which commands name the running process that they ask. By default it is the process that
 * a start in the working directory would be.
 */

import { type Command, Option } from 'commander';
import { wholeNumber } from './start-options.ts';

const PID_MAX = 2 ** 31 - 1;

/**
 * Makes the action of a command. `load` imports its code when the command is called, and returns a function that takes the arguments of
 * commander and returns the exit code.
 */
export type RunCommand = <Args extends unknown[]>(
  load: () => Promise<(...args: Args) => number | Promise<number>>,
) => (...args: Args) => Promise<void>;

/** A command that asks a running process, with `--json`. */
export function askingCommand(parent: Command, name: string, description: string): Command {
  return withProcessOptions(parent.command(name).description(description)).option('--json', 'as JSON', false);
}

/**
 * A process is named by the client port of its first replica, or by its process id.
 * @param need  `optional`: the command also works without a process, and looks for one itself
 */
export function withProcessOptions(command: Command, need: 'required' | 'optional' = 'required'): Command {
  const port = new Option('--client-port <P>', 'client port of the first replica').argParser(
    wholeNumber({ min: 1, max: 65_535 }),
  );
  return command
    .addOption(need === 'required' ? port.default(2181, 'the configured port, or 2181') : port)
    .addOption(
      new Option('--pid <PID>', 'process id, to choose one of several processes').argParser(
        wholeNumber({ min: 1, max: PID_MAX }),
      ),
    );
}

/** Sets `clientPort` to the name of the process to ask: the one with `--pid`, else with `--client-port`, else the configured one. */
export async function completeClientPort(command: Command): Promise<void> {
  const source = command.getOptionValueSource('clientPort');
  const { pid }: { readonly pid?: number } = command.opts();
  if (source !== undefined && pid !== undefined) command.setOptionValue('clientPort', { pid });
  else if (source === 'default') {
    const { configuredProcess } = await import('./configured-server.ts');
    command.setOptionValue('clientPort', await configuredProcess());
  }
}
