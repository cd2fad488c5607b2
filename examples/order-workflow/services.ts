/** Stand-ins for a warehouse and a bank, which print what they do. Real ones must accept a repeated call, and an undo of nothing. */

import { setTimeout } from 'node:timers/promises';
import type { Order } from './topics.ts';

export const warehouse = {
  reserve: async (order: string, { item }: Order) => console.log(`reserved ${item} for ${order}`),
  release: async (order: string) => console.log(`released the goods of ${order}`),
  recall: async (order: string) => console.log(`recalled the parcel of ${order}`),
  async ship(order: string, signal: AbortSignal) {
    await setTimeout(10, undefined, { signal });
    console.log(`shipped ${order}`);
    return { tracking: `parcel-${order}` };
  },
};

export const bank = {
  charge: async (idempotencyKey: string, { cents }: Order) =>
    console.log(`charged ${cents} cents as ${idempotencyKey}`),
  refund: async (idempotencyKey: string) => console.log(`refunded ${idempotencyKey}`),
};
