/** What an entry in the table of operations declares. There are three kinds: a read, a change, and a feed. */

import type { Observable } from 'rxjs';
import type { DeadLetter } from '../../../../core/events/contracts.ts';
import type { Fields, ValuesOf } from '../../../../core/kit/fields.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { EventLog } from '../../../events/topics.ts';
import type { FeedBatch, FeedOutlet } from '../../../kit/shared-feeds.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import type { AppTables } from '../../../tables/app-tables.ts';
import type { AbsentRuns } from '../../services/catalog/absent-runs.ts';
import type { RuntimeStatus } from '../../services/health/runtime-status.ts';
import type { AllProcesses } from '../../services/processes/all-processes.ts';
import { withCurrentNames } from './former-names.ts';
import type { ZnodeHost } from './znode-host.ts';

/** What operations run on: a runtime, or the pipelines of a test. */
export interface OperationHost {
  readonly pipelines: Pipelines;
  /** @internal */
  readonly tables: AppTables;
  /** Present if other processes may share the pipelines. */
  readonly allProcesses?: AllProcesses | null;
  /** @internal Present if other processes may run pipelines that this one lacks. */
  readonly workers?: Workers | null;
  /** Present with `backup.acknowledge`. */
  readonly untilBackedUp?: (() => Promise<void>) | undefined;
  /** @internal A test's pipelines have none. */
  readonly hasEventLog?: boolean;
  /** @internal */
  eventLog?(): Promise<EventLog>;
  status(): Promise<RuntimeStatus>;
  /** It loads with the first call. */
  znodeHost(): Promise<ZnodeHost>;
  /** @internal A test's pipelines store nothing for a job that they lack. */
  readonly catalog?: {
    absentRuns(pipelines: Pipelines): Promise<AbsentRuns>;
    storedLetters(pipeline: string): Promise<readonly DeadLetter[]>;
  };
}

/** A request of the API for the pipeline that `params.pipeline` names. */
export interface RelayedCall {
  readonly route: string;
  readonly params: Readonly<Record<string, unknown>>;
  /** What it changes. If its worker leaves, another one gets it, unless it must run `once`. */
  readonly effect: 'none' | 'repeatable' | 'once';
  readonly signal: AbortSignal | undefined;
}

/** The processes that run the pipelines which this one lacks. See relay/live-workers.ts. */
export interface Workers {
  isNeededFor(pipeline: unknown): boolean;
  /** All that the app has, also those that no process runs now. */
  pipelines(): Promise<readonly string[]>;
  /** @param here  responds instead if the app has no such pipeline, usually with an error */
  ask<Result>(call: RelayedCall, here: () => Result | Promise<Result>): Promise<Result>;
  /** Emits batches. The first one may be empty, and says that the subscription has begun. */
  follow<Input, Item>(route: string, feed: Feed<Input, Item>, params: Input): Observable<FeedBatch<Item>>;
}

/** A parameter that may be undefined can be left out. */
type Params<Shape extends Fields, Values = ValuesOf<Shape>> = Partial<Values> & {
  readonly [Name in keyof Values as undefined extends Values[Name] ? never : Name]: Values[Name];
};

export interface Operation<Input, Result> {
  /** They check what comes from other processes. A call in this process runs even if they refuse it, so `run` checks its own limits. */
  readonly params: Fields;
  readonly access: 'read' | 'change';
  /**
   * What a remote call does during a stop.
   * - `runs`: the stopping process responds.
   * - `waits`: it is left to the next process, unless it may come from a handler that the stop waits for.
   * - `repeats`: it waits too. Running it twice is harmless, so it is sent again if a stop or a crash interrupts it.
   */
  readonly inStop: 'runs' | 'waits' | 'repeats';
  /** Whether a remote call first waits for its client's earlier publishes, so that it covers their events. */
  readonly followsPublishes?: boolean;
  /** It waits for work, as a request does. It must not use up the connections of other calls, and a test's clock advances for it. */
  readonly isLong?: boolean;
  /** Its result is parsed from JSON for each call, so the owner's transport need not copy it again. */
  readonly returnsCopy?: boolean;
  /** It stands in for a pipeline's workers, so it never goes to one of them. */
  readonly needsNoWorker?: boolean;
  /** It only reads, but its cost has no bound. So a read-only API refuses it. */
  readonly takesSql?: boolean;
  /** A caller may repeat it until some work is done, as with a handle's `get` or `list`. A shutdown serves such callers. */
  readonly isPolled?: boolean;
  /**
   * The result is JSON.
   * @param signal  is aborted when a remote caller has gone
   * @param onStored  is called if only the wait for the backup is left
   */
  run(params: Input, host: OperationHost, signal?: AbortSignal, onStored?: () => void): Result | Promise<Result>;
}

