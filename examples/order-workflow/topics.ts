/** The topic of orders. The key of an event is its order. */

import { defineTopic } from 'threadkeeper/plugin';
import { z } from 'zod';

const Order = z.object({ item: z.string().min(1), cents: z.int().positive() });
export type Order = z.infer<typeof Order>;

export const orders = defineTopic('orders', Order, { reply: z.object({ tracking: z.string() }) });
