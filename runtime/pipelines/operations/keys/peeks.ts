/**
 * Lets a handler's view answer a query about a key as it is now: with its committed records, the events that are stored for it and not
 * handled yet, and how far its tasks have come (E400). Nothing here writes.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Delivery } from '../../../../core/events/contracts.ts';
import type { AwaitedRun } from '../../../../core/events/entries/run-kind.ts';
import type { PhaseCounts } from '../../../../core/events/entries/run-listing.ts';
import { outdates, type Reading, type StateView } from '../../../../core/events/entries/state-view.ts';
import { type CurrentKey, committedKey } from '../../../../core/events/entries/viewed-key.ts';
import { hasTasks } from '../../../../core/events/results/key-tasks.ts';
import { RequestError } from '../../../../core/events/results/reply.ts';
import { DECISION_NOTES } from '../../../../core/events/scheduling/decision.ts';
import { parseState } from '../../../../core/events/state/key-record.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import { keyNoteRange } from '../../../../core/events/state/record-format.ts';
import type { StatePage, StatePageRequest } from '../../../../core/events/state/state-pages.ts';
import { namesIn, type TaskStage } from '../../../../core/events/tasks/task-record.ts';
import { withCode } from '../../../../core/kit/errors.ts';
import { systemTimer } from '../../../events/shared/seams.ts';
import { Observable } from '../../../kit/rxjs.ts';
import { onAnyAbort } from '../../../kit/shared-abort.ts';
import type { OnPosition } from '../../../kit/shared-feeds.ts';
import type { Comparison, KeyStates, Touch } from '../../base/state/key-states.ts';
import type { Whole } from '../../keys/key-streams/follow-stream.ts';
import type { UnreadEvents } from '../../keys/unhandled/unhandled-events.ts';
import type { RunningPipelines } from '../../lifecycle/running-pipelines.ts';
import type { Decisions } from '../../runs/decisions/decisions.ts';
import type { Sink } from '../../sink/sink.ts';
import { runningKeysOf } from '../../tasks/task-stage.ts';
import { type Activity, RunLists } from './run-lists.ts';

/** Another process can finish an event without a record, so a wait for that looks again this often. */
const OTHERS_POLL_MS = 1000;
const STAGES_MAX = 1000;
/** These share their reads of the topic. */
const READS_AT_ONCE = 500;
/** A count previews at most so many keys. Each further event counts as a run that waits. */
const PREVIEWS_MAX = 10_000;

export type KeyStage = readonly [key: string, task: string, stage: TaskStage];

/** Calls `ownStages` in the other processes. Undefined if there are no other processes. */
export type OtherStages = ((key: string | null) => Promise<readonly KeyStage[]>) | undefined;

export interface Waited {
  readonly value: unknown;
  /** How long the read has waited, by the runtime's clock, which may be virtual. */
  readonly waitedMs: number;
}

interface WaitOptions {
  readonly waitMs: number;
  readonly signal?: AbortSignal | undefined;
}

/** Follows one key through several reads. It covers the events that were stored at the first read. */
interface Probe {
  readonly key: string;
  scanned?: { readonly sink: Sink; readonly unread: UnreadEvents } | undefined;
  /** Whether the last read has found unhandled events. */
  hasUnhandled?: boolean;
  /** What the last response depends on, if the view has said so. */
  dependsOn?: Reading['dependsOn'];
  /** The run that the caller waits for, if its commit can tell the result. */
  awaits?: Reading['awaits'];
}

/** Whether the key has to be read again. Unhandled events always count, because a stop waits for those of a waiting caller. */
function needsRead({ dependsOn, awaits, hasUnhandled = false }: Probe, touch: Touch): boolean {
  if (dependsOn === undefined && awaits === undefined) return true;
  if (touch === 'task') return false;
  if (hasUnhandled) return true;
  if (typeof touch === 'string') return touch !== 'finished';
  return dependsOn === undefined ? touch.type === 'key' : outdates(touch, dependsOn);
}

/** Copies the value as JSON, so that a call has the same result in every process. */
function withJsonValue({ value, next, dependsOn, awaits }: Reading): Reading {
  return { value: value === undefined ? undefined : JSON.parse(JSON.stringify(value)), next, dependsOn, awaits };
}

const turns = new WeakMap<KeyStates, Promise<unknown>>();

