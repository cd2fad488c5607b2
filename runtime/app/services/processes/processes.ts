/**
 * Coordinates the processes that run the same configuration on one external ensemble. They share the generators, pauses
 * and configuration changes through znodes:
 *
 *     /threadkeeper/processes/<name>    each process: see `ProcessFacts`
 *     /threadkeeper/elections-<format>  the election for each generator (generator-elections.ts)
 *     /threadkeeper/paused              paused pipelines (lifecycle/pauses.ts)
 *     /threadkeeper/reprocessed         the rounds of reprocessed pipelines (lifecycle/rounds.ts)
 *     /threadkeeper/calls               calls from one to another (process-calls.ts)
 *     /threadkeeper/table-holders       web processes that an erase has to call (table-holder.ts)
 *     /threadkeeper/write-pause         the last pause of writes for a growth (outside-writes.ts)
 *     /threadkeeper/config/applied      the configuration (live-config/)
 *
 * Each membership lasts for one session (membership.ts). When a session is lost, the process joins again.
 */

import type { Neighbours } from '../../../../core/hooks/steps.ts';
import type { ClientOptions, ObservableClient } from '../../../client/index.ts';
import { seedZnodes } from '../../../events/shared/client-znodes.ts';
import { SYSTEM_SEAMS } from '../../../events/shared/seams.ts';
import type { GroupProcesses } from '../../../events/topics.ts';
import { wallMs } from '../../../kit/clock.ts';
import type { Log } from '../../../kit/logger.ts';
import { untilAborted } from '../../../kit/race-abort.ts';
import { pauseAfter } from '../../../kit/retry.ts';
import { sharedAbort, sharedSignal } from '../../../kit/shared-abort.ts';
import type { SharingNames } from '../../../pipelines/base/config/sharing.ts';
import { PAUSED_PATH } from '../../../pipelines/lifecycle/pauses.ts';
import { ROUNDS_PATH } from '../../../pipelines/lifecycle/rounds.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import { APPLIED_PATH } from '../../config/live/config-history.ts';
import type { LiveConfig } from '../../config/live/live-config.ts';
import {
  machineName,
  makeProcessId,
  ownFacts,
  PROCESSES_PATH,
  parseFacts,
  SESSION_TIMEOUT_MS,
} from '../health/process-facts.ts';
import { generatorName } from './generator-elections.ts';
import { Membership, type SharedWork, sessionEnd, takeName } from './membership.ts';
import { CALLS_PATH, openInbox, type ProcessCalls, type Respond } from './process-calls.ts';
import { Sealer } from './sealing.ts';

/** How long this process leaves a generator to others after it could not make it. */
const UNABLE_MS = 60_000;

interface ProcessesOptions {
  /** Makes clients of the ensemble. */
  readonly connect: (options: ClientOptions) => ObservableClient;
  /** Null: the name of the machine. A number is added if another process has that name. */
  readonly name: string | null;
  readonly log: Log;
  readonly respond: Respond;
}

/** The parts of this process that follow the others. */
interface SharedParts {
  readonly pipelines: Pipelines;
  readonly liveConfig: Pick<LiveConfig, 'follow'>;
}

export class Processes {
  readonly #options: ProcessesOptions;
  readonly #machine = machineName();
  readonly #id = makeProcessId();
  readonly #closing = sharedAbort();
  /** Generators that could not be made here, with the timers for the next attempt. */
  readonly #unable = new Map<string, NodeJS.Timeout>();
  readonly #standbySince = new Map<string, number>();
  readonly #goneListeners = new Set<(id: string) => void>();
  #name: string;
  #hasResigned = false;
  #pipelines: Pipelines | null = null;
  #work: SharedWork | null = null;
  #membership: Membership | null = null;
  #running: Promise<void> | null = null;

  constructor(options: ProcessesOptions) {
    this.#options = options;
    this.#name = options.name ?? this.#machine;
  }

