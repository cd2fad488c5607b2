/** The operations behind `query` and `query$`. If a table's source is a pipeline that only other processes run, one of those answers. */

import { type Field, list, number, object, record, text, textLike } from '../../../../core/kit/fields.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { toPlainError } from '../../../kit/bus/plain-error.ts';
import { Observable } from '../../../kit/rxjs.ts';
import type { SqlAnswer } from '../../../kit/sql/answers.ts';
import type { SqlRequest } from '../../../kit/sql/requests.ts';
import { type LiveAnswer, QUERY_TIMEOUT_MS } from '../../../tables/calls.ts';
import type { Query } from '../../../tables/live-queries.ts';
import { type Feed, feed, type OperationHost, routeOf, wait } from './operation.ts';
import { maybe } from './param-fields.ts';

const anyText = textLike({ expected: 'a string', pattern: /^/ });
const PARAMS = {
  // A parameter of an unknown type is bound as text.
  request: object({ sql: anyText, parameters: record(list(anyText)) }) as Field<unknown> as Field<SqlRequest>,
  timeoutMs: number({ min: 1, max: QUERY_TIMEOUT_MS.max, otherwise: QUERY_TIMEOUT_MS.default }),
  /** Chooses the worker. */
  pipeline: maybe(text()),
};

/** It may wait for a build, and a stop leaves it to the next process. */
export const QUERY = wait(
  PARAMS,
  async ({ request, timeoutMs }, host, signal): Promise<SqlAnswer> => {
    try {
      return await host.tables.query({ request, timeoutMs });
    } catch (error) {
      const pipeline = lackedIn(error, host);
      if (pipeline === undefined || !host.workers) throw error;
      const call = {
        route: routeOf('query'),
        params: { request, timeoutMs, pipeline },
        effect: 'none',
        signal,
      } as const;
      return await host.workers.ask<SqlAnswer>(call, () => Promise.reject(error));
    }
  },
  { takesSql: true, returnsCopy: true, isPolled: true },
);

type LiveParams = Pick<Query, keyof Query> & { readonly pipeline?: string | undefined };

export const LIVE_QUERY: Feed<LiveParams, LiveAnswer> = feed(PARAMS, {
  takesSql: true,
  subject: () => 'a live query',
  run: ({ request, timeoutMs }, host) =>
    new Observable<LiveAnswer>((subscriber) => {
      const next = (answer: LiveAnswer): void => subscriber.next(answer);
      const complete = (): void => subscriber.complete();
      const fail = (error: unknown): void => next({ failure: toPlainError(error) });
      const askWorker = (error: unknown): void => {
        const pipeline = lackedIn(error, host);
        if (pipeline === undefined || !host.workers) return fail(error);
        const batches = host.workers.follow(routeOf('liveQuery'), LIVE_QUERY, { request, timeoutMs, pipeline });
        subscriber.add(batches.subscribe({ next: ({ items }) => items.forEach(next), error: fail, complete }));
      };
      return host.tables.observe({ request, timeoutMs }).subscribe({ next, error: askWorker, complete });
    }),
});

function lackedIn(error: unknown, { workers }: OperationHost): string | undefined {
  const { code, pipeline } = propertiesOf(error);
  return code === 'TABLE_STOPPED' && workers?.isNeededFor(pipeline) ? String(pipeline) : undefined;
}
