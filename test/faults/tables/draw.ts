/** Draws a story from a seed. Each has only a few kinds of trouble, so that most of its tables have no excuse. */

import { Prng } from '../../simulation/prng.ts';
import {
  ALL_SHAPES,
  CONFIGURED_SHAPES,
  drawBranch,
  drawChange,
  drawTable,
  LIMIT_SHAPES,
  PROMPT_SHAPES,
  ROW_SHAPES,
  type Shape,
  splitsWindow,
} from './draw-tables.ts';
import type { Action, Event, Move, Story, Table, Topic } from './story.ts';

export const DRAWS = [
  'shuffles',
  'imports',
  'senders',
  'untimed',
  'fast',
  'restarts',
  'backfills',
  'additions',
  'changes',
  'retention',
  'compaction',
] as const;

export type Draw = (typeof DRAWS)[number];

const KEYS = ['a', 'b', 'c', 'd'];
const USERS = ['ada', 'bob', 'eve'];
/** Never reached. */
const FAR_AHEAD_SECONDS = 7200;
/** One seed in so many has the operators of an rc file. */
const CONFIGURED_EVERY = 6;
/** Those are a line with one table. And an event that their first `filter` drops is never too early. */
const NOT_CONFIGURED: readonly Draw[] = ['additions', 'changes', 'fast'];

class Author {
  readonly #chance: Prng;
  readonly #draws: readonly Draw[];
  readonly #shapes: readonly Shape[];
  readonly #usedSeconds = new Set<number>();
  /** A rollback may bring them back. */
  readonly #removed: Table[] = [];
  #tables: readonly Table[] = [];
  #tableCount = 0;
  #second = 0;
  #hasChanged = false;

  constructor(chance: Prng, draws: readonly Draw[], shapes?: readonly Shape[]) {
    this.#chance = chance;
    this.#draws = draws;
    this.#shapes =
      shapes ?? (chance.chance(0.1) ? LIMIT_SHAPES : chance.pick([PROMPT_SHAPES, ROW_SHAPES, ALL_SHAPES, ALL_SHAPES]));
  }

