/** The configuration, which the shop and its test share. */

import { defineConfig } from 'threadkeeper';
import { mail, orders } from './topics.ts';

export function shopConfig(options: { readonly paymentsUrl: string; readonly unpaidMs: number }) {
  const customers = { use: new URL('./customers.ts', import.meta.url).href, options };
  const mailer = { use: new URL('./mailer.ts', import.meta.url).href, threads: 0 };
  return defineConfig({
    ensemble: { replicas: 1, clientPort: 0, dataDir: './data', ui: { port: 0 } },
    propagator: { use: 'log', options: { keepHandledMs: 7 * 86_400_000 } },
    timeline: { keepMs: 7 * 24 * 3_600_000 },
    topics: { [orders.name]: { partitions: 4 } },
    pipelines: [
      { name: 'customers', topic: orders.name, handler: customers },
      { name: 'mail', topic: mail.name, handler: mailer },
    ],
    znodes: { '/flags/discount': '0' },
  });
}
