/** The web server: it takes calls and plans, and sends each customer's month to the browser as server-sent events. */

import { readFileSync } from 'node:fs';
import { Hono } from 'hono';
import { bodyLimit } from 'hono/body-limit';
import { HTTPException } from 'hono/http-exception';
import { streamSSE } from 'hono/streaming';
import { fromEvent, takeUntil } from 'rxjs';
import { type App, EventDataError } from 'threadkeeper';
import { meter } from './meter.ts';
import { type Call, calls, type Plan, plans } from './topics.ts';

const PAGE = readFileSync(new URL('page.html', import.meta.url), 'utf8');

export function routesOf(app: App) {
  return new Hono()
    .use(bodyLimit({ maxSize: 500_000 }))
    .get('/', (c) => c.html(PAGE))
    .post('/customers/:customer/plans', async (c) => {
      await app.publish(plans, { type: 'plan', partitionkey: c.req.param('customer'), data: await c.req.json<Plan>() });
      return c.body(null, 202);
    })
    .post('/customers/:customer/calls', async (c) => {
      const partitionkey = c.req.param('customer');
      const reported = [await c.req.json<Call | Call[]>()].flat();
      await app.publish(
        calls,
        reported.map((data) => ({ type: 'call', partitionkey, data })),
      );
      return c.body(null, 202);
    })
    .get('/customers/:customer/hours', async (c) =>
      c.json(await app.historyOf(meter.kept('hourly'), c.req.param('customer'), { reverse: true, limit: 31 * 24 })),
    )
    .get('/customers/:customer/months', async (c) => c.json(await app.historyOf(meter, c.req.param('customer'))))
    .get('/months', (c) =>
      streamSSE(c, (stream) =>
        app
          .states$(meter)
          .pipe(takeUntil(fromEvent(c.req.raw.signal, 'abort')))
          .forEach((change) => void stream.writeSSE({ data: JSON.stringify(change) })),
      ),
    )
    .onError((error, c) => {
      if (error instanceof HTTPException) return error.getResponse();
      return c.text(`${error.message}\n`, error instanceof EventDataError || error instanceof SyntaxError ? 400 : 503);
    });
}
