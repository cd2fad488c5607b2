/**
 * All that a caller can do with runs. A live worker and the stored topics each implement it, and backend-of.ts joins the two.
 * No member is optional, so a new call does not compile until each of them has decided what it does.
 */

import type { Observable } from 'rxjs';
import type { Decided } from '../../core/events/entries/run-kind.ts';
import type { KeyPage, RunPageRequest } from '../../core/events/entries/run-listing.ts';
import type { TopicRef } from '../../core/hooks/index.ts';
import type { ListOptions } from './arguments.ts';
import type { CheckReport, CheckSource } from './check.ts';
import type { Conditions } from './commands.ts';
import type { KeyAndRun, Waited, WaitOptions } from './queue.ts';
import type { AwaitedOutcome, WantedRun } from './reader.ts';
import type { RunChange, RunCounts, WorkflowRun } from './run-state.ts';
import type { Chosen, Selection } from './selected.ts';
import type { KeptEvent } from './start-data.ts';
import type { StoredOutcome } from './stored-outcome.ts';

type StreamOptions = { readonly untilStatus: readonly string[] };
type ResultWait = WaitOptions & { readonly wanted: WantedRun | undefined; readonly looks: StoredOutcome };

export interface RunsBackend {
  start(topic: TopicRef, event: KeptEvent): Promise<void>;
  send(topic: TopicRef, event: KeptEvent): Promise<void>;
  get(key: string): Promise<WorkflowRun | undefined>;
  /** Waits up to `waitMs` for a run's end. @returns no value if nobody has responded by then */
  result(key: string, wait: ResultWait): Promise<Waited<AwaitedOutcome | undefined>>;
  get$(key: string): Observable<WorkflowRun | undefined>;
  changes$(): Observable<RunChange>;
  stream(key: string, options: StreamOptions): Observable<unknown>;
  streamResponse(key: string, request: Request, options: StreamOptions): Response;
  list(which: ListOptions): AsyncIterable<KeyAndRun>;
  /** One page, for a list that reads only a part of each run. */
  keys(request: RunPageRequest): Promise<KeyPage>;
  counts(by: 'phase' | undefined): Promise<RunCounts>;
  /** Unlike `counts`, it leaves out the starts that are not handled yet, except by phase in a paused pipeline. */
  countKeys(which: { readonly by: 'status' | 'phase'; readonly prefix: string }): Promise<Record<string, number>>;
  /** Stores a cancel in the topic, behind the key's earlier events. */
  cancel(key: string, conditions: Conditions): Promise<void>;
  /** Lets the worker notice that cancel, and waits for it unless it is behind a backlog. */
  awaitCancel(key: string, wait: WaitOptions): Promise<unknown>;
  /** Sends a retry through the topic. @returns whether the run has acted */
  retry(key: string, conditions: Conditions): Promise<boolean>;
  /** Gives a run a command that bypasses the topic, with its backlog, schema and operators. @returns whether the run has acted */
  command(key: string, command: 'cancel' | 'retry', conditions?: Conditions): Promise<boolean>;
  /** Each run checks the selection again when it gets the command. */
  cancelAll(selection: Selection): Promise<Decided>;
  retryAll(selection: Selection): Promise<Decided>;
  remove(which: string | Chosen | { readonly keys: readonly string[] }): Promise<number>;
  pause(): Promise<unknown>;
  resume(): Promise<unknown>;
  isPaused(): Promise<boolean>;
  check(read: (source: CheckSource) => Promise<CheckReport>): Promise<CheckReport>;
}

/** It does not compile for a handle that has a call which the backends lack. */
export type BackendFor<Calls extends keyof RunsBackend> = Pick<RunsBackend, Calls>;
