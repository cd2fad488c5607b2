/** What a link does if the process at its other end has an earlier release, which lacks a route. */

import { propertiesOf } from '../../../core/kit/properties.ts';

/** During a deploy, this passes once a new process responds. */
export function lacksRoute(refusal: unknown): boolean {
  return propertiesOf(refusal).code === 'UNKNOWN_REQUEST';
}

export function isOfOlderOwner(error: unknown): boolean {
  return lacksRoute(propertiesOf(error).cause);
}

/** Such an owner takes waits only one by one, and knows `setZnode` but not `setTypedZnode`. */
export function orOlderRoute<Result>(response: Promise<Result>, callOlder: () => Promise<Result>): Promise<Result> {
  return response.catch((error: unknown) => (isOfOlderOwner(error) ? callOlder() : Promise.reject(error)));
}

/** @returns why a refused stream waits for the next owner, or null if a takeover would not help */
export async function whyStreamWaits(route: string, error: unknown, lacksTopic?: () => Promise<boolean>) {
  const lacksFeed = route === 'runtime.stateUpdates' && isOfOlderOwner(error);
  if (!lacksFeed && !(await lacksTopic?.())) return null;
  return `the older process that owns the data lacks this ${lacksFeed ? 'observable' : 'topic'}; waiting for the takeover`;
}
