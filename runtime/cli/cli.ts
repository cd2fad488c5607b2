/**
 * `threadkeeper cli`: zkCli without a JVM. With a command it runs that one and exits; without, it reads commands from a prompt, or
 * from stdin if that is not a terminal. Then it prints results only, while zkCli also prints greetings and events of the session.
 *
 * The arguments have zkCli's form: options with one dash, then a command with everything that follows it. Commander cannot read
 * long options with one dash. Unlike in zkCli, an unknown option is an error: if it were ignored, its value would run as the command.
 */

import { ConfigError } from '../../core/kit/errors.ts';
import type { ClientOptions } from '../client/options.ts';
import type { Server } from './base/configured-server.ts';
import { ExitCode } from './base/exit-code.ts';
import { didYouMean } from './shell/command-line.ts';
import { helpOnCommands } from './shell/commands.ts';
import type { Output } from './shell/output.ts';
import { Shell, type ShellOptions } from './shell/shell.ts';

interface Invocation {
  /** `host:port[,…][/chroot]`; null: not given. */
  readonly server: string | null;
  /** Session timeout in milliseconds. Default 30 000. */
  readonly timeoutMs: number;
  /** Wait for a connection until the timeout, instead of for a few seconds. */
  readonly waitsForConnection: boolean;
  /** Accept a server without a quorum, for reads only. */
  readonly allowsReadOnly: boolean;
  /** Java properties, see client-configuration.ts. */
  readonly configurationFile: string | null;
  /** Print results, failures and events as JSON documents. */
  readonly json: boolean;
  readonly wantsHelp: boolean;
  /** Empty: open the shell. */
  readonly command: readonly string[];
}

const USAGE = `Usage: threadkeeper cli [options] [COMMAND …]

Runs a zkCli command and exits with its exit code. Without COMMAND, reads commands from a prompt or from stdin.

Options:
  -server HOST:PORT[,…][/CHROOT]  servers to connect to (default: the app or the servers of this directory, or localhost:2181)
  -timeout MS                     session timeout (default 30000)
  -waitforconnection              wait up to -timeout for a connection, instead of a few seconds
  -r                              connect to a server without a quorum if there is no other; it only serves reads
  -client-configuration FILE      ZooKeeper client properties, for TLS and SASL (DIGEST-MD5)
  --json                          print a JSON document for each command, failures as {"error": {…}} on stderr
  -h, -help, --help               print this help; COMMAND -h explains a command

After a single command, the session is closed, unless the command created an ephemeral znode: as with zkCli, the znode
stays until the session expires.

With --json, data that is not valid UTF-8 is base64 ("encoding"), zxids and session ids are hex strings, and times are
milliseconds since 1970. A failure is {"error": {"code", "message", "path", "exitCode"}}. Its code is one of ZooKeeper's
(NO_NODE, BAD_VERSION …) or USAGE, NOT_CONNECTED, CANNOT_CONNECT, COMMAND_NOT_FOUND, FAILED. Watches that fire are
{"event": {"type", "path", "zxid"}}. New versions may add fields, but never rename any.

Exit codes: 0 success, 1 the command failed, 2 invalid option or file, 3 no server can be reached, 127 unknown command.

In a terminal, Tab completes commands, options and paths. The history is kept in
$XDG_STATE_HOME/threadkeeper/cli_history, except for addauth and lines that begin with a space.
Set THREADKEEPER_CLI_HISTORY to another file, or to off.

Commands:
`;

const OPTIONS = ['-server', '-timeout', '-waitforconnection', '-r', '-client-configuration', '--json', '-help'];

/** Straight to this process's stdout and stderr. */
const STANDARD_OUTPUT: Output = {
  out: (text) => {
    process.stdout.write(text);
    process.stdout.write('\n');
  },
  err: (text) => void process.stderr.write(`${text}\n`),
};

