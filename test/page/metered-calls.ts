/** A definition of six steps that meters calls, and its events: for the page's tests and its screenshots. */

import type { EventInit } from '../../core/hooks/index.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { topicOf } from '../scenario/streams/support.ts';

interface Call {
  readonly request: string;
  readonly status: number;
  readonly units: number;
}

const CUSTOMERS = ['acme', 'globex', 'initech', 'umbrella', 'hooli', 'stark', 'wayne', 'wonka', 'tyrell', 'soylent'];

export const usage = definePipeline('usage', (from) => {
  const minutes = from(topicOf<Call>('calls'), { outOfOrderMs: 90_000, idleMs: 600_000 })
    .dedupe({ by: (call) => call.request, withinMs: 300_000 })
    .filter((call) => call.status < 500)
    .window({ tumbling: { sizeMs: 60_000 } })
    .aggregate({ calls: { by: 'count' }, units: { by: 'sum', of: (call) => call.units } });
  minutes.to('bills');
  return minutes.keep();
});

/** Ten for each second, in order. Every 50th repeats a request, and every 20th has failed. */
export function callsBetween(fromMs: number, toMs: number): readonly EventInit[] {
  const first = Math.ceil(fromMs / 100);
  return Array.from({ length: Math.ceil(toMs / 100) - first }, (_, index) => {
    const at = first + index;
    const number = at % 50 === 17 ? at - 10 : at;
    const data: Call = { request: `r${number}`, status: at % 20 === 3 ? 503 : 200, units: 1 + (at % 7) };
    return { type: 'call', partitionkey: CUSTOMERS[number % 10] ?? '', time: new Date(at * 100).toISOString(), data };
  });
}
