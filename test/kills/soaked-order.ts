/** The workflow of the `workflows` soak, in four versions, its child, and a handler that notes a topic's events in the ledger. */

import { randomUUID } from 'node:crypto';
import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { defineHandler, NonRetryableError, type Plugin } from '../../core/hooks/index.ts';
import { defineWorkflow, type StepCall } from '../../plugins/workflow/index.ts';
import { unchecked } from '../support/unchecked.ts';

export interface LedgerLine {
  readonly key: string;
  /** A step's name, `undo` and that name, or a topic's name. */
  readonly what: string;
  readonly id: string;
  /** Unique for each execution of a step. An undo has the one that it was given. */
  readonly nonce?: string | undefined;
  readonly text?: string;
}

export type Fate = 'done' | 'cancel' | 'timeout' | 'refused' | 'retried';

/** Each inner list runs side by side. The versions add `audit`, reorder the steps, and drop `audit` again. */
const VERSIONS = [
  [['reserve'], ['charge', 'invoice']],
  [['reserve'], ['audit'], ['charge', 'invoice']],
  [['audit'], ['charge', 'invoice'], ['reserve']],
  [['charge', 'invoice'], ['reserve']],
];

const note = (line: LedgerLine): void => appendFileSync('ledger', `${JSON.stringify(line)}\n`);

const order = defineWorkflow({
  name: 'soaked-order',
  startOn: 'placed',
  cancelOn: 'cancelled',
  version: Number(process.env.ORDER_VERSION ?? 1),
  retry: { delayMs: 20, attempts: 20 },
  async run({ data }, { key, version, step, sleep, waitFor, emit, call }) {
    const nonces: Record<string, string> = {};
    const work = async (what: string): Promise<void> => {
      const action = async ({ id, attempt }: StepCall): Promise<string> => {
        if (what === 'ship' && data === 'refused') throw new NonRetryableError('refused');
        if (what === 'charge' && attempt === 1 && key.endsWith('3')) throw new Error('busy');
        const nonce = randomUUID();
        note({ key, what, id, nonce });
        // A kill should often come between an effect and its commit.
        await delay(20);
        return nonce;
      };
      nonces[what] = await step(what, action, {
        undo: (nonce, { id }) => note({ key, what: `undo ${what}`, id, nonce }),
      });
    };
    for (const group of VERSIONS[(version - 1) % VERSIONS.length] ?? []) await Promise.all(group.map(work));
    const approval = await waitFor('approved', { timeoutMs: data === 'timeout' ? 300 : 86_400_000 });
    if (approval === undefined) throw new NonRetryableError('not approved in time');
    await sleep('grace', 200);
    const packed = await call('pack', 'packing', { type: 'pack', partitionkey: key, data });
    if (packed !== key) throw new Error(`it got the reply of ${packed}`);
    await work('ship');
    emit('shipped', 'shipped', { type: 'shipped', partitionkey: key });
    return nonces;
  },
});

const packing = defineWorkflow({
  name: 'packing',
  startOn: 'pack',
  retry: { attempts: 1 },
  run: ({ data }, { key, step }) =>
    step('pack', () => {
      if (data === 'retried' && !existsSync(`fixed-${key}`)) throw new Error('not packed');
      return key;
    }),
});

const noting = defineHandler({
  name: 'noting',
  create: () => ({
    handle({ data }, { topic, key, partition, offset }) {
      const { event, cause } = unchecked<{ event?: { partitionkey?: string }; cause?: { message: string } }>(
        data ?? {},
      );
      note({
        key: event?.partitionkey ?? key ?? '',
        what: topic,
        id: `${partition}/${offset}`,
        ...(cause && { text: cause.message }),
      });
    },
  }),
});

export default {
  name: 'soaked-order',
  apply(host) {
    for (const plugin of [order, packing, noting]) plugin.apply(host);
  },
} satisfies Plugin;
