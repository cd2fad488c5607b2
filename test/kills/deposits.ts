/** A pipeline that counts deposits by key. An event that counts twice, or never, shows in a balance. */

import { defineHandler } from '../../core/hooks/index.ts';

export const KEYS = ['a', 'b', 'c', 'd'];

interface Changes {
  readonly name?: string;
  readonly formerly?: string;
  readonly concurrency?: number;
}

const account = defineHandler<undefined, number>({
  name: 'account',
  state: true,
  create: () => ({
    handle({ type }, { state = 0 }) {
      if (type === 'read') return { reply: state };
      // An emitted event needs a transaction, so both kinds of commits alternate.
      const events = type === 'announced' ? [{ topic: 'news', event: { type } }] : [];
      return { state: state + 1, events };
    },
  }),
});

export function depositPipelines({ concurrency = 4, ...names }: Changes = {}) {
  return [
    { name: 'account', topic: 'deposits', handler: { use: account, threads: 0, concurrency }, ...names },
    { name: 'news', topic: 'news' },
  ];
}

export function depositConfig(dataDir: string, changes?: Changes) {
  return {
    ensemble: { replicas: 1, clientPort: 0, dataDir },
    propagator: 'log',
    topics: { deposits: { partitions: 2 } },
    pipelines: depositPipelines(changes),
  };
}

interface Caller {
  request(
    topic: string,
    event: { type: string; partitionkey: string },
    options: { timeoutMs: number },
  ): Promise<unknown>;
}

/** One for each key. `read` returns the balances, after all earlier events. */
export function requestAll(caller: Caller, type: 'deposit' | 'announced' | 'read'): Promise<unknown[]> {
  return Promise.all(
    KEYS.map((partitionkey) => caller.request('deposits', { type, partitionkey }, { timeoutMs: 120_000 })),
  );
}
