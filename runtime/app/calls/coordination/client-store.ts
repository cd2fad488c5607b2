/** The tree of a running process, through its own client. */

import type { PluginLog } from '../../../../core/hooks/steps.ts';
import { isOutcome } from '../../../../core/kit/errors.ts';
import { parentOf } from '../../../../core/kit/path.ts';
import type { ObservableClient } from '../../../client/observable-client.ts';
import { compareAndSet } from '../../../client/recipes/compare-and-set.ts';
import { createMissing } from '../../../client/recipes/parents.ts';
import { unlessAbsent } from '../../../client/requests/unless-absent.ts';
import { SYSTEM_SEAMS } from '../../../events/shared/seams.ts';
import { subjectOf } from '../../../events/shared/values/kept-texts.ts';
import { ValueWriter } from '../../../events/shared/values/value-writer.ts';
import { parentsOf } from '../../../events/shared/znodes.ts';
import { isRetryable, retry } from '../../../kit/retry.ts';
import { Observable } from '../../../kit/rxjs.ts';
import { NEVER } from '../../../kit/shared-abort.ts';
import type { ZnodeStore } from '../operations/znode-host.ts';

/** @param client  returns a new client once the last one has lost its session */
export function clientStore(client: () => ObservableClient, log: PluginLog): ZnodeStore {
  const passes = (error: unknown): boolean => isRetryable(error) && client().state !== 'closed';
  const patiently = <Result>(call: () => Promise<Result>, signal = NEVER): Promise<Result> =>
    retry(call, { time: SYSTEM_SEAMS, signal, passes });
  return {
    async read(path, signal) {
      const read = () => unlessAbsent(client().getData(path, { linearizable: true, signal }));
      const found = await patiently(read, signal).catch((error: unknown) => {
        // If /threadkeeper belongs to somebody else, writers have warned that they keep no texts.
        if (isOutcome(error, 'NO_AUTH') && subjectOf(path) !== null) return null;
        throw error;
      });
      return found === null ? { type: 'absent', path, data: null, stat: null } : { type: 'present', path, ...found };
    },

    async write({ path, text, version, isTyped }, signal) {
      const parent = await patiently(() => client().exists(parentOf(path), { linearizable: true, signal }), signal);
      // The recipe would create the parents as containers.
      if (parent === null) for (const one of parentsOf(path)) await createMissing(client(), one, { signal });
      const writer = new ValueWriter(client(), { warn: (line) => log.warn(line), typed: isTyped ? text : undefined });
      try {
        await compareAndSet(client(), { path, data: text, version, acl: undefined, signal, writer });
        return true;
      } catch (error) {
        if (version !== undefined && isOutcome(error, 'BAD_VERSION', 'NODE_EXISTS', 'NO_NODE')) return false;
        throw error;
      }
    },

    watch: (path) =>
      new Observable((subscriber) => {
        const error = (cause: unknown): void => {
          if (isOutcome(cause, 'SESSION_EXPIRED')) follow();
          else subscriber.error(cause);
        };
        const observer = { next: subscriber.next.bind(subscriber), error, complete: () => subscriber.complete() };
        const follow = (): void => subscriber.add(client().watch$(path).subscribe(observer));
        follow();
      }),
  };
}
