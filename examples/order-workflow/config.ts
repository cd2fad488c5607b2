/** The handlers and their configuration, which the program and its test share. */

import order from './order.ts';
import shipping from './shipping.ts';

export const handlers = [order, shipping];

export function orderConfig(options: { readonly graceMs: number }) {
  return {
    propagator: { use: 'log', options: { keepHandledMs: 7 * 86_400_000 } },
    pipelines: [{ name: 'order', handler: { options } }],
  };
}
