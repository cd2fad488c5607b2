/** Makes the runtime of `threadkeeper start` known to `defineApp`. The code that serves it loads only if a plugin asks (command-app.ts). */

import type { Log } from '../../../kit/logger.ts';
import type { LoadedConfig } from '../../config/load.ts';
import type { Start } from '../join/succession.ts';
import type { OpenedRuntime } from '../start-runtime.ts';
import type { CommandApp } from './command-app.ts';
import { apps, type Command, type Definition, isOnDisk, tellThreads } from './definition.ts';

export class CommandHost {
  readonly #log: Log;
  #app: Promise<CommandApp> | null = null;
  #isEnding = false;

  constructor(log: Log) {
    this.#log = log;
  }

  /** Call it before any plugin loads. @returns what `opening` resolves with */
  async offer(start: Start, opening: Promise<OpenedRuntime | null>): Promise<OpenedRuntime | null> {
    const command: Command = { start, opening, opened: null, log: this.#log };
    const { dataDir } = start.loaded.config.ensemble;
    if (isOnDisk(start.loaded)) tellThreads(dataDir, { joinedAt: dataDir, isCommand: true });
    apps().commandsApp = (loaded, definition) => {
      if (!isSameApp(start, loaded, definition)) return undefined;
      this.#app ??= this.#load(command, definition);
      return this.#app;
    };
    command.opened = await opening;
    return command.opened;
  }

  /** Like `Runtime.stop`. */
  async stop({ runtime }: OpenedRuntime): Promise<boolean> {
    this.#isEnding = true;
    if (this.#app !== null) await (await this.#app).endProcess();
    return await runtime.stop();
  }

  async #load(command: Command, definition: Definition): Promise<CommandApp> {
    const app = new (await import('./command-app.ts')).CommandApp(command, definition);
    if (this.#isEnding) await app.endProcess();
    return app;
  }
}

/** Without a data directory, a plugin may run another app beside ours. It is ours only if it would run just the same. */
function isSameApp({ loaded: own, start }: Start, other: LoadedConfig, { options }: Definition): boolean {
  const [ours, theirs] = [own.config.ensemble, other.config.ensemble];
  if (ours.dataDir !== theirs.dataDir || ours.inMemory !== theirs.inMemory || ours.connect !== theirs.connect)
    return false;
  if (isOnDisk(own)) return true;
  const hasOwnParts = [options.config, options.handlers, options.plugins].some((part) => part !== undefined);
  return !hasOwnParts && own.file === other.file && start.pipelines !== false;
}
