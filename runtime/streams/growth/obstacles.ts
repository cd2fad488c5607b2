/** Looks for the state of a pipeline's operators that a growth cannot take along. It reads the change log, so the pipeline may run. */

import { keyOf } from '../../../core/events/envelope/envelope.ts';
import {
  fateOf,
  type Growth,
  keyOfPlaced,
  keysOfPlaced,
  LiveEntries,
  Obstacles,
  type PlacedOperator,
  UNTIL_CLOSED,
} from '../../../core/events/operators/growth-plan.ts';
import { PartitionState } from '../../../core/events/operators/partition-state.ts';
import {
  type LoggedChange,
  loggedNames,
  readStateEvent,
  STEP_LIST_ENTRY,
} from '../../../core/events/operators/state-log.ts';
import { flowOf } from '../../../core/events/plan/config-shape.ts';
import { meetingIn } from '../../../core/events/plan/meeting-keys.ts';
import { isMergedStream } from '../../../core/events/plan/outline.ts';
import { movesHome } from '../../../core/events/state/stray-records.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import { needsMerge } from '../../pipelines/base/config/merged-operators.ts';
import { builtInUrl } from '../../pipelines/base/plugins/built-in.ts';
import { withRecords } from '../../pipelines/event-path/intake/home-writer.ts';
import { hostOf } from '../operators/links.ts';
import type { GrowthParts } from './parts.ts';

/** How many of the newest events show whether a user's operator changes keys. */
const TRIED_MAX = 200;
const KEY_EARLIER = `Set that key before the events reach the topic. ${UNTIL_CLOSED}`;

export function placedOperatorsOf(parts: GrowthParts): readonly PlacedOperator[] {
  const names = loggedNames(parts.links);
  // Once the partitions are merged, only their tables are left to join. The catalog has checked that they can be.
  const isMerged = isMergedStream(parts.config);
  return parts.links.flatMap(({ operator, isStateless }, at) => {
    if (isStateless === true) return [];
    const obstacle = isMerged ? null : obstacleAt(parts, at);
    return { name: names[at] ?? '', at, operator, obstacle, joinsParts: operator.steps === undefined };
  });
}

/** By what the operators declare. */
function obstacleAt({ config, links }: GrowthParts, at: number): string | null {
  if (links[at]?.operator.keyOfEntry === undefined)
    return 'does not say which key an entry belongs to. Give it a keyOfEntry, deploy that, and repeat the growth';
  const position = links[at]?.position ?? at;
  const flows = config.operators.slice(0, position + 1).map((step) => flowOf(step));
  const otherParts = flows.map(({ stateBy = [] }) => (stateBy.includes('partitionkey') ? '' : stateBy.join(' and ')));
  if (otherParts[position])
    return `keeps it by ${otherParts[position]}, while events find their partition by their key. Make that part the key of the topic's events, deploy the operator without "by", and repeat the growth`;
  // The key of a window's result is its group.
  const rekeys = flows.findIndex((flow, one) => flow.rekeys || (flow.timeFrom === 'window-end' && otherParts[one]));
  if (rekeys < 0 || rekeys === position) return null;
  return `gets its keys from operator ${nameAt(links, rekeys) ?? config.operators[rekeys]?.use}. Set that key before the events reach the topic, deploy the pipeline without that change of the key, and repeat the growth`;
}

function nameAt(links: GrowthParts['links'], position: number): string | undefined {
  return loggedNames(links)[links.findIndex((link, at) => (link.position ?? at) === position)];
}

/** Why the topic cannot grow, to follow the pipeline's name. Null if it can. */
export async function refusalOf(
  parts: GrowthParts,
  growth: Growth,
  leftBehindBy: readonly number[],
): Promise<string | null> {
  const { config } = parts;
  const meeting = isMergedStream(config) ? null : meetingIn(config.operators);
  if (meeting?.by === null)
    return `its operator ${config.operators[meeting.at]?.use} needs the events of all partitions. Give its generator a pipeline of its own, deploy that, and repeat the growth`;
  const operators = growth.from === 1 ? await withTrial(parts) : placedOperatorsOf(parts);
  const obstacles = new Obstacles(operators, growth, leftBehindBy);
  await readChanges(parts, obstacles);
  if (obstacles.refusal !== null) return `its ${obstacles.refusal}`;
  // Only a start gives it a merge. Until then, each new partition would have its own part of each group.
  if (meeting !== null && needsMerge(config, growth.to))
    return `its operator ${config.operators[meeting.at]?.use} needs the events of all partitions. Put the operator keyBy with "by": "${meeting.by}" before it, deploy that, and repeat the growth`;
  return await refusalOfWaiting(parts, growth);
}

/** The part of `refusalOf` that is quick enough to repeat while the topic's writes are paused. */
export async function refusalOfWaiting(parts: GrowthParts, growth: Growth): Promise<string | null> {
  const moving = await movingEventsOf(parts, growth);
  if (moving === 'none') return null;
  const opensState = moving === 'redriven' && hasClock(parts);
  if (!opensState && !(await hasEntries(parts))) return null;
  return 'it has delayed or redriven events, which would miss the state of their keys. Repeat the growth once they are handled, or cancel them';
}

