/** The configuration, which the program and its test share. */

import { defineConfig } from 'threadkeeper';
import { orders } from './topics.ts';

export function orderConfig(options: { readonly graceMs: number }) {
  const handler = { use: new URL('./order.ts', import.meta.url).href, options };
  return defineConfig({
    strict: true,
    ensemble: { replicas: 1, clientPort: 0, dataDir: './data' },
    propagator: { use: 'log', options: { keepHandledMs: 7 * 86_400_000 } },
    pipelines: [
      { name: 'orders', topic: orders.name, handler },
      { name: 'shipping', topic: 'shipping', handler: new URL('./shipping.ts', import.meta.url).href },
    ],
  });
}
