/**
 * `defineApp` in a plugin under `threadkeeper start`. The process already runs that app, so the calls go to its runtime. As a guest,
 * it would wait for its own data directory, and take it over at its own stop.
 */

import { messageOf } from '../../../../core/kit/errors.ts';
import { phases } from '../../../kit/plugin-phases.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { RuntimeConnectionError } from '../../calls/link/http-link.ts';
import { JoinedRuntime } from '../join/joined-runtime.ts';
import { Succession } from '../join/succession.ts';
import type { OpenedRuntime } from '../start-runtime.ts';
import { type AppHost, apps, type Command, type Definition, logOf, tellThreads } from './definition.ts';
import { lastEditMs } from './source-edits.ts';

const ADVICE =
  'a plugin calls defineApp() under threadkeeper start, and gets the app of this process. Use the app that its apply receives instead: apply({ app })';
const IGNORED =
  'threadkeeper start does not run the handlers and plugins that are passed to defineApp: list them in the rc file';

/** Its turn comes when the command has opened the runtime. */
class CommandSuccession extends Succession {
  readonly #command: Command;

  constructor(command: Command, { options }: Definition) {
    super(command.start, null, options.connectTimeoutMs);
    this.#command = command;
  }

  override async takeOver(): Promise<OpenedRuntime> {
    const opened = await raceAbort(this.#command.opening, this.leaving);
    if (opened === null) throw new RuntimeConnectionError('CLOSED', 'the app stopped during its start');
    return this.serve(opened);
  }
}

class CommandRuntime extends JoinedRuntime {
  /** A plugin's `app.stop()` ends only its own calls, subscriptions and sessions. */
  endsProcess = false;

  protected override stopRuntime(): Promise<boolean> {
    return this.endsProcess ? super.stopRuntime() : this.coordination.endSessions();
  }
}

export class CommandApp implements AppHost {
  readonly #command: Command;
  #joined: { readonly runtime: CommandRuntime; readonly ready: Promise<JoinedRuntime> } | null = null;
  #stopping: Promise<boolean> | null = null;
  /** The evaluations up to this number don't start a stopped app by a call. */
  #lastStopped = 0;
  #isEnding = false;

  constructor(command: Command, definition: Definition) {
    const { handlers = [], plugins = [], tables = [] } = definition.options;
    this.#command = command;
    logOf(definition)('info', ADVICE);
    if (handlers.length + plugins.length > 0) logOf(definition)('warn', IGNORED);
    if (tables.length > 0) logOf(definition)('warn', IGNORED.replace('handlers and plugins', 'tables'));
  }

  get isRunning(): boolean {
    return this.#joined !== null && this.#stopping === null;
  }

  get runtimeInHook(): Runtime | undefined {
    return phases.starting.has(this.#dataDir) ? this.#command.opened?.runtime : undefined;
  }

  lastEditMs(): Promise<number> {
    return lastEditMs(this.#command.start.loaded.directory, this.#dataDir);
  }

  async runtimeFor(definition: Definition): Promise<JoinedRuntime> {
    if (definition.number > this.#lastStopped) return await this.start(definition);
    return await this.#current();
  }

  async start(definition: Definition): Promise<JoinedRuntime> {
    if (this.#isEnding) return await this.#current();
    await this.#stopping?.catch(() => {}); // its caller has the error
    this.#joined ??= this.#isEnding ? null : this.#join(definition);
    return await this.#current();
  }

  /** While the process stops, it has nothing to add. It must not wait then: the caller may be a hook that this stop waits for. */
  async stop(): Promise<boolean> {
    return this.#isEnding || (await this.#leave());
  }

  /** Stops the runtime as the owner of an app does: after its consumers, and before its sessions. Never rejects. */
  async endProcess(): Promise<void> {
    this.#isEnding = true;
    if (this.#joined !== null) this.#joined.runtime.endsProcess = true;
    await this.#leave().catch((error: unknown) =>
      this.#command.log('error', `the stop has failed: ${messageOf(error)}`),
    );
  }

  get #dataDir(): string {
    return this.#command.start.loaded.config.ensemble.dataDir;
  }

  /** Also during a stop, because running handlers may still call. */
  async #current(): Promise<JoinedRuntime> {
    if (this.#joined === null) throw new RuntimeConnectionError('CLOSED', 'the app has stopped');
    return await this.#joined.ready;
  }

  #join(definition: Definition) {
    const succession = new CommandSuccession(this.#command, definition);
    const runtime = new CommandRuntime(succession);
    if (succession.dataDir !== this.#dataDir) tellThreads(this.#dataDir, { joinedAt: succession.dataDir });
    return { runtime, ready: runtime.join() };
  }

  async #leave(): Promise<boolean> {
    this.#lastStopped = apps().evaluations;
    if (this.#joined === null) return true;
    this.#stopping ??= this.#joined.runtime.stop().finally(() => {
      [this.#joined, this.#stopping] = [null, null];
    });
    return await this.#stopping;
  }
}
