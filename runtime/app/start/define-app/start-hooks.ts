/**
 * Calls of an app while its start is in a plugin's hook. Calls wait for the start, so one that the hook awaits would never end. The
 * runtime that is starting serves it, if it can. Otherwise the log names the cause at once. We don't refuse the call, because the hook
 * may be racing it against a timer, which looks the same.
 *
 * The same goes for a module's top level on a handler thread, because the start waits for that import too.
 */

import type { Log } from '../../../kit/logger.ts';
import { awaitingModule, type GetZnode, isAwaitedByHook, phases } from '../../../kit/plugin-phases.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import type { AppHost } from './definition.ts';

const WARN_AFTER_MS = 2000;
const FIX = "Only get and set work in those hooks. Don't await other calls there, or make them after app.start()";
const IMPORT_FIX =
  "Only start and get work there. Put other calls under if (isMainThread), or into your program's main file";

export class StartHookCalls {
  readonly #host: () => Promise<AppHost>;
  readonly #log: Log;
  #isWatching = false;

  constructor(host: () => Promise<AppHost>, log: Log) {
    this.#host = host;
    this.#log = log;
  }

  /** @param early  for a call that needs only the ensemble */
  async make<Result>(call: () => Promise<Result>, early?: (runtime: Runtime) => Promise<Result>): Promise<Result> {
    const runtime = (await isAwaitedByHook()) ? (await this.#host()).runtimeInHook : undefined;
    if (runtime === undefined) return await call();
    if (early !== undefined) return await early(runtime);
    this.#log('error', `a hook awaits a call of the app, whose start waits for the hooks init and start. ${FIX}`);
    return await call();
  }

  /** While a thread imports its file. @param read  for a call that only reads a znode */
  async makeInImport<Result>(call: () => Promise<Result>, read?: (get: GetZnode) => Promise<Result>): Promise<Result> {
    const module = await awaitingModule();
    if (phases.isOwnThread === true && module !== undefined && read === undefined)
      throw new Error(
        `the top level of ${module} awaits a call of the app, which each thread would repeat. ${IMPORT_FIX}`,
      );
    const holdsUpStart = module !== undefined && (await (await this.#host()).isParentStarting?.());
    if (!holdsUpStart) return await call();
    if (read !== undefined && phases.handlerGet !== undefined) return await read(phases.handlerGet);
    this.#log(
      'error',
      `the top level of ${module} awaits a call of the app, whose start waits until a worker thread has imported it. ${IMPORT_FIX}`,
    );
    return await call();
  }

  /** A hook may wait for a call in a way that we cannot see, as with `firstValueFrom`. Or it is just slow. */
  warnIfHeldUp(): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    const check = async (): Promise<void> => {
      const host = await this.#host().catch(() => null); // the call has the error
      if (host?.runtimeInHook === undefined) this.#isWatching = false;
      else this.#log('warn', `calls wait for the app's start, which waits for a plugin's hook init or start. ${FIX}`);
    };
    setTimeout(check, WARN_AFTER_MS).unref();
  }
}
