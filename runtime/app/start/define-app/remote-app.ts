/** `defineApp({ remote })`: the app as a client of a worker on another machine. It loads none of the runtime's code. */

import { setTimeout as pause } from 'node:timers/promises';
import type { RequestOptions } from '../../../../core/events/results/reply.ts';
import type { EventInitOf, ReplyOf, TopicRef } from '../../../../core/hooks/topic-definition.ts';
import { hasCode } from '../../../../core/kit/errors.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { createLog, type Log } from '../../../kit/logger.ts';
import { RuntimeConnectionError } from '../../calls/link/http-link.ts';
import { routeOf } from '../../calls/operations/table.ts';
import { linkTo, RemoteRuntime } from '../../calls/remote/remote-runtime.ts';
import { onStopSignal } from '../../services/signals/stop-signals.ts';
import { type AppHost, type AppOptions, apps, type Definition } from './definition.ts';
import { guestHooks } from './guest-hooks.ts';

/** How long a start waits for the worker. The web server should come up without it. */
const HELLO_MS = 3000;
/** How long a stop waits for calls. */
const CALLS_MS = 10_000;
const POLL_MS = 5;

/** Evaluations for one worker share their connections. */
export function hostOf({ options }: Definition): AppHost {
  const { byDataDir } = apps();
  const name = JSON.stringify([options.remote?.url, options.remote?.password]);
  const host = byDataDir.getOrInsertComputed(name, () => new RemoteApp(options));
  return host;
}

class WorkerClient extends RemoteRuntime {
  /** As in the worker, a request outlasts a restart and takes effect once. */
  override request<Topic extends TopicRef>(
    topic: Topic,
    event: EventInitOf<Topic>,
    options: RequestOptions = {},
  ): Promise<ReplyOf<Topic>> {
    return super.request(topic, event, { ...options, onDuplicate: 'reply' });
  }
}

class RemoteApp implements AppHost {
  readonly #options: AppOptions;
  readonly #log: Log;
  #client: WorkerClient | null = null;
  /** A stopped client, while its consumers and its locks finish. Their work may still call. */
  #finishing: WorkerClient | null = null;
  #hello: Promise<unknown> | null = null;
  #offSignals = (): void => {};
  #stopping: Promise<boolean> = Promise.resolve(true);
  /** The evaluations up to this number don't start a stopped app by a call. */
  #lastStopped = 0;

  constructor(options: AppOptions) {
    this.#options = options;
    this.#log = options.log ?? createLog('client');
  }

  get isRunning(): boolean {
    return this.#client !== null;
  }

  async lastEditMs(): Promise<number> {
    return await (await import('./source-edits.ts')).lastEditMs(this.#options.cwd ?? process.cwd());
  }

  async runtimeFor({ number }: Definition): Promise<RemoteRuntime> {
    if (this.#client !== null || number > this.#lastStopped) return this.#open();
    if (this.#finishing !== null) return this.#finishing;
    throw new RuntimeConnectionError('CLOSED', 'the app has stopped: call app.start() to run it again');
  }

  async start(): Promise<void> {
    this.#open();
    await this.#hello?.catch((error: unknown) => {
      if (hasCode(error, 'REFUSED') || hasCode(error, 'CLOSED')) throw error;
      const { origin } = new URL(this.#options.remote?.url ?? '');
      this.#log('warn', `the worker at ${origin} does not respond yet (is ensemble.ui set there?): calls wait for it`);
    });
  }

  stop(): Promise<boolean> {
    const client = this.#client;
    [this.#client, this.#hello, this.#lastStopped] = [null, null, apps().evaluations];
    if (client !== null) this.#stopping = this.#close(client).finally(this.#offSignals);
    return this.#stopping;
  }

  async #close(client: WorkerClient): Promise<boolean> {
    this.#finishing = client;
    const finished = await Promise.all([client.consumers.finish('all'), client.coordination.interrupt()]);
    if (this.#finishing === client) this.#finishing = null;
    await closeWhenIdle(client);
    return finished.every(Boolean);
  }

  /** The host is shutting down. Its calls are still served, and other processes take over what it would go on doing. */
  #windDown(): void {
    void this.#client?.consumers.finish('work');
    this.#client?.coordination.resign();
  }

  #open(): WorkerClient {
    const { remote, connectTimeoutMs, signals } = this.#options;
    const log = this.#log;
    if (this.#client === null) {
      this.#client = new WorkerClient(linkTo(remote?.url ?? '', { ...remote, connectTimeoutMs, log }), log);
      this.#client.consumers.guestHooks = guestHooks(this.#options.plugins, log);
      if (signals !== false)
        this.#offSignals = onStopSignal({
          log,
          hasWork: async () => this.#client?.consumers.areBusy() === true,
          isAwaited: () => (this.#client?.link.pending ?? 0) > 0,
          windDown: () => this.#windDown(),
          stop: async () => void (await this.stop()),
        });
    }
    // Also without `start`: only after a read can the link tell the worker's stop from a crash.
    if (this.#hello === null) {
      this.#hello = this.#client.link.call(routeOf('hello'), '{}', { signal: AbortSignal.timeout(HELLO_MS) });
      this.#hello.catch(() => (this.#hello = null));
    }
    return this.#client;
  }
}

async function closeWhenIdle(client: RemoteRuntime): Promise<void> {
  const endMs = monotonicMs() + CALLS_MS;
  do await pause(POLL_MS);
  while (client.link.pending > 0 && monotonicMs() < endMs);
  await client.close();
}
