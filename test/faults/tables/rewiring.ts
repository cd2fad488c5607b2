/**
 * Stories in which a deploy changes a chain in any way but the edit of a function, and retention overtakes a pause. Their events come in
 * order, and nobody runs a backfill. So each value has to equal its query, or be partial.
 */

import { isDeepStrictEqual } from 'node:util';
import { Prng } from '../../simulation/prng.ts';
import { definitionOf, NAME } from './definition.ts';
import { ALL_SHAPES, drawChange, drawTable } from './draw-tables.ts';
import { Fault } from './judge.ts';
import { cellsOf, eventOf, type Stage } from './play.ts';
import { query } from './query.ts';
import { type Event, isFixed, type Move, msOf, reads, type Step, type Story, type Table, type Topic } from './story.ts';

export const REWIRING_EXCUSES = [
  'partial: events gone',
  'partial: input dropped',
  'partial: backfill waits',
  'missing: events gone',
  'missing: backfill waits',
] as const;

const RETENTION_MS = 50_000;
const KEYS = ['a', 'b', 'c'];
const USERS = ['ada', 'bob', 'eve'];
const MAP: Step = { type: 'map', factor: 2 };
const WHERE: Step = { type: 'filter', deletes: false, isDefault: false };

/** A step that is put first keeps one right result. */
function withFirstStep(chance: Prng, table: Table, name: string): Table {
  const ofHits: readonly Step[] = [MAP, WHERE, { type: 'keyBy', by: 'group' }, { type: 'dedupe', name }];
  const step = chance.pick(table.from === 'hits' ? ofHits : [MAP, WHERE, { ...WHERE, deletes: true }]);
  return { ...table, steps: [step, ...table.steps] };
}

function withOtherStep(chance: Prng, table: Table): Table {
  const at = chance.below(table.steps.length || 1);
  const step = table.steps[at];
  if (step === undefined) return table;
  const isNeedless = ['map', 'filter', 'wrap', 'dedupe'].includes(step.type) || (step.type === 'keyBy' && at === 0);
  if (isNeedless) return { ...table, steps: table.steps.toSpliced(at, 1) };
  const next = isFixed(step) && chance.chance(0.4) ? { ...step, early: !step.early } : drawChange(chance, step);
  return { ...table, steps: table.steps.with(at, next ?? step) };
}

/** Its steps with state have new names. Without any, two chains may differ only in a function. */
function redrawn(chance: Prng, table: Table, name: string): Table {
  const next = { ...drawTable(chance, name, ALL_SHAPES), name: table.name };
  return next.steps.some((step) => 'name' in step && step.type !== 'merge') ? next : table;
}

function rewired(chance: Prng, table: Table, name: string): Table {
  const next = chance.pick([
    () => withFirstStep(chance, table, name),
    () => withOtherStep(chance, table),
    () => redrawn(chance, table, name),
    () => ({ ...table, historyMs: 2 * (table.historyMs ?? 43_200_000) }),
  ])();
  try {
    definitionOf([next]);
    return isDeepStrictEqual(next, table) ? rewired(chance, table, name) : next;
  } catch {
    return rewired(chance, table, name); // It is refused.
  }
}

/** A key gets up to three hits, so some gaps have only one offset. */
function eventsBefore(chance: Prng, second: number): readonly Event[] {
  const rows = Array(chance.between(1, 3)).fill(chance.pick(KEYS));
  const places = KEYS.flatMap((key) => Array(chance.between(1, 3)).fill(['hits', key]));
  const all: (readonly [Topic, string])[] = [];
  for (const place of [...places, ...rows.map((key) => ['rows', key] as const)])
    all.splice(chance.below(all.length + 1), 0, place);
  return all.map(([topic, key], at): Event => {
    const isDeletion = topic === 'rows' && chance.chance(0.2);
    const value = isDeletion ? null : { amount: chance.between(1, 20), user: chance.pick(USERS) };
    return { topic, key, second: second - all.length + 1 + at, value };
  });
}

