/** The shop's topics. Each definition gives the types for publishing, handling and replying, and checks the data at run time. */

import { defineTopic } from 'threadkeeper/plugin';
import { z } from 'zod';

const Command = z.discriminatedUnion('action', [
  z.object({ action: z.literal('place'), order: z.string().min(1), cents: z.int().positive() }),
  z.object({ action: z.literal('pay'), order: z.string().min(1) }),
]);

const Receipt = z.object({ order: z.string(), status: z.enum(['open', 'paid', 'unknown']), cents: z.int() });

/** The key of an event is its customer. */
export const orders = defineTopic('orders', Command, { reply: Receipt });
export const mail = defineTopic('mail', z.union([z.object({ text: z.string() }), z.object({ address: z.string() })]));
