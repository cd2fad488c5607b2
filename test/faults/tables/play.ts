/** Plays a story through public calls, and shows the judge every table, history and dead letter after each move. */

import type { Runtime } from 'threadkeeper';
import type { EventInit } from 'threadkeeper/plugin';
import { NAME } from './definition.ts';
import { Fault, Judge, type Sight } from './judge.ts';
import { type Cells, placeOf } from './query.ts';
import {
  type Action,
  type Event,
  editsFunction,
  type Move,
  msOf,
  reads,
  type Story,
  type Table,
  type Value,
} from './story.ts';

export type App = Pick<
  Runtime,
  'states' | 'historyOf' | 'pause' | 'resume' | 'catchUp' | 'advanceTime' | 'backfill' | 'redrive' | 'read'
>;

/** Where a story runs. */
export interface Stage {
  readonly app: App;
  /** Starts with these tables on the stored data, after it has stopped what ran before. */
  deploy(tables: readonly Table[]): Promise<void>;
  runTo(second: number): Promise<void>;
  /** @param sentMs  what the sender's clock shows, if the events have no time */
  publish(topic: string, events: readonly EventInit[], sentMs?: number): Promise<void>;
  deadLetters(): ReturnType<Runtime['deadLetters']>;
  /** The definition's. */
  signs(): Promise<{ readonly lacksPast?: readonly { readonly tables: readonly string[] }[] } | undefined>;
  /** How many events `to` has written since the last start. Null: it cannot tell. */
  outputs(): number | null;
  close(): Promise<void>;
}

/** A history can outlast its key's latest value, so `states` may not list its key. */
const HISTORY_KEYS = ['a', 'b', 'c', 'd', 'ada', 'bob', 'eve', 'g0', 'g1'];

const secondOf = (time: unknown): number => (Date.parse(String(time)) - msOf(0)) / 1000;

export function eventOf({ key, second, value, isUntimed }: Event): EventInit {
  const time = isUntimed ? {} : { time: new Date(msOf(second)).toISOString() };
  return { type: 'some', partitionkey: key, ...time, ...(value && { data: value }) };
}

/** Neighbours of one topic go in one call. */
function batchesOf(events: readonly Event[]): readonly (readonly [Event, ...Event[]])[] {
  const batches: [Event, ...Event[]][] = [];
  for (const event of events) {
    const last = batches.at(-1);
    if (last?.[0].topic === event.topic && !event.isUntimed && !last[0].isUntimed) last.push(event);
    else batches.push([event]);
  }
  return batches;
}

/** Leaves out what says how a value came about: its revision, and when a sliding window last changed. Null: SQL has no such row. */
function cellOf({ steps }: Table, stored: unknown, isMarked = false): Value | null {
  const { revision: _, ...value } = stored as Value;
  const marked = isMarked ? { ...value, partial: true } : value;
  const last = steps.findLast((step) => 'name' in step);
  const isSliding = last?.type === 'window' && 'sliding' in last.kind;
  if ((isSliding || last?.type === 'groupBy') && value.amount === 0) return null;
  return JSON.parse(JSON.stringify(isSliding ? { ...marked, start: undefined, end: undefined } : marked));
}

export async function cellsOf(app: App, table: Table): Promise<Cells> {
  const [name, cells] = [`${NAME}/${table.name}`, new Map<string, Value>()];
  for await (const entry of app.states(name)) {
    const cell = cellOf(table, entry.state, 'partial' in entry && entry.partial === true);
    if (cell !== null) cells.set(entry.key, cell);
  }
  for (const key of table.historyMs === undefined ? [] : HISTORY_KEYS)
    for (const result of await app.historyOf(name, key)) {
      const cell = cellOf(table, result);
      if (cell !== null) cells.set(placeOf(key, cell), cell);
    }
  return cells;
}

class Player {
  readonly judge: Judge;
  readonly #story: Story;
  readonly #stage: Stage;
  #tables: readonly Table[];
  /** No engine can see that a function was edited. So the story does what the manual says, and backfills. */
  #needsBackfill = false;

  constructor(story: Story, stage: Stage) {
    this.judge = new Judge(story);
    this.#story = story;
    this.#stage = stage;
    this.#tables = story.tables;
  }