/** An observable that changes nothing. A remote subscription continues with the next process. */
export interface Feed<Input, Item> {
  readonly params: Fields;
  /** As for an operation. */
  readonly takesSql?: boolean;
  /** Names a subscription in the log. */
  subject(params: Input): string;
  /**
   * Throw for wrong parameters before you return: a remote client retries later errors.
   * @param outlet  present for a remote client. Its subscribers share a connection if the feed reports positions
   */
  run(params: Input, host: OperationHost, outlet?: FeedOutlet): Observable<Item>;
  /**
   * The parameters that continue after an item. Without it, the feed must begin with its current value, which a client that
   * reconnects emits only if it has changed.
   */
  resume?(params: Input, last: Item): Input;
}

type ReadFlags = Pick<Operation<never, unknown>, 'returnsCopy' | 'needsNoWorker' | 'isPolled' | 'takesSql'>;

export function read<Shape extends Fields, Result>(
  params: Shape,
  run: Operation<Params<Shape>, Result>['run'],
  flags?: ReadFlags,
): Operation<Params<Shape>, Result> {
  return { params, access: 'read', inStop: 'runs', ...flags, run: byAnyName(run) };
}

/** A read that waits for work. A stop leaves it to the next process. */
export function wait<Shape extends Fields, Result>(
  params: Shape,
  run: Operation<Params<Shape>, Result>['run'],
  flags?: ReadFlags,
): Operation<Params<Shape>, Result> {
  return { ...read(params, run, flags), inStop: 'repeats', isLong: true };
}

export function routeOf(name: string): string {
  return `runtime.${name}`;
}

/** Lets each operation go to a worker if this process lacks its pipeline. */
export function inAnyProcess<Table extends Record<string, Operation<never, unknown>>>(table: Table): Table {
  const entries = Object.entries(table).map(([name, one]) => [name, one.needsNoWorker ? one : relaying(name, one)]);
  return Object.fromEntries(entries);
}

function relaying<Input, Result>(name: string, operation: Operation<Input, Result>): Operation<Input, Result> {
  const { access, inStop, run } = operation;
  const route = routeOf(name);
  const effectOfChange = inStop === 'repeats' ? 'repeatable' : 'once';
  const effect = access === 'read' ? 'none' : effectOfChange;
  return {
    ...operation,
    run(params, host, signal, onStored) {
      if (!host.workers?.isNeededFor(propertiesOf(params).pipeline)) return run(params, host, signal, onStored);
      const call = { route, params: propertiesOf(params), effect, signal } as const;
      return host.workers.ask(call, () => run(params, host, signal, onStored));
    },
  };
}

interface ChangeRules<Input, Result> extends Omit<Operation<Input, Result>, 'params' | 'access'> {
  /** Whether a call with this result has stored something. Default: each has. */
  readonly hasStored?: (result: unknown) => boolean;
}

/** With `backup.acknowledge`, it responds once the backup has what it has stored. */
export function change<Shape extends Fields, Result>(
  params: Shape,
  rules: ChangeRules<Params<Shape>, Result>,
): Operation<Params<Shape>, Result> {
  return { params, access: 'change', ...rules, run: byAnyName(thenBackedUp(rules)) };
}

export function feed<Shape extends Fields, Item>(
  params: Shape,
  rules: Omit<Feed<Params<Shape>, Item>, 'params'>,
): Feed<Params<Shape>, Item> {
  return { params, ...rules, run: byAnyName(rules.run) };
}

type Run<Input, Result> = (params: Input, host: OperationHost, signal?: AbortSignal, onStored?: () => void) => Result;

function thenBackedUp<Input, Result>({ run, hasStored }: ChangeRules<Input, Result>): Run<Input, Promise<Result>> {
  return async (params, host, signal, onStored) => {
    const result = await run(params, host, signal);
    if (host.untilBackedUp === undefined || hasStored?.(result) === false) return result;
    onStored?.();
    await host.untilBackedUp();
    return result;
  };
}

function byAnyName<Input, Rest extends unknown[], Result>(
  run: (params: Input, host: OperationHost, ...rest: Rest) => Result,
): typeof run {
  return (params, host, ...rest) => {
    // `status` and znodes also work before the pipelines have started, which a full disk or a plugin's hook can delay.
    const { pipeline, pipelines } = propertiesOf(params);
    const hasNames = pipeline !== undefined || pipelines !== undefined;
    return run(hasNames ? withCurrentNames(params, host.pipelines.config.pipelines) : params, host, ...rest);
  };
}