/** @param args  what follows `cli` @returns the exit code */
export async function runCli(args: readonly string[]): Promise<ExitCode> {
  try {
    const invocation = parseInvocation(args);
    if (invocation.wantsHelp) return await printHelp();
    const standard = invocation.server === null ? await configuredServer() : null;
    const options = {
      ...invocation,
      server: invocation.server ?? standard?.connectString ?? '',
      clientOptions: { ...standard?.options, ...(await clientOptions(invocation)) },
      printsSessionEvents: false,
    };
    return invocation.command.length > 0
      ? await runCommand(invocation.command, { ...options, ...STANDARD_OUTPUT })
      : await runShell(options);
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    const document = { error: { code: 'USAGE', message: error.message, path: null, exitCode: ExitCode.usage } };
    STANDARD_OUTPUT.err(args.includes('--json') ? JSON.stringify(document) : error.message);
    return ExitCode.usage;
  }
}

async function printHelp(): Promise<ExitCode> {
  const { text } = await helpOnCommands();
  STANDARD_OUTPUT.out([`${USAGE.trimEnd()}`, ...text()].join('\n'));
  return ExitCode.ok;
}

async function configuredServer(): Promise<Server> {
  const { configuredServer } = await import('./base/configured-server.ts');
  return await configuredServer();
}

async function clientOptions({ configurationFile, allowsReadOnly }: Invocation): Promise<ClientOptions> {
  if (configurationFile === null) return { allowsReadOnly };
  const { readClientConfiguration } = await import('./shell/client-configuration.ts');
  return { allowsReadOnly, ...readClientConfiguration(configurationFile) };
}

async function runCommand(command: readonly string[], options: ShellOptions): Promise<ExitCode> {
  const shell = new Shell(options);
  shell.history.push(command.join(' '));
  await shell.runWords(command);
  await shell.end();
  return shell.exitCode;
}

async function runShell(options: Omit<ShellOptions, keyof Output>): Promise<ExitCode> {
  const { runShellSession } = await import('./shell/session.ts');
  return await runShellSession(options, STANDARD_OUTPUT);
}

/** @throws ConfigError for an unknown option or a missing value */
export function parseInvocation(args: readonly string[]): Invocation {
  let server: string | null = null;
  let timeoutMs = 30_000;
  let waitsForConnection = false;
  let allowsReadOnly = false;
  let configurationFile: string | null = null;
  let json = false;
  let wantsHelp = false;
  let at = 0;
  for (; at < args.length; at++) {
    const option = args[at] ?? '';
    if (!option.startsWith('-')) break;
    switch (option) {
      case '-server':
        server = withoutEmptyServers(requireValue(option, args[++at]));
        break;
      case '-timeout':
        timeoutMs = parseTimeout(requireValue(option, args[++at]));
        break;
      case '-waitforconnection':
        waitsForConnection = true;
        break;
      case '-r':
        allowsReadOnly = true;
        break;
      case '-client-configuration':
        configurationFile = requireValue(option, args[++at]);
        break;
      case '--json':
        json = true;
        break;
      case '-h':
      case '-help':
      case '--help':
        wantsHelp = true;
        break;
      default:
        throw refused(option, `${OPTIONS.join(', ')} or a command${didYouMean(option, OPTIONS)}`, null);
    }
  }
  const command = args.slice(at);
  return { server, timeoutMs, waitsForConnection, allowsReadOnly, configurationFile, json, wantsHelp, command };
}

/** ZooKeeper's client ignores an extra comma, as in `host:2181,`. */
function withoutEmptyServers(text: string): string {
  const [list = '', ...chroot] = text.split(/(?=\/)/);
  const servers = list.split(',').filter((server) => server.trim() !== '');
  return servers.length === 0 ? text : [servers.join(','), ...chroot].join('');
}

function requireValue(option: string, value: string | undefined): string {
  if (value === undefined) throw refused(option, 'a value after it', null);
  return value;
}

function parseTimeout(text: string): number {
  const timeoutMs = Number(text);
  if (Number.isInteger(timeoutMs) && timeoutMs > 0) return timeoutMs;
  throw refused('-timeout', 'milliseconds, at least 1', text);
}

function refused(key: string, expected: string, found: string | null): ConfigError {
  return new ConfigError([{ origin: 'command line', key, expected, found }]);
}
