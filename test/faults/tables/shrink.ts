/** Makes a failing story small: it drops one part after the other, and keeps each cut after which the same kind of fault remains. */

import type { Fault } from './judge.ts';
import type { Outcome } from './play.ts';
import type { Move, Story, Table } from './story.ts';

const PLAYS_MAX = 250;

type Cut = (story: Story) => Story;

const eachMove =
  (change: (move: Move) => Move | readonly Move[]): Cut =>
  (story) => ({ ...story, moves: story.moves.flatMap(change) });

function eachDefinition(change: (tables: readonly Table[]) => readonly Table[]): Cut {
  const inDeploy = (move: Move): Move =>
    move.action?.type === 'deploy' ? { ...move, action: { type: 'deploy', tables: change(move.action.tables) } } : move;
  return (story) => eachMove(inDeploy)({ ...story, tables: change(story.tables) });
}

function definitionsOf({ tables, moves }: Story): readonly (readonly Table[])[] {
  return [tables, ...moves.flatMap(({ action }) => (action?.type === 'deploy' ? [action.tables] : []))];
}

/** The large ones first. */
function cutsOf(story: Story): readonly Cut[] {
  const names = new Set(definitionsOf(story).flatMap((tables) => tables.map(({ name }) => name)));
  const inMove = ({ second }: Move, change: Partial<Move> | null) =>
    eachMove((move) => (move.second === second ? (change ? { ...move, ...change } : []) : move));
  const withoutRules = (table: Table): Table => ({
    ...table,
    steps: table.steps.map((step) =>
      'rules' in step && !step.rules.includes('reduce') ? { ...step, rules: [] } : step,
    ),
  });
  return [
    ...[...names].map((name) => eachDefinition((tables) => tables.filter((table) => table.name !== name))),
    ...story.moves.map((move) => inMove(move, null)),
    ...[{ partitions: 1 }, { retentionMs: null }, { isCompacted: false }].map((change) => (all: Story) => ({
      ...all,
      ...change,
    })),
    ...story.moves.flatMap((move) =>
      [{ action: undefined }, { isBacklog: false }, { events: [] }].map((change) => inMove(move, change)),
    ),
    eachDefinition((tables) => tables.map(withoutRules)),
    ...story.moves.flatMap(({ events }) =>
      events.map((cut) => eachMove((move) => ({ ...move, events: move.events.filter((event) => event !== cut) }))),
    ),
  ];
}

export async function shrink(
  whole: Story,
  first: NonNullable<Outcome['failure']>,
  play: (story: Story) => Promise<Outcome>,
): Promise<{ story: Story; fault: Fault }> {
  let best = { story: { ...whole, moves: whole.moves.slice(0, first.moves) } as Story, fault: first.fault };
  let plays = 0;
  for (let before: Story | null = null; before !== best.story;) {
    before = best.story;
    for (const cut of cutsOf(before)) {
      const story = cut(best.story);
      const isUseless =
        JSON.stringify(story) === JSON.stringify(best.story) || definitionsOf(story).some(({ length }) => length === 0);
      if (isUseless || ++plays > PLAYS_MAX) continue;
      const { failure } = await play(story);
      if (failure?.fault.kind === first.fault.kind)
        best = { story: { ...story, moves: story.moves.slice(0, failure.moves) }, fault: failure.fault };
    }
  }
  return best;
}
