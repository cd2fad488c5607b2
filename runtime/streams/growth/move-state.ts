/** Moves the entries of all partitions through their tables, so that the copies on disk follow, and no state has to fit into memory. */

import { type Growth, movesOutOf } from '../../../core/events/operators/growth-plan.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { STEP_LIST_ENTRY } from '../../../core/events/operators/state-log.ts';
import type { StateTable } from '../../../core/events/operators/state-table.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import { tableMemory } from '../tables/table-memory.ts';
import { placedOperatorsOf } from './obstacles.ts';
import type { GrowthParts } from './parts.ts';

const CHANGES_MAX = 2000;
const CHARS_MAX = 2 << 20;
/** An entry leaves and arrives, and an operator may keep an index and totals on both sides. */
const CHANGES_PER_STEP = 4;

/**
 * Call it while no process runs the operators. @returns how many entries with a key have moved
 * @param assignment  that of partition 0 @throws FencedError once that partition has moved
 */
export async function moveState(parts: GrowthParts, growth: Growth, assignment: number): Promise<number> {
  const { states, services, sink } = parts;
  const partitions = Array.from({ length: Math.max(growth.from, growth.to) }, (_, partition) => partition);
  // An earlier owner may have moved a part.
  states.reload('on this thread');
  const loaded = await states.all(partitions);
  const all = partitions.map((partition) => loaded.get(partition) as PartitionState);
  const changesMax = Math.min(CHANGES_MAX, services.topics.named(sink.intake.store.topic.name).batchMax);
  let [count, changes, chars] = [0, 0, 0];
  try {
    for (const step of stepsOf(parts, all, growth)) {
      if (isTurnOver(services.seams.clock)) await takeTurn();
      sink.closing.throwIfAborted();
      if (step === null) continue;
      count += Number(step.hasKey);
      changes += CHANGES_PER_STEP;
      chars += JSON.stringify(step.value)?.length ?? 0;
      // Two parts of a window may move many pieces when they join.
      const isCrowded = (all[0] as PartitionState).changedKeys > changesMax / 2;
      if (changes + CHANGES_PER_STEP <= changesMax && chars < CHARS_MAX && !isCrowded) continue;
      await commit(parts, all, assignment);
      [changes, chars] = [0, 0];
    }
    if (growth.to === 1 && parts.links[0]?.operator.steps !== undefined) noteMerged(all[0]?.tables[0] as StateTable);
    await commit(parts, all, assignment);
  } catch (error) {
    for (const state of all) state.rollback();
    throw error;
  }
  return count;
}

/** Only a stream that merges has its tables joined. Until its list of steps says so, it is held. */
function noteMerged(table: StateTable): void {
  const list = table.get(STEP_LIST_ENTRY);
  if (list !== undefined) table.put(STEP_LIST_ENTRY, { ...propertiesOf(list), isMerged: true });
}

function* stepsOf(parts: GrowthParts, all: readonly PartitionState[], growth: Growth) {
  for (const placed of placedOperatorsOf(parts)) {
    const tables = all.map((state) => state.tables[placed.at] as StateTable);
    for (let partition = 0; partition < growth.from; partition += 1)
      yield* movesOutOf(partition, placed, tables, growth);
  }
}

async function commit(parts: GrowthParts, all: readonly PartitionState[], assignment: number): Promise<void> {
  const { states, writer, config, sink, services } = parts;
  const { subscription, store } = sink.intake;
  // An operator may have caught it.
  for (const { failure } of all) if (failure !== null) throw failure;
  const changes = states.changesOf(all);
  const stamp = { source: `/pipelines/${config.storedName}`, time: new Date(services.seams.clock.now()).toISOString() };
  const events = changes.log?.recordsOf([changes]).build(stamp).events() ?? [];
  const publishes = events.length === 0 ? [] : [{ topic: services.topics.named(store.topic.name), events }];
  const isCurrent = (): boolean => subscription.assignments().get(0) === assignment;
  const staged = states.stage(all, changes);
  try {
    await writer.apply([], { publishes, settles: [], guards: [0], isCurrent });
  } catch (error) {
    // The commit may have happened.
    staged.aborted('fenced');
    throw error;
  }
  staged.committed();
  await tableMemory.makeRoom();
}
