/** What keeps a backfill from starting by itself, although a command could run it (E796). */

import { type AddedPart, hasOwnKeys } from '../../../core/events/backfill/added-tables.ts';
import { tablesIn } from '../../../core/events/backfill/branch.ts';
import { obstacleOfEdits } from '../../../core/events/backfill/manual-edits.ts';
import { erasedMsIn, erasedPath, unnotedErasesPath } from '../../../core/events/erase/last-erase.ts';
import { jsonIn } from '../../events/shared/znodes.ts';
import { hasEventsBefore } from '../../pipelines/operations/reprocess/unnoted-erases.ts';
import type { LiveStream } from './live.ts';
import type { Plan } from './plan.ts';

/** They need only each key's last value. */
const OF_ROWS = ['groupBy', 'combineLatest', 'keep'];

/** Null if nothing is in the way. */
export async function obstacleIn(plan: Plan, part: AddedPart, live: LiveStream, signal: AbortSignal) {
  const ofSteps = ofOlderSteps(plan) ?? ofChanged(plan, part.changed, live);
  const ofEdits = obstacleOfEdits(tablesIn(part.branch.stored), live.sink.intake.store);
  return ofSteps ?? ofEdits ?? (await ofUnnotedEdits(part, live)) ?? (await ofErases(plan, live, signal));
}

/** A `setState` before the upgrade has left no note. An added table had no values then. */
async function ofUnnotedEdits({ changed, returned }: AddedPart, { services, config, recipe }: LiveStream) {
  if (tablesIn([...recipe.graph.from(changed), ...returned]).length === 0) return null;
  const noted = await services.znodes.read(unnotedErasesPath(config.storedName));
  if (erasedMsIn(jsonIn(noted?.data ?? null)) === null) return null;
  return 'you may have imported values before the upgrade, or deleted keys, and its backfill would undo that';
}

/** The values behind a changed step have the mark, but they may have events that are gone. No worse value may replace them. */
function ofChanged({ branch, cutoff }: Plan, changed: AddedPart['changed'], live: LiveStream): string | null {
  const way = branch.graph.upTo(changed);
  const hasHadLostEvents = way.some(({ name }) => cutoff?.added.includes(name) === false);
  const lacking = way.find(({ name }) => cutoff?.marking.includes(name));
  if (hasHadLostEvents && lacking !== undefined)
    return `step ${lacking.name} needs events that its input no longer has`;
  if (changed.length === 0 || canFindOwnKeys(live, branch)) return null;
  return 'its values may come from any worker. Stop the other workers for its backfill';
}

/** Otherwise a key's value may be from another worker, which would not remove a mark that comes after its own backfill. */
export function canFindOwnKeys(live: LiveStream, branch: Plan['branch']): boolean {
  return live.hasAllPartitions || !hasOwnKeys(branch);
}

/** The plan's own refusals cover only the steps whose state it replaces. */
function ofOlderSteps({ branch: { stored, running }, cutoff }: Plan): string | null {
  const isCompacted = [...(cutoff?.tables.values() ?? [])].some(
    ({ lost }) => lost[0]?.[0] === -Infinity && lost[0][1] === Infinity,
  );
  const older = running.find((step) => step.hasState && !stored.includes(step) && !OF_ROWS.includes(step.kind));
  return isCompacted && older ? `step ${older.name} needs events that its input no longer has` : null;
}

/** An erase removes no events for a key that a step has made. One that was not noted has hidden none on Kafka either. */
async function ofErases({ branch, starts }: Plan, { services, config }: LiveStream, signal: AbortSignal) {
  const timeAt = async (path: string) => erasedMsIn(jsonIn((await services.znodes.read(path))?.data ?? null));
  const erasedMs = hasOwnKeys(branch) ? await timeAt(erasedPath(config.storedName)) : null;
  const upgradedMs = await timeAt(unnotedErasesPath(config.storedName));
  if (erasedMs === null && upgradedMs === null) return null;
  for (const { topic: name, offsets } of starts) {
    const topic = services.topics.named(name);
    if (topic.propagator.external === undefined && !hasOwnKeys(branch)) continue;
    const causeOf = (erased: string): string =>
      `its backfill could bring back a key that ${erased}, because topic ${name} still has events from before that. Erase such keys again after the backfill`;
    if (await hasEventsBefore(erasedMs, topic, offsets, signal)) return causeOf('you have erased');
    if (await hasEventsBefore(upgradedMs, topic, offsets, signal))
      return causeOf('you may have erased before the upgrade');
  }
  return null;
}
