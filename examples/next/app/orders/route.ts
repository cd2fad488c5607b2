/** Starts an order's workflow, and responds with its result. The same id gets the same result again. */

import { app } from '@/lib/jobs';
import { orders } from '@/lib/order';

export async function POST(request: Request) {
  const { id, item } = await request.json();
  const { parcel } = await app.request(orders, { type: 'placed', partitionkey: id, data: { item } });
  return Response.json({ parcel });
}