/** An operator with a clock stores something for its first event. */
export function hasClock({ links }: GrowthParts): boolean {
  return links.some(({ operator }) => operator.timed !== undefined);
}

export async function hasEntries(parts: GrowthParts): Promise<boolean> {
  const live = new LiveEntries(placedOperatorsOf(parts), (_, { key }) => key !== STEP_LIST_ENTRY);
  await readChanges(parts, live);
  return live.all.length > 0;
}

/** Describes the open state that a growth has left behind. Null if there is none. */
export async function splitBy(parts: GrowthParts, growth: Growth): Promise<string | null> {
  const left = new LiveEntries(placedOperatorsOf(parts), (placed, change) =>
    keysOfPlaced(placed, change).some((key) => {
      const fate = fateOf(placed, key, change.partition, growth);
      return typeof fate === 'number' || fate === 'blocked';
    }),
  );
  await readChanges(parts, left);
  const names = [...new Set(left.all.map(({ placed }) => placed.name))];
  if (names.length === 0) return null;
  const what = `topic ${parts.config.topic} has grown from ${growth.from} to ${growth.to} partitions without its state`;
  return `${what}, so keys have left their open state in operator ${names.join(' and ')} behind (entries: ${left.all.length})`;
}

async function readChanges({ sink, services }: GrowthParts, reader: { take(change: LoggedChange): void }) {
  for await (const events of services.topics.named(sink.intake.store.topic.name).propagator.scan(sink.closing)) {
    for (const change of events.map(readStateEvent)) if (change !== null) reader.take(change);
    if (isTurnOver(services.seams.clock)) await takeTurn();
  }
}

/** Which events wait in the index of a partition that their key would leave. Redriven ones have negative ids. */
async function movingEventsOf(
  { sink, services }: GrowthParts,
  { to }: Growth,
): Promise<'none' | 'delayed' | 'redriven'> {
  const { store, subscription } = sink.intake;
  const { seekOf, keptBelowOf } = subscription;
  await store.query(() => {});
  const moves = movesHome({ read: (use) => store.mirror.read(use), partitions: to, seekOf, keptBelowOf });
  let found: 'none' | 'delayed' = 'none';
  for await (const [record] of withRecords(moves, services.seams.clock)) {
    if (record?.type !== 'waiting') continue;
    if (record.id < 0) return 'redriven';
    found = 'delayed';
  }
  return found;
}

/**
 * A user's operator may change keys without declaring it, and with one partition, no stored entry shows that. So we apply the newest
 * events to empty tables, and compare the keys.
 */
async function withTrial(parts: GrowthParts): Promise<readonly PlacedOperator[]> {
  const { links, config, services } = parts;
  const operators = placedOperatorsOf(parts);
  const lastPosition = Math.max(...operators.map(({ at }) => links[at]?.position ?? at));
  const upToState = links.filter(({ position }, at) => (position ?? at) <= lastPosition);
  const isOwn = upToState.some(({ name, plugin }) => name !== plugin || builtInUrl('operator', name) === null);
  if (!isOwn || operators.some(({ obstacle }) => obstacle !== null)) return operators;
  const chain = hostOf(upToState, {
    complete: (one) => services.topics.complete(one, `/pipelines/${config.storedName}`),
  });
  const rekeyed = new Set<PlacedOperator>();
  for (const { event, key } of await newestDeliveries(parts)) {
    const state = new PartitionState(0, loggedNames(upToState));
    try {
      chain.apply(event, state, services.seams.clock.now());
    } catch {
      continue; // it has become a dead letter
    }
    const isOther = (placed: PlacedOperator, name: string) => ![null, key ?? ''].includes(keyOfPlaced(placed, name));
    for (const placed of operators)
      if (state.tables[placed.at]?.names().some((name) => isOther(placed, name))) rekeyed.add(placed);
  }
  const obstacle = `keeps it by another key than that of the topic's events. ${KEY_EARLIER}`;
  return operators.map((placed) => (rekeyed.has(placed) ? { ...placed, obstacle } : placed));
}

async function newestDeliveries({ sink }: GrowthParts) {
  const { topic } = sink.intake;
  const { bounds } = topic.propagator;
  if (bounds === undefined) return [];
  const [{ ends }, start] = await Promise.all([bounds.extent(sink.closing), bounds.startOf(0, sink.closing)]);
  const stored = [];
  const from = Math.max(start, (ends[0] ?? 0) - TRIED_MAX);
  for await (const { events } of topic.propagator.scanPartition(0, from, sink.closing)) {
    stored.push(...events.map((one) => ({ ...one, topic: topic.name, partition: 0, key: keyOf(one.event) })));
    if (stored.length >= TRIED_MAX) break;
  }
  return (await topic.read(stored)).filter(({ schemaFault }) => schemaFault === undefined);
}
