/** The options and help of `threadkeeper start`, for commander. */

import { type Command, InvalidArgumentError, Option } from 'commander';
import { LOG_FORMATS } from '../../kit/logger.ts';
import { NOT_GIVEN, NUMBER_FLAGS, type StartOptions, wholeNumberIn } from './start-arguments.ts';

/** Adds the subcommand to a program. */
export function declareStart(program: Command, onStart: (options: StartOptions) => Promise<void>): void {
  program
    .command('start')
    .description('run the ensemble and its pipelines until SIGTERM or Ctrl-C')
    .argument(
      '[FILE...]',
      'an rc file, a zoo.cfg, or the zoo.cfg of each server (default: search the current directory)',
    )
    .option(
      '--connect <SERVERS>',
      'connect to an external ensemble instead of running replicas, such as zk1:2181,zk2:2181/app',
    )
    .option('--replicas <N>', 'number of replicas', wholeNumber(NUMBER_FLAGS['--replicas']))
    .option(
      '--client-port <P>',
      'port of the first replica; replica i listens on P+i-1 (0: free ports)',
      wholeNumber(NUMBER_FLAGS['--client-port']),
    )
    .option('--data-dir <DIR>', 'where transaction logs and snapshots are kept')
    .option('--in-memory', 'store nothing on disk, for tests')
    .option(
      '--admin-port <P>',
      'HTTP port of the first replica for commands, health and metrics; replica i: P+i-1 (0: free ports)',
      wholeNumber(NUMBER_FLAGS['--admin-port']),
    )
    .option(
      '--kafka-port <P>',
      'port of the first replica for Kafka clients; replica i: P+i-1 (0: free ports)',
      wholeNumber(NUMBER_FLAGS['--kafka-port']),
    )
    .option(
      '--registry-port <P>',
      "port of the schema registry, for Confluent's clients (0: a free port)",
      wholeNumber(NUMBER_FLAGS['--registry-port']),
    )
    .option(
      '--ui-port <P>',
      'port of the web page for operators (0: a free port)',
      wholeNumber(NUMBER_FLAGS['--ui-port']),
    )
    .addOption(new Option('--log-format <FORMAT>', 'format of the log').choices(LOG_FORMATS))
    .option('--no-pipelines', 'run only the ensemble')
    .option('--watch', 'apply changes to the configuration file and to plugins as you edit them', false)
    .option('--join', 'if another process has the data directory, wait and take over when it ends', false)
    .action(async (files: readonly string[], flags: Partial<StartOptions>) => {
      await onStart({ ...NOT_GIVEN, ...flags, files });
    });
}

export function wholeNumber(bounds: { readonly min: number; readonly max: number }): (text: string) => number {
  return (text) => {
    const value = wholeNumberIn(text, bounds);
    if (value !== null) return value;
    throw new InvalidArgumentError(`expected a whole number from ${bounds.min} to ${bounds.max}`);
  };
}
