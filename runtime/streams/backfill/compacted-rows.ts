/**
 * Refuses a backfill whose `groupBy` or `combineLatest` would lose a row (E751).
 *
 * Compaction keeps a key's last event, which need not be its newest. Only the stream's state still has the newer one, and no backfill
 * can compute that again. So this compares the two states, row by row.
 */

import type { StepFacts } from '../../../core/events/backfill/branch.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import type { TableEntries } from '../../../core/events/operators/table-edit.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import type { Cut, LiveStream } from './live.ts';
import type { Plan } from './plan.ts';
import type { Shadow } from './shadow.ts';

const PAGE = 256;
const SHOWN_KEY_CHARS = 200;

interface Compared {
  readonly plan: Plan;
  readonly shadow: Shadow;
  readonly cut: Pick<Cut, 'states' | 'lists'>;
}

/** It yields between its pages. For each, the stream has to stand still, with the backfill at the same cut. @throws Refusal */
export async function* checkRows(live: LiveStream, { plan, shadow, cut }: Compared): AsyncGenerator<void> {
  for (const { step, side, topic } of inputsWithRows(plan))
    for (const state of cut.states) {
      const rows = live.recipe.rowsOf(cut.lists.get(state.partition) ?? {}, step.name);
      if (rows === null) continue;
      const computed = shadow.states.get(state.partition)?.tables[0];
      for await (const entries of pagesOf(live, state, rows.prefix)) {
        for (const [name, stored] of entries) {
          const key = name.slice(rows.prefix.length);
          if (!rows.isNewer(stored, computed?.peek(rows.shadowPrefix + key), side)) continue;
          live.refusedSteps.set(step.name, causeOf(step, topic, key));
          throw live.refusal(causeOf(step, topic, key));
        }
        yield;
      }
    }
}

/** One step that `checkRows` refuses holds up no other table: the backfill begins again, and its plan then leaves that step out. */
export async function repeatWithoutRefused<Result>(live: LiveStream, backfill: () => Promise<Result>): Promise<Result> {
  for (;;) {
    const refusedBefore = live.refusedSteps.size;
    try {
      return await backfill();
    } catch (error) {
      if (live.refusedSteps.size === refusedBefore) throw error;
    }
  }
}

/** The inputs of steps that get the events of a compacted topic, with no state in between. */
function inputsWithRows({ branch: { graph, running }, compacted }: Plan) {
  const topicsOf = (step: StepFacts): readonly string[] => {
    if (step.kind === 'from') return compacted.filter((topic) => topic === step.topic);
    return step.hasState ? [] : graph.inputsOf(step).flatMap(topicsOf);
  };
  return running.flatMap((step) =>
    graph.inputsOf(step).flatMap((input, side) => {
      const [topic] = topicsOf(input);
      return topic === undefined ? [] : { step, side, topic };
    }),
  );
}

async function* pagesOf(live: LiveStream, state: PartitionState, prefix: string): AsyncGenerator<TableEntries> {
  const { clock } = live.services.seams;
  const below = prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
  for (let from = prefix; ;) {
    if (isTurnOver(clock)) await takeTurn(clock);
    const entries = await live.runner.entries(state, { from, below, max: PAGE });
    yield entries;
    if (entries.length < PAGE) return;
    from = `${entries.at(-1)?.[0]}\0`;
  }
}

function causeOf({ name }: StepFacts, topic: string, key: string): string {
  const row = `a newer value of key ${JSON.stringify(key.slice(0, SHOWN_KEY_CHARS))}`;
  const cause = `step ${name} has ${row} than topic ${topic} gives it now, and compaction may have removed that`;
  return `${cause}. Publish that value again. Or deploy a copy of the step and of its table, each with a new name, which gets only what is left`;
}
