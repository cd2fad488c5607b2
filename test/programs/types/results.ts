/** Results that JSON can hold. types.test.ts replaces each of a few with one that it cannot. */

import { defineHandler } from 'threadkeeper/plugin';
import { defineJob, defineWorkflow, type ProvidedContext } from 'threadkeeper/workflow';

interface Order {
  readonly at: Date;
  readonly id: string & { readonly brand: 'order' };
  readonly note?: string | null;
  readonly parts: readonly Order[];
  readonly sums: Record<string, readonly [number, unknown]>;
}
type Json = string | number | boolean | null | Json[] | { [name: string]: Json };

declare const order: Order;
declare const json: Json;
declare function query(): Promise<{ command: string; rowCount: number | null; oid: number; fields: []; rows: Order[] }>;

export const jobs = [
  defineJob({ name: 'status', run: async () => (await fetch('/job')).status }),
  defineJob({ name: 'rows', run: async () => (await query()).rows }),
  defineJob({ name: 'nested', run: ({ data }) => ({ data, orders: [{ order, tags: ['job'] }] }) }),
  defineJob({ name: 'json', run: () => json }),
  defineJob({ name: 'parsed', run: () => JSON.parse('1') }),
  defineJob({ name: 'url', run: () => new URL('https://example.com') }),
  defineJob({ name: 'nothing', async run() {} }),
  defineJob({ name: 'added elsewhere' }),
];

export const workflow = defineWorkflow({
  name: 'workflow',
  async run(_, context) {
    const status: number = await context.step('status', async () => (await fetch('/step')).status);
    await context.step('cents', ({ attempt }) => ({ attempt, cents: 1 }));
    return { status, same: await timed(context, async () => order), tags: ['workflow'] };
  },
});

export const handler = defineHandler({
  name: 'handler',
  state: true,
  tasks: true,
  create: () => ({ handle() {}, runTask: async () => (await fetch('/task')).status }),
});

/** A generic helper cannot be checked, and still compiles. */
function timed<Result>({ step }: ProvidedContext, work: () => Promise<Result>) {
  return step('timed', work);
}

export function jobOf<Result>(name: string, run: () => Promise<Result>) {
  return defineJob({ name, run });
}
