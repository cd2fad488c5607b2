/** The shop's web server: orders go to their handler, and a customer's state goes to the browser as server-sent events. */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { EventDataError, type Runtime } from 'threadkeeper';
import { mail, orders } from './topics.ts';

const PAGE = `<!doctype html><title>Shop</title><h1>Ada's account</h1><pre id="account"></pre>
<script>new EventSource('/customers/ada').onmessage = ({ data }) => { account.textContent = data; };</script>`;
const ROUTE = /^\/customers\/([\w-]+)(?:(\/address)|\/orders\/([\w-]+)(\/payment)?)?$/;

export function shopServer(runtime: Runtime): Server {
  async function serve({ method, url = '/' }: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const { pathname, searchParams } = new URL(url, 'http://shop');
    if (pathname === '/') return response.writeHead(200, { 'content-type': 'text/html' }).end(PAGE);
    const [, customer, address, order, payment] = ROUTE.exec(pathname) ?? [];
    if (customer === undefined || method !== ((address ?? order) === undefined ? 'GET' : 'POST'))
      return response.writeHead(404).end();
    if (address !== undefined) {
      const data = { address: searchParams.get('to') ?? '' };
      await runtime.publish(mail, { type: 'address.changed', partitionkey: customer, data });
      return response.writeHead(202).end();
    }
    if (order === undefined) return follow(customer, response);
    const cents = Number(searchParams.get('cents'));
    const receipt = await runtime.request(orders, {
      type: payment === undefined ? 'order.placed' : 'order.paid',
      partitionkey: customer,
      data: payment === undefined ? { action: 'place', order, cents } : { action: 'pay', order },
    });
    const status = receipt.status === 'unknown' ? 404 : 200;
    return response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(receipt)}\n`);
  }

  function follow(customer: string, response: ServerResponse): void {
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    const following = runtime.stateOf$('customers', customer).subscribe({
      next: (state) => response.write(`data: ${JSON.stringify(state ?? null)}\n\n`),
      // The browser connects again by itself.
      error: () => response.end(),
      complete: () => response.end(),
    });
    response.on('close', () => following.unsubscribe());
  }

  return createServer((request, response) => {
    serve(request, response).catch((error: unknown) => {
      response.writeHead(error instanceof EventDataError ? 400 : 503).end(`${error}\n`);
    });
  });
}