export function drawRewiring(seed: number): Story {
  const chance = new Prng(seed);
  const hasRetention = chance.chance(0.4);
  const first = drawTable(chance, 't', ALL_SHAPES);
  let [table, second] = [first, 0];
  const moves = Array.from({ length: 5 }, (_, at): Move => {
    second += chance.pick([13, 17, 30]);
    const move = { second, events: eventsBefore(chance, second), isBacklog: hasRetention && chance.chance(0.3) };
    if (move.isBacklog) second += 2 * (RETENTION_MS / 1000);
    if (at === 4 || !chance.chance(hasRetention ? 0.3 : 0.6)) return move;
    table = rewired(chance, table, `s${at}`);
    return { ...move, action: { type: 'deploy', tables: [table] } };
  });
  const topics = { partitions: chance.pick([1, 1, 3]), retentionMs: hasRetention ? RETENTION_MS : null };
  return { ...topics, isCompacted: false, tables: [first], moves };
}

class Rewiring {
  readonly excuses = new Set<(typeof REWIRING_EXCUSES)[number]>();
  rightValues = 0;
  readonly #story: Story;
  readonly #stage: Stage;
  readonly #events: Event[] = [];
  #table: Table;
  /** Whether it has needed events that retention may have removed. */
  #lacksEvents = false;
  /** The values from a topic that it no longer reads stay. They excuse no missing one. */
  #hasDroppedInput = false;

  constructor(story: Story, stage: Stage) {
    this.#story = story;
    this.#stage = stage;
    this.#table = story.tables[0] as Table;
  }

  /** A backlog waits until retention has removed it. */
  async play({ second, events, isBacklog, action }: Move): Promise<void> {
    const stage = this.#stage;
    await stage.runTo(second);
    if (isBacklog) await stage.app.pause(NAME);
    for (const event of events) await stage.publish(event.topic, [eventOf(event)]);
    this.#events.push(...events);
    if (isBacklog) {
      await stage.runTo(second + 2 * (RETENTION_MS / 1000));
      await stage.app.resume(NAME);
      this.#lacksEvents = true;
    }
    await this.#check(second);
    if (action?.type !== 'deploy') return;
    const [before, table] = [this.#table, action.tables[0] as Table];
    const dropsInput = (['hits', 'rows'] as const).some((topic) => reads(before, topic) && !reads(table, topic));
    this.#table = table;
    this.#lacksEvents ||= this.#story.retentionMs !== null;
    this.#hasDroppedInput ||= dropsInput;
    await stage.deploy(action.tables);
    await this.#check(second);
  }

  async #check(second: number): Promise<void> {
    const { app } = this.#stage;
    await app.catchUp(NAME);
    await app.advanceTime(NAME, msOf(second));
    await app.catchUp(NAME);
    const [found, wanted] = [await cellsOf(app, this.#table), query(this.#table, this.#events, msOf(second))];
    const isWaiting = ((await this.#stage.signs())?.lacksPast ?? []).length > 0;
    const reason = this.#lacksEvents ? 'events gone' : isWaiting ? 'backfill waits' : null;
    for (const place of new Set([...found.keys(), ...wanted.keys()])) {
      const [own, right] = [found.get(place), wanted.get(place)];
      if (isDeepStrictEqual(own, right)) this.rightValues += 1;
      else if (reason !== null && (own === undefined || own.partial === true))
        this.excuses.add(`${own === undefined ? 'missing' : 'partial'}: ${reason}`);
      else if (this.#hasDroppedInput && own?.partial === true) this.excuses.add('partial: input dropped');
      else
        throw new Fault(
          'a value is wrong',
          `at ${second}, ${place} is ${JSON.stringify(own)} for ${JSON.stringify(right)}`,
        );
    }
  }
}

/** @throws Fault */
export async function playRewiring(story: Story, stage: Stage): Promise<Pick<Rewiring, 'excuses' | 'rightValues'>> {
  const rewiring = new Rewiring(story, stage);
  try {
    await stage.deploy(story.tables);
    for (const move of story.moves) await rewiring.play(move);
    return rewiring;
  } finally {
    await stage.close();
  }
}
