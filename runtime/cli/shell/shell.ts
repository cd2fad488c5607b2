/**
 * The shell of `threadkeeper cli`: runs commands one after the other, in a session that opens when the first command needs it.
 * As with zkCli, results go to stdout, `Created …` and failures to stderr; as JSON, each is one document.
 */

import { Client } from '../../client/client.ts';
import type { ClientOptions } from '../../client/options.ts';
import type { SessionState } from '../../client/session/session.ts';
import type { WatchedEvent } from '../../client/watches/watches.ts';
import { ExitCode } from '../base/exit-code.ts';
import type { CommandContext, CommandResult, ShellControl } from './command.ts';
import { CommandError, describeFailure, errorJson } from './command-error.ts';
import { didYouMean, parseArguments, splitWords, takeCommonOptions } from './command-line.ts';
import { COMMAND_NAMES, describeCommands, findCommand, helpOnCommand, helpOnCommands } from './commands.ts';
import {
  formatSessionEvent,
  formatWatchedEvent,
  type Output,
  type SessionEvent,
  sessionEventJson,
  watchedEventJson,
} from './output.ts';
import { attemptTimeoutMs, type ReachOptions, reach } from './reach.ts';

export interface ShellOptions extends ReachOptions, Output {
  /** Whether to print events of the session too, as at a prompt. */
  readonly printsSessionEvents: boolean;
  /** Whether to print every result and failure as one JSON document. */
  readonly json: boolean;
  /** Options of the client besides the timeouts. */
  readonly clientOptions: ClientOptions;
}

/** The shell has no option for this limit, so it accepts the largest frame that a server can be set to (`maxFrameBytes`). */
const FRAME_BYTES_MAX = 64 << 20;

const SESSION_EVENTS: Partial<Record<SessionState, SessionEvent>> = {
  connected: 'SyncConnected',
  reconnected: 'SyncConnected',
  suspended: 'Disconnected',
  lost: 'Expired',
  closed: 'Closed',
};

export class Shell implements ShellControl {
  printsWatches = true;
  readonly history: string[] = [];
  readonly #options: ShellOptions;
  #server: string;
  #client: Client | null = null;
  #isClosed = false;
  #hasQuit = false;
  #madeEphemeral = false;
  #exitCode: ExitCode = ExitCode.ok;
  /** Whether the current command prints JSON. */
  #wantsJson = false;
  #warnings: string[] = [];

  constructor(options: ShellOptions) {
    this.#options = options;
    this.#server = options.server;
  }

  /** The last command's exit code. */
  get exitCode(): ExitCode {
    return this.#exitCode;
  }

  get hasQuit(): boolean {
    return this.#hasQuit;
  }

  /** The client; null unless it is connected now. */
  get connectedClient(): Client | null {
    const state = this.#client?.state;
    return state === 'connected' || state === 'reconnected' ? this.#client : null;
  }

  get prompt(): string {
    return `[zk: ${this.#server}(${this.#stateName()}) ${this.history.length}] `;
  }

  /** Opens the session now instead of with the first command. @throws ConfigError for an invalid connect string */
  open(): Client {
    this.#client ??= this.#makeClient();
    return this.#client;
  }

  /** Runs a line; an empty one does nothing. */
  async runLine(line: string): Promise<void> {
    if (line.trim() === '') return;
    this.history.push(line.trim());
    await this.runWords(splitWords(line));
  }

  /** Runs a command, prints its result or failure, and sets the exit code. */
  async runWords(words: readonly string[]): Promise<void> {
    this.#wantsJson = this.#options.json;
    this.#warnings = [];
    try {
      const result = await this.#execute(words);
      await this.#print(result);
      this.#exitCode = ExitCode.ok;
    } catch (error) {
      const failure = describeFailure(error);
      this.#options.err(this.#wantsJson ? JSON.stringify(errorJson(error, failure)) : failure.shown);
      this.#exitCode = failure.exitCode;
    }
  }

  /** Repeats a line, which replaces the current one in the history. */
  async run(line: string): Promise<CommandResult> {
    this.history[this.history.length - 1] = line;
    return await this.#execute(splitWords(line));
  }

  async connect(server: string | null): Promise<string> {
    await this.close();
    this.#server = server ?? this.#server;
    this.#isClosed = false;
    await this.#reach(this.open());
    return this.#server;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const client = this.#client;
    this.#client = null;
    await client?.close();
  }

