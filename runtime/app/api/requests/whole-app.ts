/**
 * Lets the web page and the command line reach the pipelines that only other processes run. A request for one of them goes to one of its
 * workers. A request for all pipelines also goes to a worker of each other pool, and their responses are merged.
 */

import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { AdminAnswer, AdminHandler } from '../../../kit/admin/admin-requests.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import type { LiveWorkers } from '../../calls/relay/live-workers.ts';
import type { Params } from '../../calls/relay/protocol.ts';

/** They are about the process that you ask. */
const OWN_ROUTES = ['pipelines.drain', 'pipelines.forget'];

/** Each gets this process's response first. */
const MERGES: Readonly<Record<string, (responses: readonly unknown[], params: Params) => unknown>> = {
  'query.sources': (all) => all.flat(),
  'runs.pipelines': (all) => [...new Set(all.flat())],
  'runs.startable': (all) => [...new Set(all.flat())],
  'runs.overview': (all) => firstOfEach('pipeline', all.flat()),
  'keys.search': (all, { limit = 8 }) => [...new Set(all.flat())].sort().slice(0, Number(limit)),
  'keys.show': (all) => ({ ...propertiesOf(all[0]), parts: firstOfEach('pipeline', joined('parts', all)) }),
  dashboard: (all) => ({
    ...propertiesOf(all[0]),
    pipelines: firstOfEach('name', joined('pipelines', all)),
    topics: firstOfEach('name', joined('topics', all)),
    processes: Math.max(...joined('processes', all).map(Number)),
  }),
};

/** The routes of operations are not among them, because an operation passes itself on, also without a route. */
export function isForOnePipeline(route: string): boolean {
  return /^(runs|keys|letters|pipelines)\./.test(route) && !OWN_ROUTES.includes(route);
}

export function isForAllPools(route: string): boolean {
  return Object.hasOwn(MERGES, route);
}

export function withOtherPools(
  workers: LiveWorkers,
  route: string,
  { type, access, answer }: AdminHandler<Runtime>,
): AdminHandler<Runtime>['answer'] {
  return (params, context): AdminAnswer => {
    const { signal } = context;
    const here = () => answer(params, context);
    if (isForOnePipeline(route) && workers.isNeededFor(params.pipeline)) {
      const call = { route, params, signal, effect: access === 'read' ? 'none' : 'once' } as const;
      if (type === 'stream') return { type, pieces: workers.pieces(call, () => piecesOf(here())) };
      return { type, value: workers.ask(call, () => propertiesOf(here()).value) };
    }
    const own = here();
    const merge = MERGES[route];
    if (merge === undefined || typeof params.pipeline === 'string' || own.type !== 'value') return own;
    const asking = Promise.all([own.value, workers.askPools({ route, params }, signal)]);
    return { type: 'value', value: asking.then(([first, others]) => merge([first, ...others], params)) };
  };
}

function piecesOf(answer: AdminAnswer) {
  return answer.type === 'stream' ? answer.pieces : [answer.value];
}

function joined(field: string, responses: readonly unknown[]): readonly unknown[] {
  return responses.flatMap((one) => propertiesOf(one)[field]);
}

/** Two pools may have a pipeline in common. */
function firstOfEach(field: string, items: readonly unknown[]): readonly unknown[] {
  const names = items.map((one) => propertiesOf(one)[field]);
  return items.filter((_, at) => names.indexOf(names[at]) === at);
}