  story(): Story {
    const chance = this.#chance;
    const isConfigured = this.#shapes === CONFIGURED_SHAPES;
    for (let count = isConfigured ? 1 : chance.between(1, 3); count > 0; count -= 1)
      this.#tables = [...this.#tables, this.#newTable()];
    const tables = this.#tables;
    const moves = Array.from({ length: chance.between(5, 8) }, () => this.#move(this.#action()));
    // What a backfill leaves in the steps shows only in later results.
    if (this.#draws.includes('backfills')) moves.push(this.#move({ type: 'backfill' }), this.#move(undefined));
    return {
      partitions: chance.pick([1, 1, 3]),
      retentionMs: this.#draws.includes('retention') ? 50_000 : null,
      isCompacted: this.#draws.includes('compaction'),
      isConfigured,
      tables,
      moves: [...moves, { second: this.#second + 70, events: [], isBacklog: false }],
    };
  }

  #does(draw: Draw, probability: number): boolean {
    return this.#draws.includes(draw) && this.#chance.chance(probability);
  }

  #newTable(): Table {
    const name = `t${++this.#tableCount}`;
    const other = this.#tables.length > 0 && this.#chance.chance(0.25) ? this.#chance.pick(this.#tables) : null;
    const branch = other && drawBranch(this.#chance, name, other, this.#shapes === ALL_SHAPES);
    return branch ?? drawTable(this.#chance, name, this.#shapes);
  }

  #action(): Action | undefined {
    if (this.#hasChanged && this.#chance.chance(0.6)) {
      this.#hasChanged = false;
      return { type: 'backfill' };
    }
    if (this.#does('additions', 0.3)) return this.#deploy(this.#addedOrRemoved());
    if (this.#does('changes', 0.25)) return this.#deploy(this.#changed());
    if (this.#does('restarts', 0.35)) return { type: 'restart' };
    if (this.#does('backfills', 0.15)) return { type: 'backfill', table: this.#chance.pick(this.#tables).name };
    if (this.#does('backfills', 0.15)) return { type: 'backfill', isBeside: true };
    return this.#does('backfills', 0.1) ? { type: 'redrive' } : undefined;
  }

  #deploy(tables: readonly Table[]): Action {
    this.#tables = tables;
    return { type: 'deploy', tables };
  }

  #addedOrRemoved(): readonly Table[] {
    const last = this.#tables.at(-1);
    if (last !== undefined && this.#tables.length > 1 && this.#chance.chance(0.3)) {
      this.#removed.push(last);
      return this.#tables.slice(0, -1);
    }
    return [...this.#tables, this.#removed.pop() ?? this.#newTable()];
  }

  /** Changes one step, in all tables that share it. */
  #changed(): readonly Table[] {
    const changes = this.#tables.flatMap(({ steps }) =>
      steps.map((step) => [step, drawChange(this.#chance, step)] as const),
    );
    const possible = changes.filter(([, next]) => next !== null);
    if (possible.length === 0) return this.#tables;
    const [old, next] = this.#chance.pick(possible);
    const edit = (table: Table): Table => ({
      ...table,
      steps: table.steps.map((step) => (step === old && next) || step),
    });
    if ([...this.#tables, ...this.#removed].map(edit).some(splitsWindow)) return this.#tables;
    this.#hasChanged = true;
    this.#removed.splice(0, Infinity, ...this.#removed.map(edit));
    return this.#tables.map(edit);
  }

  #move(action: Action | undefined): Move {
    const chance = this.#chance;
    const from = this.#second + 1;
    this.#second += chance.pick([8, 10, 17, 20, 30]);
    const second = this.#second;
    const isBacklog = chance.chance(0.25);
    // During a pause, the test can turn its clock back unnoticed, as for a sender that is slow.
    const sent = isBacklog && action?.type !== 'backfill' ? from : second;
    const untimed = this.#does('untimed', 0.6) ? this.#events(3, sent, second, 'hits') : [];
    const live = this.#events(chance.between(2, 9), from, second).sort((a, b) => a.second - b.second);
    const events = this.#does('shuffles', 0.6) ? this.#mixed([], live) : live;
    const others = [
      ...(this.#does('senders', 0.6)
        ? this.#events(3, from - 20, second - 20).sort((a, b) => a.second - b.second)
        : []),
      ...(this.#does('imports', 0.3) ? this.#events(chance.between(2, 8), -150, from) : []),
      ...(this.#does('fast', 0.5) ? this.#events(1, second + 20, second + 55, 'hits') : []),
      ...(this.#does('fast', 0.1) ? this.#events(1, FAR_AHEAD_SECONDS, FAR_AHEAD_SECONDS + 99, 'hits') : []),
    ];
    const all = [...this.#mixed(events, others), ...untimed.map((event) => ({ ...event, isUntimed: true }) as const)];
    return { second, events: all, isBacklog, action };
  }

  #mixed(events: readonly Event[], others: readonly Event[]): readonly Event[] {
    const all = [...events];
    for (const other of others) all.splice(this.#chance.below(all.length + 1), 0, other);
    return all;
  }

  /** Fewer, if a time is taken. */
  #events(count: number, from: number, to: number, only?: Topic): Event[] {
    const chance = this.#chance;
    return Array.from({ length: count }).flatMap((): Event | Event[] => {
      const second = chance.chance(0.15) ? to : chance.between(from, to);
      if (this.#usedSeconds.has(second)) return [];
      this.#usedSeconds.add(second);
      const topic = only ?? (chance.chance(this.#shapes === ROW_SHAPES ? 0.7 : 0.35) ? 'rows' : 'hits');
      if (topic === 'hits' || this.#shapes !== LIMIT_SHAPES) return this.#event(topic, second);
      const hit = second % 5 === 0 || second === from ? [] : this.#events(1, second - 1, second - 1, 'hits');
      return hit.length === 0 ? [] : [...hit, this.#event(topic, second)];
    });
  }

  #event(topic: Topic, second: number): Event {
    const chance = this.#chance;
    const isDeletion = topic === 'rows' && chance.chance(0.2);
    const value = isDeletion ? null : { amount: chance.between(1, 20), user: chance.pick(USERS) };
    return { topic, key: KEYS[Math.min(chance.below(4), chance.below(5))] ?? '', second, value };
  }
}

/** @param allowed  the kinds of trouble from which it takes its own */
export function drawStory(seed: number, allowed: readonly Draw[]): Story {
  const chance = new Prng(seed);
  const isRare = (draw: Draw) => ['untimed', 'fast', 'retention', 'compaction'].includes(draw);
  const own = DRAWS.filter((draw) => chance.chance(isRare(draw) ? 0.25 : 0.5));
  const draws = own.filter((draw) => allowed.includes(draw));
  if (seed % CONFIGURED_EVERY !== 0) return new Author(chance, draws).story();
  return new Author(
    chance,
    draws.filter((draw) => !NOT_CONFIGURED.includes(draw)),
    CONFIGURED_SHAPES,
  ).story();
}
