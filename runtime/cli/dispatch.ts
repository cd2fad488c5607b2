/**
 * The command line. Each subcommand is loaded when it is called: `cli get` loads neither the ensemble nor RxJS. Exit codes:
 * exit-code.ts.
 */

import { ExitCode } from './base/exit-code.ts';

const [subcommand, ...rest] = process.argv.slice(2);
// A reader that stops early (`… | head`) ends the command without an error, except `start`, which keeps running.
if (subcommand !== 'start') {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') throw error;
    process.exit(process.exitCode ?? ExitCode.ok);
  });
}
if (subcommand === 'cli') {
  // Commander cannot read zkCli's long options with one dash.
  const { runCli } = await import('./cli.ts');
  process.exitCode = await runCli(rest);
} else if (subcommand === 'start') {
  const { runStartCommand } = await import('./start-command.ts');
  process.exitCode = await runStartCommand(rest);
} else {
  const { runProgram } = await import('./program.ts');
  process.exitCode = await runProgram(process.argv, null);
  // A loaded plugin may have left a timer running, so exit once everything is printed.
  process.stdout.write('', () => process.exit());
}
