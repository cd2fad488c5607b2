/** Starts an order's workflow, and responds with its result. The same id gets the same result again. */

import { runsOf } from 'threadkeeper/workflow';
import { app } from '@/lib/jobs';
import { order } from '@/lib/order';

export async function POST(request: Request) {
  const { id, item } = await request.json();
  await runsOf(app, order).start({ item }, { key: id });
  return Response.json(await runsOf(app, order).result(id));
}