  /** Names for the pipelines. */
  get names(): SharingNames {
    const neighbours: Neighbours = {
      ownId: this.#id,
      onGone: (listener) => {
        this.#goneListeners.add(listener);
        return () => this.#goneListeners.delete(listener);
      },
      isRunning: (process) => this.#membership?.processes.some(({ id }) => id === process) ?? true,
    };
    const isAlone = (): boolean => {
      const all = this.#membership?.processes ?? [];
      return all.length > 0 && all.every(({ id }) => id === this.#id);
    };
    return { process: this.#name, machine: this.#machine, neighbours, isAlone };
  }

  get forGroups(): GroupProcesses {
    return { ownId: this.#id, readIds: readProcessIds };
  }

  /** Resolves once the others can see this process. @throws the signal's reason; EnsembleError NO_AUTH … */
  async join(signal: AbortSignal): Promise<void> {
    const first = await this.#enter(sharedSignal(signal, this.#closing.signal));
    this.#membership = first;
    this.#running = this.#run(first);
  }

  /** Starts sharing: takes generators, and follows pauses and configuration changes of other processes. */
  share({ pipelines, liveConfig }: SharedParts): void {
    this.#pipelines = pipelines;
    this.#work = {
      pipelines: pipelines.lifecycle,
      followed: {
        [PAUSED_PATH]: (data) => pipelines.lifecycle.followPauses(data),
        [ROUNDS_PATH]: (data) => pipelines.maintenance.followRounds(data),
        [APPLIED_PATH]: (data) => void liveConfig.follow(data),
      },
      standbySince: (generator) => this.#standbySince.get(generator) ?? wallMs(),
      onFailure: (generator, error) => this.#onFailure(generator, error),
    };
    this.#membership?.share(this.#work);
    this.update();
  }

  /** Call it after the pipelines of this process have changed. */
  update(): void {
    if (this.#pipelines === null) return;
    const generators = this.#generators;
    for (const generator of this.#standbySince.keys()) {
      if (!generators.includes(generator)) this.#standbySince.delete(generator);
    }
    for (const generator of generators) {
      if (!this.#standbySince.has(generator)) this.#standbySince.set(generator, wallMs());
    }
    this.#membership?.tell(
      generators,
      this.#pipelines.config.pipelines.map(({ name }) => name),
    );
  }

  /** @throws Error without a session */
  get calls(): ProcessCalls {
    return this.#present.calls;
  }

  /** Stops the generators, so that others take them over immediately. It remains a member. */
  async resign(): Promise<void> {
    this.#hasResigned = true;
    await this.#membership?.stopGenerators();
    this.update();
  }

  /** Idempotent. */
  async leave(): Promise<void> {
    this.#closing.abort(new Error('the process leaves'));
    for (const timer of this.#unable.values()) clearTimeout(timer);
    await this.#running;
  }

  get #present(): Membership {
    if (this.#membership === null)
      throw new Error('this process has no session with the ensemble that it shares with others');
    return this.#membership;
  }

  get #generators(): readonly string[] {
    return [...(this.#pipelines?.sharedGenerators ?? [])]
      .map(([pipeline, instances]) => generatorName(pipeline, instances === 'one' ? null : this.#machine))
      .filter((generator) => !this.#hasResigned && !this.#unable.has(generator));
  }

  /** Joins again whenever a session ends. */
  async #run(first: Membership): Promise<void> {
    const { signal } = this.#closing;
    for (let membership: Membership | null = first; membership !== null;) {
      await untilAborted(membership.ended);
      this.#membership = null;
      await membership.end();
      membership = signal.aborted ? null : await this.#enterAgain();
      this.#membership = membership;
      if (this.#work === null) continue;
      membership?.share(this.#work);
      this.update();
    }
  }

  async #enterAgain(): Promise<Membership | null> {
    const { signal } = this.#closing;
    for (let failures = 1; !signal.aborted; failures += 1) {
      try {
        return await this.#enter(signal);
      } catch (error) {
        if (signal.aborted) break;
        if (failures === 1) this.#warn(`cannot join the other processes: ${String(error)}`);
        await pauseAfter(failures, SYSTEM_SEAMS, signal).catch(() => {}); // the loop looks at the signal
      }
    }
    return null;
  }

  async #enter(signal: AbortSignal): Promise<Membership> {
    const client = this.#options.connect({ sessionTimeoutMs: SESSION_TIMEOUT_MS });
    const sealer = new Sealer();
    try {
      const znodes = { [PROCESSES_PATH]: '', [CALLS_PATH]: '', [PAUSED_PATH]: '[]' };
      await seedZnodes(() => client, znodes, sharedSignal(signal, sessionEnd(client)));
      await openInbox(client, this.#id);
      this.#name = await takeName(client, this.#options.name ?? this.#machine, ownFacts(this.#id, sealer.publicKey));
    } catch (error) {
      await client.close();
      throw error;
    }
    return new Membership({
      client,
      name: this.#name,
      id: this.#id,
      sealer,
      respond: this.#options.respond,
      closing: this.#closing.signal,
      warn: (text) => this.#warn(text),
      onGone: ({ id }) => {
        for (const listener of this.#goneListeners) listener(id);
      },
    });
  }

  /** Other processes may succeed, because a file or package may exist only on their machine. */
  #onFailure(generator: string, error: unknown): void {
    this.#warn(`generator of ${generator}: ${String(error)}; left to other processes for ${UNABLE_MS / 1000} s`);
    const tryAgain = (): void => {
      this.#unable.delete(generator);
      this.update();
    };
    this.#unable.set(generator, setTimeout(tryAgain, UNABLE_MS).unref());
    this.update();
  }

  #warn(text: string): void {
    this.#options.log('warn', text);
  }
}

/** Reads the znodes, because a membership's list may still be incomplete. */
const readProcessIds: GroupProcesses['readIds'] = async (znodes) => {
  const names = await znodes.children(PROCESSES_PATH);
  const found = await Promise.all(names.map((name) => znodes.read(`${PROCESSES_PATH}/${name}`)));
  return names.flatMap((name, at) => parseFacts(name, found[at]?.data ?? null)?.id ?? []);
};