/** The callers of one commit continue together, so their next starts share a publish. */
function sharedTurn(states: KeyStates): Promise<unknown> {
  const turn = turns.getOrInsertComputed(states, () => nextTurn().then(() => turns.delete(states)));
  return turn;
}

/** The reads of one pipeline. It costs nothing to create. */
export class Peeks {
  readonly #running: RunningPipelines;
  readonly #states: KeyStates;
  readonly #others: OtherStages;

  constructor(running: RunningPipelines, states: KeyStates, others?: OtherStages) {
    this.#running = running;
    this.#states = states;
    this.#others = others;
  }

  /** Responds to the query once, for `Runtime.peek`. */
  async once(key: string, query: unknown): Promise<unknown> {
    return (await this.#read({ key }, (current) => this.#answer(current, query))).value;
  }

  /**
   * Reads again at each change, until the view has no `next` query, the time is up, or the pipelines stop. A wait for a job reads once to
   * pick its run, unless its key is new. The commit that ends the job then tells the result.
   */
  until(key: string, query: unknown, options: WaitOptions): Promise<Waited> {
    return this.#until(key, query, options).finally(this.#states.awaitEnd(key));
  }

  async #until(key: string, query: unknown, { waitMs, signal }: WaitOptions): Promise<Waited> {
    const { services } = this.#running;
    const { clock, startTimer = systemTimer } = services.seams;
    const sinceMs = clock.elapsedMs();
    const probe: Probe = { key };
    const caller = services.requests.addWaiter(this.#config.name);
    const changes = this.#changesOf(probe);
    const stopListening = onAnyAbort([this.#running.ended.signal, signal], changes.end);
    const stopTimer = startTimer(waitMs, changes.end);
    try {
      for (let reading = await this.#firstReading(probe, query); ;) {
        const { value, next, awaits } = reading;
        // Not during the read, which may be discarded: the next one could pick a later run.
        probe.awaits = this.#states.view?.runs?.resultIn && awaits;
        caller.waitsForEvents(probe.hasUnhandled === true);
        if (next === undefined || !(await changes.next())) return { value, waitedMs: clock.elapsedMs() - sinceMs };
        const told = probe.awaits && (await this.#committedResult(key, probe.awaits));
        if (told !== undefined) return { value: told, waitedMs: clock.elapsedMs() - sinceMs };
        reading = await this.#reading(probe, next);
      }
    } finally {
      stopTimer();
      stopListening();
      changes.end();
      caller.end();
    }
  }

  /** A key that has nothing but one start needs no preview, because only that start's run can be meant. */
  async #firstReading(probe: Probe, query: unknown): Promise<Reading> {
    const untouched = this.#readOnlyStart(probe.key, query);
    // Any other key is read within the call, so that it shows no later event.
    const reading = untouched && (await untouched);
    if (reading === null) return await this.#reading(probe, query);
    probe.hasUnhandled = true;
    return withJsonValue(reading);
  }

  #readOnlyStart(key: string, query: unknown): Promise<Reading | null> | null {
    const sink = this.#sinkNow;
    const runs = this.#states.view?.runs;
    if (runs?.awaitOnlyStart === undefined || !sink?.isRunning) return null;
    return sink.parts.bars.unhandled.readUntouched(key, (only) => {
      // A cancel of a selection adds its command.
      const isAlone = sink.runs?.preview(key, [only]).length === 1;
      return isAlone ? runs.awaitOnlyStart?.(query, only.event) : undefined;
    });
  }

  #reading(probe: Probe, query: unknown): Promise<Reading> {
    return this.#read(probe, (current) => {
      const reading = this.#answer(current, query);
      // Set during the read, so that it covers exactly the changes after it.
      probe.dependsOn = reading.dependsOn;
      return reading;
    });
  }

  /** It needs no unhandled events, because none of them can change a result that is committed. */
  async #committedResult(key: string, run: AwaitedRun): Promise<object | undefined> {
    // We are woken in the middle of a commit. The caller's next call, such as `counts`, must see all of it.
    await sharedTurn(this.#states);
    const resultIn = (records: KeyStore) =>
      this.#states.view?.runs?.resultIn?.(parseState(records.key(key)?.text ?? null), key, run);
    // If the store has closed, the usual read waits for the next one, or says why none will come.
    return await this.#states.query(resultIn, 'local').catch(() => undefined);
  }

  /** Emits the response to the query, and again whenever it changes, for `Runtime.peek$`. */
  follow(key: string, query: unknown): Observable<unknown> {
    this.#reader();
    return new Observable((subscriber) => {
      const probe: Probe = { key };
      const changes = this.#changesOf(probe);
      const follow = async (): Promise<void> => {
        let last: string | undefined | null = null;
        do {
          probe.scanned = undefined;
          const { value } = await this.#read(probe, (current) => this.#answer(current, query));
          const json = JSON.stringify(value);
          if (json !== last) subscriber.next(value);
          last = json;
        } while (await changes.next());
      };
      follow().then(
        () => subscriber.complete(),
        (error: unknown) => (this.#states.isClosed ? subscriber.complete() : subscriber.error(error)),
      );
      return changes.end;
    });
  }

  /**
   * Tells a stream which status the key will have once its unhandled events are handled. A view without `statusOf` cannot say that, so we then
   * wait for all those events with `handleAll`.
   */
  expectations(key: string, handleAll: () => Promise<unknown>): Whole['expected'] {
    const probe: Probe = { key };
    return async (hasEnded) => {
      const { view } = this.#states;
      if (view?.statusOf !== undefined)
        return await this.#read(probe, (now) => (now.unhandled.length === 0 ? null : { status: view.statusOf?.(now) }));
      if (hasEnded) await handleAll();
      return null;
    };
  }

  /** Emits what the view reports about each commit of any key, for `Runtime.peekChanges$`. */
  changes(query: unknown, onPosition?: OnPosition): Observable<unknown> {
    this.#reader();
    const read = (records: KeyStore, key: string, asked: unknown): Reading =>
      this.#answer(this.#currentKey(records, key, { sink: this.#sinkNow }), asked);
    const compare: Comparison = (before, key) => {
      const { next } = read(before, key, query);
      return (after) => [read(after, key, next).value ?? []].flat();
    };
    return this.#states.commits$(compare, { subject: [this.#config.name, query], onPosition });
  }

  /** Returns a page of `Runtime.states` with a `query`. It applies no unhandled event but a selection's cancel. */
  async page(request: StatePageRequest, query: unknown): Promise<StatePage> {
    const { currentKey } = await this.#activity('all');
    return await this.#states.entries(request, (records, key) => this.#answer(currentKey(records, key), query).value);
  }

  /** Calls `read` for each key, with its committed records and the cancel of a selection. */
  async committed<Value>(keys: readonly string[], read: (key: CurrentKey) => Value): Promise<readonly Value[]> {
    const { currentKey } = await this.#activity('all');
    return await this.#states.show(null, (records) => keys.map((key) => read(currentKey(records, key))));
  }

  /** Calls `read` for each key as `get` sees it, with its unhandled events. */
  async current<Value>(keys: readonly string[], read: (key: CurrentKey) => Value): Promise<readonly Value[]> {
    const values: Value[] = [];
    for (let at = 0; at < keys.length; at += READS_AT_ONCE)
      values.push(...(await Promise.all(keys.slice(at, at + READS_AT_ONCE).map((key) => this.#read({ key }, read)))));
    return values;
  }

  /** Counts the runs in each phase. A paused pipeline handles no start and no cancel, so we then count what those will do. */
  async runCounts(prefix: string): Promise<PhaseCounts> {
    const counts = await this.lists.counts(prefix);
    if (!this.isPaused) return counts;
    const keys = await this.unhandledKeys(prefix, PREVIEWS_MAX);
    const phaseOf = (key: CurrentKey) => this.#states.view?.runs?.runOf(key)?.phase;
    for (const phase of await this.lists.phasesOf(keys)) counts[phase] = Math.max(0, counts[phase] - 1);
    for (const phase of await this.current(keys, phaseOf)) if (phase) counts[phase] += 1;
    if (keys.length === PREVIEWS_MAX && prefix === '')
      counts.waiting += Math.max(0, ((await this.#sinkNow?.lag()) ?? 0) - PREVIEWS_MAX);
    return counts;
  }

  /** @internal See `DecisionRequest.mark`. */
  async mark(): Promise<readonly number[] | undefined> {
    return await (await this.#sink()).runs?.decisions.mark();
  }

  /** @internal The keys whose events wait behind a pause or a backlog. */
  async unhandledKeys(prefix: string, limit: number): Promise<readonly string[]> {
    const sink = this.#sinkNow;
    return sink?.isRunning ? await sink.parts.bars.unhandled.keys(prefix, limit) : [];
  }

  /** @internal */
  get isPaused(): boolean {
    return this.#sinkNow?.isPaused === true;
  }

  /** @internal */
  get lists(): RunLists {
    return new RunLists({
      pipeline: this.#config.name,
      states: this.#states,
      clock: this.#running.services.seams.clock,
      activity: (scope) => this.#activity(scope),
      decisions: () => this.#decisionsOnceRunning(),
    });
  }

  get #decisions(): Decisions | undefined {
    return this.#sinkNow?.runs?.decisions;
  }

  /** Only a running sink follows the decisions. So during a reload, a list waits for the next one if a decision is open. */
  async #decisionsOnceRunning(): Promise<Decisions | undefined> {
    if (this.#sinkNow?.isRunning) return this.#decisions;
    const isOpen = await this.#states.query((records) => records.noteNames({ ...DECISION_NOTES, limit: 1 }).length > 0);
    return isOpen ? (await this.#sink()).runs?.decisions : undefined;
  }

  async #activity(scope: 'all' | 'local'): Promise<Activity> {
    const stages = (scope === 'all' && (await this.#others?.(null))) || [];
    const sink = this.#sinkNow;
    return {
      runningKeys: () => new Set([...stages.map(([key]) => key), ...(sink?.tasks ? runningKeysOf(sink.tasks) : [])]),
      currentKey: (records, key) => ({
        ...this.#currentKey(records, key, { sink, stages }),
        unhandled: this.#decisions?.cancelEventsOf(key) ?? [],
      }),
    };
  }

  /**
   * Tells another process how far a key's tasks have come. It first looks for an unhandled cancel of the key, which keeps its tasks from
   * starting. Without a key, it lists the tasks that run here.
   */
  async ownStages(key: string | null): Promise<readonly KeyStage[]> {
    const sink = this.#sinkNow;
    if (sink === undefined) return [];
    if (key === null) return sink.tasks?.attempts.running.map((task) => [task.key, task.name, 'running']) ?? [];
    if (sink.intake.partitionOf(sink.parts.bars.unhandled.partitionOf(key)) === null) return [];
    await sink.parts.bars.lookFor(key);
    return await this.#states.query((records) => {
      const refs = records.noteNames({ ...keyNoteRange('j', key), limit: STAGES_MAX });
      return refs.map((ref) => namesIn(ref).name).map((name): KeyStage => [key, name, sink.keys.stageOf(key, name)]);
    }, 'local');
  }

  /** Calls `use`, which must change nothing, with the key as it is now. */
  async #read<Result>(probe: Probe, use: (key: CurrentKey) => Result): Promise<Result> {
    for (;;) {
      const sink = this.#sinkNow?.isRunning ? this.#sinkNow : await this.#sink();
      try {
        const read = await this.#readIn(sink, probe, use);
        if (read !== null) return read.result;
      } catch (error) {
        if (sink.isRunning) throw error;
      }
      probe.scanned = undefined;
    }
  }

  async #readIn<Result>(sink: Sink, probe: Probe, use: (key: CurrentKey) => Result) {
    const { key } = probe;
    const { unhandled } = sink.parts.bars;
    // If we have stored a cancel for another process's key, tell that process first. The scan below may take longer than the cancel's
    // caller waits.
    const told = sink.parts.bars.takeUntold(key) ? await this.#others?.(key) : undefined;
    if (probe.scanned?.sink !== sink) {
      const read = await unhandled.readNow(key, (unread, records, events) => {
        probe.scanned = { sink, unread };
        probe.hasUnhandled = events.length > 0;
        return use(
          this.#currentKey(records, key, { sink, events, isBehind: sink.isPaused || unhandled.isBehind(unread) }),
        );
      });
      if (read !== null) return read;
      probe.scanned = { sink, unread: await unhandled.findUnread(key) };
    }
    const { unread } = probe.scanned;
    const isBehind = sink.isPaused || unhandled.isBehind(unread);
    let needsOwner = false;
    const readWith = (stages?: readonly KeyStage[]) =>
      unhandled.read(unread, (records, events) => {
        const onStage = (): void => {
          needsOwner ||= !unread.partition.isOwn && hasTasks(records, key);
        };
        probe.hasUnhandled = events.length > 0;
        needsOwner ||= !unread.partition.isOwn && events.some(({ event }) => this.#states.view?.stopsTasks?.(event));
        return use(this.#currentKey(records, key, { sink, events, stages, isBehind, onStage }));
      });
    const read = await readWith(told);
    // Only the owner of the key's partition knows which tasks have begun, and only it can keep them from starting.
    return needsOwner && told === undefined && this.#others !== undefined
      ? await readWith(await this.#others(key))
      : read;
  }

  #currentKey(
    records: KeyStore,
    key: string,
    known: {
      readonly sink: Sink | undefined;
      readonly events?: readonly Delivery[];
      readonly stages?: readonly KeyStage[] | undefined;
      readonly isBehind?: boolean;
      readonly onStage?: () => void;
    },
  ): CurrentKey {
    const { sink, events, stages, isBehind = false } = known;
    const { name, storedName, formerNames, splitFrom } = this.#config;
    const stageOf = (task: string): TaskStage => {
      known.onStage?.();
      return (
        stages?.find((one) => one[0] === key && one[1] === task)?.[2] ?? sink?.keys.stageOf(key, task) ?? 'waiting'
      );
    };
    return {
      ...committedKey(records, key),
      pipeline: storedName,
      pipelineNames: [name, ...formerNames].concat(splitFrom ?? []),
      nowMs: this.#running.services.seams.clock.now(),
      unhandled: events === undefined ? [] : (sink?.runs?.preview(key, events) ?? events),
      isBehind,
      stageOf,
    };
  }

  #answer(key: CurrentKey, query: unknown): Reading {
    return withJsonValue(this.#reader()(key, query));
  }

  #reader(): NonNullable<StateView['read']> {
    const { view } = this.#states;
    if (view?.read !== undefined) return view.read.bind(view);
    const message = `pipeline ${this.#config.name} has no view with read: its handler is not a job or a workflow`;
    throw withCode('NO_RUNS', new RangeError(message));
  }

  /**
   * Follows a key's changes. `next` resolves once the key may have changed since the previous `next`. After `end`, it resolves with
   * false.
   */
  #changesOf(probe: Probe) {
    const { startTimer = systemTimer } = this.#running.services.seams;
    const due = { isChanged: false, isOver: false, errors: [] as unknown[], wake: (): void => {} };
    const onChange = (): void => {
      due.isChanged = true;
      due.wake();
    };
    const onEnd = (): void => {
      due.isOver = true;
      due.wake();
    };
    const onError = (error: unknown): void => {
      due.errors.push(error);
      onEnd();
    };
    const onTouch = (touch: Touch): void => {
      if (needsRead(probe, touch)) onChange();
    };
    const touches = this.#states.touches$(probe.key).subscribe({ next: onTouch, error: onError, complete: onEnd });
    return {
      async next(): Promise<boolean> {
        const polls = probe.hasUnhandled && probe.scanned?.unread.partition.isOwn === false;
        const stopPoll = polls ? startTimer(OTHERS_POLL_MS, onChange) : undefined;
        if (!due.isChanged && !due.isOver) await new Promise<void>((resolve) => (due.wake = resolve));
        stopPoll?.();
        if (due.errors.length > 0) throw due.errors[0];
        due.isChanged = false;
        return !due.isOver;
      },
      end(): void {
        touches.unsubscribe();
        onEnd();
      },
    };
  }

  /** Looks the configuration up each time, because a reload may rename the pipeline. */
  get #config() {
    const { storedName } = this.#states;
    const found = this.#running.checked.pipelines.find(({ config }) => config.storedName === storedName);
    if (found === undefined) throw new RequestError('closed', `pipeline ${storedName} was removed`);
    return found.config;
  }

  get #sinkNow(): Sink | undefined {
    return this.#running.byName.get(this.#config.name)?.stages.sink?.sink;
  }

  /** Returns the running sink. During a reload, it waits for the new one. */
  async #sink(): Promise<Sink> {
    const { closing } = this.#running;
    for (let sink = this.#sinkNow; ; sink = this.#sinkNow) {
      if (sink?.isRunning) return sink;
      if (sink?.intake.halted) throw sink.intake.halted;
      if (closing.signal.aborted || this.#states.isClosed)
        throw new RequestError('closed', `pipeline ${this.#config.name} was closed`);
      await this.#running.waitForSink(closing.signal).catch(() => {}); // The pipeline has closed.
    }
  }
}
