/**
 * Runs operations in this process, and names the arguments that a remote call would refuse. The call still runs, because
 * programs rely on some of those, such as a number as a key. If it fails, its error names them. Otherwise the log does, once.
 */

import { copyData } from '../../../../core/events/envelope/data-copy.ts';
import { type Fields, written } from '../../../../core/kit/fields.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { StandardIssue } from '../../../../core/kit/standard-schema.ts';
import { MergingReaders } from '../../../kit/merging-readers.ts';
import type { Observable } from '../../../kit/rxjs.ts';
import type { FeedBatch } from '../../../kit/shared-feeds.ts';
import type { OperationHost } from './operation.ts';
import {
  FEEDS,
  type FeedName,
  type ItemOf,
  OPERATIONS,
  type OperationName,
  type ParamsOf,
  type PerformArgs,
  type ResultOf,
  routeOf,
} from './table.ts';

const WARNINGS_MAX = 100;

export class LocalCalls {
  readonly #warn: (text: string) => void;
  readonly #warned = new Set<string>();
  #relayed: MergingReaders | undefined;

  constructor(warn: (text: string) => void) {
    this.#warn = warn;
  }

  async perform<Name extends OperationName>(host: OperationHost, ...args: PerformArgs<Name>): Promise<ResultOf<Name>> {
    const [name, params, signal, onStored] = args;
    const issue = issueIn(params, OPERATIONS[name].params);
    try {
      const result = await OPERATIONS[name].run(params, host, signal, onStored);
      this.#report(name, issue);
      return result;
    } catch (error) {
      throw naming(error, issue);
    }
  }

  observe<Name extends FeedName>(name: Name, params: ParamsOf<Name>, host: OperationHost): Observable<ItemOf<Name>> {
    if (host.workers?.isNeededFor(propertiesOf(params).pipeline))
      return this.#shared(
        [name, params],
        host.workers.follow<ParamsOf<Name>, ItemOf<Name>>(routeOf(name), FEEDS[name], params),
      );
    const issue = issueIn(params, FEEDS[name].params);
    try {
      const items$ = FEEDS[name].run(params, host);
      this.#report(name === 'stateChanges' ? 'stateOf$' : name, issue);
      return items$;
    } catch (error) {
      throw naming(error, issue);
    }
  }

  /** The subscribers of a subject share one subscription in the worker. */
  #shared<Item>(subject: readonly unknown[], batches: Observable<FeedBatch<Item>>): Observable<Item> {
    this.#relayed ??= new MergingReaders(copyData);
    return this.#relayed.observe(subject, ({ send, error, complete }) => {
      const subscription = batches.subscribe({ next: ({ items, position }) => send(items, position), error, complete });
      return () => subscription.unsubscribe();
    });
  }

  #report(method: string, issue: StandardIssue | undefined): void {
    if (issue === undefined || this.#warned.size >= WARNINGS_MAX || this.#warned.has(`${method} ${issue.path}`)) return;
    this.#warned.add(`${method} ${issue.path}`);
    this.#warn(`${method} was called with a ${describe(issue)}. A call from another process would fail`);
  }
}

function issueIn(params: unknown, shape: Fields): StandardIssue | undefined {
  const issues: StandardIssue[] = [];
  try {
    written(shape).read(params, [], issues);
  } catch {
    // A message could not quote the value.
    return { message: 'expected JSON', path: ['list'] };
  }
  return issues[0];
}

/** The error keeps its class. Others than these two are not about arguments. */
function naming(error: unknown, issue: StandardIssue | undefined): unknown {
  if (issue === undefined || !(error instanceof TypeError || error instanceof RangeError)) return error;
  const { message, stack = '' } = error;
  const longer = `${message} (${describe(issue)})`;
  return Object.assign(error, { message: longer, stack: stack.replace(message, () => longer) });
}

function describe({ path = [], message }: StandardIssue): string {
  return `wrong argument ${path.join('.')}: ${message}`;
}
