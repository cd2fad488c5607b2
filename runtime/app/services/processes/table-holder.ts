/**
 * Lets an erase call a web process that has SQL tables. It is no member, because it takes no work, but its file has the keys' bytes.
 * So it lists itself apart from the members, for the time of a session, and responds to that one call.
 */

import { messageOf } from '../../../../core/kit/errors.ts';
import type { ClientOptions, ObservableClient } from '../../../client/index.ts';
import { persist } from '../../../client/recipes/persist.ts';
import { unlessExists } from '../../../client/requests/unless-absent.ts';
import { seedZnodes } from '../../../events/shared/client-znodes.ts';
import { SYSTEM_SEAMS } from '../../../events/shared/seams.ts';
import type { Log } from '../../../kit/logger.ts';
import { untilAborted } from '../../../kit/race-abort.ts';
import { pauseAfter } from '../../../kit/retry.ts';
import { sharedAbort, sharedSignal } from '../../../kit/shared-abort.ts';
import { makeProcessId, ownFacts, SESSION_TIMEOUT_MS, TABLE_HOLDERS_PATH } from '../health/process-facts.ts';
import { sessionEnd } from './membership.ts';
import { CALLS_PATH, openInbox, ProcessCalls } from './process-calls.ts';
import { Sealer } from './sealing.ts';

interface HolderOptions {
  readonly connect: (options: ClientOptions) => ObservableClient;
  /** @returns false if the tables have closed before they were done */
  readonly eraseRows: () => Promise<boolean>;
  readonly log: Log;
}

interface Session {
  readonly client: ObservableClient;
  readonly ended: AbortSignal;
}

export class TableHolder {
  readonly #options: HolderOptions;
  readonly #closing = sharedAbort();
  #running: Promise<void> | null = null;

  constructor(options: HolderOptions) {
    this.#options = options;
  }

  /** Resolves once an erase can find this process. @throws the signal's reason; EnsembleError NO_AUTH … */
  async join(signal: AbortSignal): Promise<void> {
    this.#running = this.#stay(await this.#enter(sharedSignal(signal, this.#closing.signal)));
  }

  async leave(): Promise<void> {
    this.#closing.abort(new Error('the process leaves'));
    await this.#running;
  }

  /** Joins again whenever a session ends. */
  async #stay(first: Session): Promise<void> {
    for (let session: Session | null = first; session !== null; session = await this.#enterAgain()) {
      await untilAborted(session.ended);
      await session.client.close();
    }
  }

  async #enterAgain(): Promise<Session | null> {
    const { signal } = this.#closing;
    for (let failures = 1; !signal.aborted; failures += 1) {
      try {
        return await this.#enter(signal);
      } catch (error) {
        if (failures === 1 && !signal.aborted) this.#warn(error);
        await pauseAfter(failures, SYSTEM_SEAMS, signal).catch(() => {}); // the loop looks at the signal
      }
    }
    return null;
  }

  /** Each session has its own id, so the znodes of a lost one are never in its way. */
  async #enter(signal: AbortSignal): Promise<Session> {
    const client = this.#options.connect({ sessionTimeoutMs: SESSION_TIMEOUT_MS });
    const [id, sealer, ended] = [makeProcessId(), new Sealer(), sharedSignal(this.#closing.signal, sessionEnd(client))];
    const facts = JSON.stringify(ownFacts(id, sealer.publicKey));
    const list = () => client.create(`${TABLE_HOLDERS_PATH}/${id}`, facts, { mode: 'ephemeral' });
    try {
      await seedZnodes(() => client, { [TABLE_HOLDERS_PATH]: '', [CALLS_PATH]: '' }, sharedSignal(signal, ended));
      await openInbox(client, id);
      await persist(client, list).catch(unlessExists);
    } catch (error) {
      await client.close();
      throw error;
    }
    const warn = (error: unknown): void => {
      if (!ended.aborted) this.#warn(error);
    };
    new ProcessCalls({ client, sealer, callee: { id, respond: this.#options.eraseRows }, ended, warn }).serve();
    return { client, ended };
  }

  #warn(error: unknown): void {
    this.#options.log('warn', `an erase may not reach the SQL tables of this process: ${messageOf(error)}`);
  }
}
