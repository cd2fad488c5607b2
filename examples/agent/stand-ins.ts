/** Stand-ins for your own login, plans and tools. */

import { tool } from 'ai';
import type { Context } from 'hono';
import { getCookie } from 'hono/cookie';
import type { StepCall } from 'threadkeeper/workflow';
import { z } from 'zod';

/** This is no login: it believes a cookie. A tenant's name must not contain a slash. */
export const tenantOf = (context: Context) => encodeURIComponent(getCookie(context, 'tenant') || 'acme');

export const ADMIN_TOKEN = process.env.ADMIN_TOKEN || crypto.randomUUID();

export function isAdmin(request: Request) {
  if (request.headers.get('authorization') === `Basic ${btoa(`admin:${ADMIN_TOKEN}`)}`) return true;
  return new Response('Log in as admin', { status: 401, headers: { 'www-authenticate': 'Basic realm="admin"' } });
}

/** Only acme pays. */
export const priorityOf = (key: string) => (key.startsWith('acme/') ? 1 : 3);

/** They have no `execute`, because the workflow runs each call as a step. */
export const tools = {
  search: tool({ description: 'Searches the orders', inputSchema: z.object({ query: z.string() }) }),
  refund: tool({ description: 'Refunds an order', inputSchema: z.object({ order: z.string() }) }),
};

export function runTool(name: string, input: unknown, { id }: StepCall): string {
  if (name === 'search') return `Found ${JSON.stringify(input)}.`.padEnd(50_000, ' An order.');
  console.log(`refunded ${JSON.stringify(input)} with the idempotency key ${id}`);
  return 'Refunded.';
}
