/**
 * Limits the work that the controller does at once. Each topic, group or partition that a request names costs about a kilobyte until
 * the response is written, so the budget counts the elements of requests. Over it, requests wait as bytes, which their connections count.
 */

import { apiNameOf, apis } from '../../../../core/events/kafka/apis.ts';
import { countElements } from '../../../../core/events/kafka/frames.ts';
import type { KafkaRequest, ServeRequest } from '../../shared/api-handlers.ts';
import { ByteBudget } from '../../topics/produce/byte-budget.ts';

/** Requests of up to this many elements never wait. */
const FREE_ELEMENTS = 16;
/** Larger requests wait in a line of their own, so that they do not hold up commits and heartbeats. */
const ORDINARY_ELEMENTS = 1000;
const ELEMENTS_AT_ONCE = 10_000;
/** These wait for other members of their group, which must not wait for them. */
const WAITING_KEYS = new Set([apis.joinGroup.key, apis.syncGroup.key]);

export function withinBudget(serve: ServeRequest): ServeRequest {
  const ordinary = new ByteBudget(ELEMENTS_AT_ONCE);
  const large = new ByteBudget(ELEMENTS_AT_ONCE);
  return async (request, context) => {
    const count = elementsOf(request);
    if (count <= FREE_ELEMENTS) return await serve(request, context);
    const budget = count > ORDINARY_ELEMENTS ? large : ordinary;
    await budget.take(count, context.signal);
    try {
      return await serve(request, context);
    } finally {
      // In the next turn: a line of requests that need no I/O would keep the thread from everything else.
      setImmediate(() => budget.release(count));
    }
  };
}

function elementsOf({ header: { key, version, bodyAt }, bytes, end }: KafkaRequest): number {
  const name = apiNameOf(key);
  return name === null || WAITING_KEYS.has(key) ? 0 : countElements(apis[name], version, bytes, bodyAt, end);
}
