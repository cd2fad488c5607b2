/**
 * Derives the routes of the table of operations. At `runtime.<name>`, errors travel inside the response, so that they keep their
 * class and their fields, and a process that starts or stops tells the client to try again.
 */

import { RequestError } from '../../../../core/events/results/reply.ts';
import { object, text } from '../../../../core/kit/fields.ts';
import { splitTableName } from '../../../../core/kit/table-names.ts';
import {
  type AdminContext,
  type AdminHandler,
  type AdminRequestGroup,
  answered,
  streamed,
} from '../../../kit/admin/admin-requests.ts';
import type { FeedBatch } from '../../../kit/shared-feeds.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { type FeedPiece, failureOf, NO_WORKER, outcomeOf, STARTING, STOPPING } from '../../calls/link/messages.ts';
import type { Feed, Operation } from '../../calls/operations/operation.ts';
import { batchOf } from '../../calls/operations/param-fields.ts';
import {
  FEEDS,
  OPERATIONS,
  type OperationName,
  type ParamsOf,
  type ResultOf,
  routeOf,
  STATE_CHANGE,
} from '../../calls/operations/table.ts';
import { batchesOf, withHeartbeats } from './streams.ts';

type Context = AdminContext<Runtime>;
type Params = Readonly<Record<string, unknown>>;

/** They need no pipeline's name, and would miss the data of pipelines that don't run. */
const OF_ALL_PIPELINES = ['erase', 'timeline', 'deadLetters'].map(routeOf);

/** For imports of many keys. Each change succeeds or fails by itself. */
export const BATCH_REQUESTS = {
  'runtime.setStates': answered(
    'change',
    { pipeline: text(), changes: batchOf(object(STATE_CHANGE)) },
    async ({ pipeline, changes }, { host }) => {
      if (host.refusesCalls) return STOPPING;
      return await Promise.all(
        changes.map((one) => outcomeOf(() => OPERATIONS.setState.run({ pipeline, ...one }, host))),
      );
    },
  ),
} satisfies AdminRequestGroup<Runtime>;

export const OPERATION_REQUESTS = onceStarted({
  ...Object.fromEntries(Object.entries(OPERATIONS).map(([name, one]) => [routeOf(name), operationRoute(one)])),
  ...Object.fromEntries(Object.entries(FEEDS).map(([name, one]) => [routeOf(name), feedRoute(name, one)])),
  ...BATCH_REQUESTS,
});

function operationRoute(operation: Operation<Params, unknown>): AdminHandler<Runtime> {
  const { access, params: shape, inStop, run, takesSql } = operation;
  return answered(takesSql ? 'traffic' : access, shape, async (params, context) => {
    const { host, signal, onStored } = context;
    const [pipeline] = typeof params.pipeline === 'string' ? splitTableName(params.pipeline) : [];
    const topic = host.pipelines.config.pipelines.find(({ name }) => name === pipeline)?.topic ?? '';
    if (inStop !== 'runs' && !takesCall(context, topic)) return STOPPING;
    const outcome = await outcomeOf(() => run(params, host, signal, onStored));
    if (inStop !== 'repeats' || !('failure' in outcome) || takesCall(context, topic)) return outcome;
    // The client repeats a call that ends with this reason.
    return { failure: failureOf(new RequestError('closed', outcome.failure.message)) };
  });
}

function feedRoute(name: string, feed: Feed<Params, unknown>): AdminHandler<Runtime> {
  const piecesWith = ({ items, position }: FeedBatch<unknown>): FeedPiece[] => {
    if (feed.resume !== undefined) return [{ items, position }];
    return items.map((state, index) => (index === items.length - 1 ? { state, position } : { state }));
  };
  async function* piecesOf(params: Params, { host, signal }: Context): AsyncGenerator<FeedPiece> {
    const { workers } = host;
    if (!workers?.isNeededFor(params.pipeline)) {
      for await (const batch of batchesOf((outlet) => feed.run(params, host, outlet), signal)) yield* piecesWith(batch);
      return;
    }
    // The first piece lets the client publish again, so an empty batch is sent too.
    for await (const { items: batches } of batchesOf(() => workers.follow(routeOf(name), feed, params), signal))
      yield* batches.flatMap((batch) => (batch.items.length === 0 ? batch : piecesWith(batch)));
  }
  return streamed(feed.takesSql ? 'traffic' : 'read', feed.params, (params, context) =>
    withHeartbeats(piecesOf(params, context)),
  );
}

/** Another route to an operation, for callers that don't wait for the next process. A refusal is an error of the request. */
export function plain<Name extends OperationName, Response>(
  name: Name,
  respond: (result: ResultOf<Name>, params: ParamsOf<Name>, host: Runtime) => Response | Promise<Response>,
): AdminHandler<Runtime, Response, 'value'> {
  const { access, params: shape, run } = OPERATIONS[name];
  return answered(access, shape, async (read, { host, signal }: Context) => {
    // The operation's own fields have read them.
    const params = read as ParamsOf<Name>;
    return await respond(await run(params, host, signal), params, host);
  });
}

/** A stop leaves calls to the next process, except those that may come from a running handler: the stop waits for that handler. */
export function takesCall({ host, isOwnCall }: Context, topic: string): boolean {
  return !host.refusesCalls || (isOwnCall === true && host.pipelines.admits(topic, 'request'));
}

/** The port opens before the pipelines run. Until then a publish would bypass its topic's propagator and schema. */
export function onceStarted(requests: AdminRequestGroup<Runtime>): AdminRequestGroup<Runtime> {
  const entries = Object.entries(requests).map(([name, handler]) => {
    const answer: typeof handler.answer = (params, context) => {
      const { hasStarted, parts } = context.host;
      const { awaitsWorker, hasWorkersData } = parts.role;
      const needsWorker = params.pipeline !== undefined || (hasWorkersData && OF_ALL_PIPELINES.includes(name));
      if (hasStarted && !(awaitsWorker && needsWorker)) return handler.answer(params, context);
      const away = hasStarted ? NO_WORKER : STARTING;
      return handler.type === 'value'
        ? { type: 'value', value: Promise.resolve(away) }
        : { type: 'stream', pieces: only(away) };
    };
    return [name, { ...handler, answer }];
  });
  return Object.fromEntries(entries);
}

async function* only<Piece>(piece: Piece): AsyncGenerator<Piece> {
  yield piece;
}