  async play(move: Move): Promise<void> {
    const { events, action } = move;
    const isBeside = action?.type === 'backfill' && action.isBeside === true;
    const isBacklog = move.isBacklog && !isBeside;
    const stage = this.#stage;
    const isRestart = action?.type === 'restart' || action?.type === 'deploy';
    await stage.runTo(move.second);
    this.judge.onMove(move);
    if (isBacklog) await stage.app.pause(NAME);
    await Promise.all([isBeside && this.#act(action), this.#publish(events)]);
    if (isBacklog && isRestart) await this.#act(action);
    for (const event of events) this.judge.onEvent(event);
    if (isBacklog) await stage.app.resume(NAME);
    await stage.app.catchUp(NAME);
    if (!this.#hasMovedAllClocks(move)) await stage.app.advanceTime(NAME, msOf(move.second));
    await this.#check();
    if (action === undefined || isBeside || (isBacklog && isRestart)) return;
    await this.#act(action);
    await stage.app.catchUp(NAME);
    // A definition that has just got its first clock or its first input with events has no time yet.
    if (action.type === 'deploy') await stage.app.advanceTime(NAME, msOf(move.second));
    await this.#check();
  }

  async #publish(events: readonly Event[]): Promise<void> {
    for (const batch of batchesOf(events)) {
      const [{ topic, second, isUntimed }] = batch;
      await this.#stage.publish(topic, batch.map(eventOf), isUntimed && msOf(second));
    }
  }

  /** The query needs to know the time. With several partitions, or behind an operator that drops events, only `advanceTime` tells it. */
  #hasMovedAllClocks({ second, events }: Move): boolean {
    const readsHits = this.#tables.some((table) => reads(table, 'hits'));
    return (
      !this.#story.isConfigured &&
      this.#story.partitions === 1 &&
      readsHits &&
      events.some((event) => event.topic === 'hits' && event.second === second)
    );
  }

  async #act(action: Action): Promise<void> {
    if (action.type === 'redrive') return void (await this.#stage.app.redrive(NAME));
    if (action.type === 'backfill') return await this.#backfill(action);
    if (action.type === 'deploy') {
      const isEdited = (old: Table) => action.tables.some((one) => one.name === old.name && editsFunction(old, one));
      this.#needsBackfill = this.#tables.some(isEdited);
      this.#tables = action.tables;
      this.judge.onDeploy(action.tables);
    }
    await this.#stage.deploy(this.#tables);
  }

  async #backfill(action: Extract<Action, { type: 'backfill' }>): Promise<void> {
    const table = this.#tables.find(({ name }) => name === action.table);
    const before = this.#stage.outputs();
    const cells = this.#needsBackfill ? await this.#readTables() : new Map();
    this.#needsBackfill = false;
    const outcome = await this.#stage.app.backfill(table ? `${NAME}/${table.name}` : NAME).then(
      ({ tables }) => tables.map((name) => name.slice(NAME.length + 1)),
      (error: unknown) => (error instanceof RangeError ? error.message : Promise.reject(error)),
    );
    this.judge.onBackfill(table ? [table] : this.#tables, outcome, cells);
    await this.#stage.app.catchUp(NAME);
    if (!action.isBeside && this.#stage.outputs() !== before)
      throw new Fault('a backfill has emitted', `${this.#stage.outputs()} for ${before}`);
  }

  async #readTables(): Promise<Sight['tables']> {
    const tables = new Map<string, Cells>();
    for (const table of this.#tables) tables.set(table.name, await cellsOf(this.#stage.app, table));
    return tables;
  }

  /** Null unless compaction may have removed some. */
  async #storedRows(): Promise<Sight['storedRows']> {
    if (!this.#story.isCompacted) return null;
    const seconds = new Set<number>();
    for await (const { time } of this.#stage.app.read('rows')) seconds.add(secondOf(time));
    return seconds;
  }

  async #check(): Promise<void> {
    await this.#stage.app.catchUp(NAME);
    if (this.#needsBackfill) await this.#backfill({ type: 'backfill' });
    const tables = await this.#readTables();
    const letters: Sight['letters'] = (await this.#stage.deadLetters()).map(({ event, cause }) => {
      const { type, time } = event as EventInit;
      return { second: type === 'some' ? secondOf(time) : null, message: cause.message };
    });
    const { lacksPast = [] } = (await this.#stage.signs()) ?? {};
    const waiting = lacksPast.flatMap((one) => one.tables.map((name) => name.slice(NAME.length + 1)));
    this.judge.check({ tables, letters, waiting, storedRows: await this.#storedRows() });
  }
}

export interface Outcome {
  readonly judge: Judge;
  /** With the number of moves that it has taken. */
  readonly failure: { readonly fault: Fault; readonly moves: number } | null;
}

export async function play(story: Story, stage: Stage): Promise<Outcome> {
  const player = new Player(story, stage);
  let moves = 0;
  try {
    await stage.deploy(story.tables);
    for (const move of story.moves) {
      moves += 1;
      await player.play(move);
    }
    return { judge: player.judge, failure: null };
  } catch (error) {
    const fault =
      error instanceof Fault ? error : new Fault(`a call throws ${String(error).slice(0, 40)}`, String(error));
    return { judge: player.judge, failure: { fault, moves } };
  } finally {
    await stage.close();
  }
}