  quit(): void {
    this.#hasQuit = true;
  }

  /** Ends a single command. If it created an ephemeral znode, the session stays open until it expires; otherwise it is closed. */
  async end(): Promise<void> {
    if (this.#madeEphemeral) this.#client?.detach();
    else await this.close();
  }

  async #execute([name = '', ...rest]: readonly string[]): Promise<CommandResult> {
    const { words, wantsJson, wantsHelp } = takeCommonOptions(rest);
    if (wantsJson) this.#wantsJson = true;
    const command = await findCommand(name);
    if (command === undefined) return await helpOrRefuse(name, words);
    if (wantsHelp) return helpOnCommand(name, command);
    const args = parseArguments(command, words);
    return await command.run(this.#context(), args);
  }

  async #print({ text, notes = [], json }: CommandResult): Promise<void> {
    const { out, err } = this.#options;
    if (this.#wantsJson) {
      const { JSON_SHAPES } = await import('../../app/api/requests/json-shapes.ts');
      const warnings = [...this.#warnings];
      out(JSON.stringify({ ...(warnings.length > 0 ? { warnings } : {}), ...json(JSON_SHAPES) }));
      return;
    }
    for (const note of notes) err(note);
    for (const line of text()) out(line);
  }

  #context(): CommandContext {
    return {
      client: () => this.#reachedClient(),
      past: () => this.#reachedClient(),
      onWatch: this.#onWatch,
      onEphemeral: () => {
        this.#madeEphemeral = true;
      },
      warn: (text) => {
        if (this.#wantsJson) this.#warnings.push(text);
        else this.#options.err(text);
      },
      shell: this,
    };
  }

  async #reachedClient(): Promise<Client> {
    // zkCli prints the same text, but to stdout and with exit code 0.
    if (this.#isClosed) throw new CommandError('Not connected', { code: 'NOT_CONNECTED' });
    const client = this.open();
    await this.#reach(client);
    return client;
  }

  #reach(client: Client): Promise<void> {
    const { timeoutMs, waitsForConnection } = this.#options;
    return reach(client, { server: this.#server, timeoutMs, waitsForConnection });
  }

  #makeClient(): Client {
    const { timeoutMs, clientOptions } = this.#options;
    const client = new Client(this.#server, {
      ...clientOptions,
      frameBytesMax: FRAME_BYTES_MAX,
      sessionTimeoutMs: timeoutMs,
      attemptTimeoutMs: attemptTimeoutMs(timeoutMs),
    });
    if (this.#options.printsSessionEvents) client.onState((state) => this.#onState(state));
    return client;
  }

  /** As in zkCli's prompt. */
  #stateName(): string {
    const client = this.connectedClient;
    if (client !== null) return client.isReadOnly ? 'CONNECTEDREADONLY' : 'CONNECTED';
    const isClosed = this.#client === null ? this.#isClosed : this.#client.state === 'closed';
    return isClosed ? 'CLOSED' : 'CONNECTING';
  }

  #onState(state: SessionState): void {
    const event = this.connectedClient?.isReadOnly === true ? 'ConnectedReadOnly' : SESSION_EVENTS[state];
    if (event === undefined || !this.printsWatches) return;
    const { out, json } = this.#options;
    out(json ? sessionEventJson(event) : formatSessionEvent(event));
  }

  readonly #onWatch = (event: WatchedEvent): void => {
    if (!this.printsWatches || event.type === 'sessionEnded') return;
    const { out, json } = this.#options;
    out(json ? watchedEventJson(event) : formatWatchedEvent(event));
  };
}

/** `help`, which zkCli does not have; any other name is unknown, and the failure lists the commands. */
async function helpOrRefuse(name: string, [topic]: readonly string[]): Promise<CommandResult> {
  if (name === 'help') {
    const command = topic === undefined ? undefined : await findCommand(topic);
    if (command !== undefined && topic !== undefined) return helpOnCommand(topic, command);
    return await helpOnCommands();
  }
  const message = `Command not found: Command not found ${name}${didYouMean(name, COMMAND_NAMES)}`;
  throw new CommandError(message, {
    exitCode: ExitCode.commandNotFound,
    code: 'COMMAND_NOT_FOUND',
    shown: `${await describeCommands()}\n${message}`,
  });
}
