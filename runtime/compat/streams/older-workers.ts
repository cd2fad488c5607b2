/** Finds the workers that run a definition and cannot read a data format, and keeps them away from it once they have left. */

import { encodeOffset, parseOffset } from '../../../core/events/groups/group-state.ts';
import { type CatalogEntry, hasName, type TopicPlace } from '../../../core/events/plan/catalog.ts';
import { handlerPipelineOf } from '../../../core/events/plan/config-shape.ts';
import type { ZnodeOp } from '../../../core/events/results/znode-op.ts';
import { jsonBytes, parseJsonZnode } from '../../../core/events/topics/json-znode.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { CATALOG_PATH, readCatalog } from '../../app/services/catalog/catalog-znodes.ts';
import { hasEnded, PROCESSES_PATH, type ProcessFacts, parseFacts } from '../../app/services/health/process-facts.ts';
import type { EventZnodes } from '../../events/shared/event-znodes.ts';
import { updateJson } from '../../events/shared/znodes.ts';
import { RELEASED } from '../../events/topics.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import { ROUNDS_PATH } from '../../pipelines/lifecycle/rounds.ts';
import { guardedFormatOf, guardNameOf, guardOf, withHiddenNames } from '../app/guarded-names.ts';
import { tooOld } from '../app/older-peers.ts';
import type { FormatRequest } from '../app/raise-format.ts';
import { DEFINITIONS_FORMAT } from '../events/data-format.ts';
import { fenced } from '../pipelines/fenced-rounds.ts';
import type { ConversionStep, StoredDefinition } from './step.ts';

/** A worker that is still starting has not said which pipelines it has, so it counts too. */
export async function olderWorkersOf(
  config: PipelineConfig,
  znodes: EventZnodes,
  needed = DEFINITIONS_FORMAT,
): Promise<readonly string[]> {
  const names = [config.name, ...config.formerNames];
  return (await liveProcesses(znodes))
    .filter(({ format, pipelines = names }) => format < needed && pipelines.some((one) => names.includes(one)))
    .map(({ name }) => name);
}

export async function liveProcesses(znodes: EventZnodes): Promise<readonly (ProcessFacts & { format: number })[]> {
  const names = await znodes.children(PROCESSES_PATH);
  const found = await znodes.readMany(names.map((name) => `${PROCESSES_PATH}/${name}`));
  return names.flatMap((name, at) => {
    const data = found[at]?.data ?? null;
    const facts = parseFacts(name, data);
    if (data === null || facts === null || hasEnded(facts)) return [];
    return { ...facts, format: Number(parseJsonZnode(name, data).readableFormat ?? 0) };
  });
}

/** From then on, an older worker with this pipeline refuses to start. Idempotent. */
export async function guardNames(storedName: string, znodes: EventZnodes, needed = DEFINITIONS_FORMAT): Promise<void> {
  for (;;) {
    const { entries, versions, guards } = await readCatalog(znodes);
    const [entry, version] = [entries.find((one) => one.storedName === storedName), versions.get(storedName)];
    if (entry === undefined || version === undefined) {
      if (needed === DEFINITIONS_FORMAT) return;
      // The steps would write the new form without a guard.
      throw new Error('the catalog does not have the definition yet');
    }
    const format = Math.max(needed, guardedFormatOf(storedName, guards) ?? 0);
    const missing = [entry.name, ...entry.formerNames].filter((name) => !guards.has(guardNameOf(name, format)));
    if (missing.length === 0) return;
    const path = `${CATALOG_PATH}/${storedName}`;
    const hiding: ZnodeOp = { type: 'set', path, data: jsonBytes({ ...withHiddenNames(entry, format) }), version };
    const creations = missing.map((name) => creationOf(guardOf(name, entry, format)));
    if ((await znodes.commit([hiding, ...creations])) === 'committed') return;
  }
}

function creationOf(guard: CatalogEntry): ZnodeOp {
  return { type: 'create', path: `${CATALOG_PATH}/${guard.storedName}`, data: jsonBytes({ ...guard }) };
}

export const FENCE_STEP: ConversionStep = {
  name: 'fence',
  doing: 'older workers are being locked out',
  async isNeeded({ config, services, znodes, entries, isCurrent, hasBegun }) {
    if (services.sharing === null) return false;
    if (hasBegun || isCurrent) return hasBegun;
    return (
      entries.some((entry) => hasName(entry, config.storedName)) || (await olderWorkersOf(config, znodes)).length > 0
    );
  },
  run: (conversion) => fence(conversion, DEFINITIONS_FORMAT),
};

/**
 * On an external ensemble, for a format that needs no conversion. The definition runs meanwhile (E740). Idempotent.
 * @returns whether an older worker may have run it until now
 * @throws RangeError with the code `WORKER_TOO_OLD` while one does
 */
export async function lockOutWorkers(stored: StoredDefinition, { format, feature }: FormatRequest): Promise<boolean> {
  const { config, znodes } = stored;
  const donePath = `/threadkeeper/pipelines/${config.storedName}/format-${format}`;
  const refuseOlder = async (): Promise<void> => {
    const [older] = await olderWorkersOf(config, znodes, format);
    if (older !== undefined) throw tooOld(`process ${older}`, feature);
  };
  if ((await znodes.read(donePath)) !== null) return false;
  await refuseOlder();
  await guardNames(config.storedName, znodes, format);
  // One that has started meanwhile is either refused, or listed by now.
  await refuseOlder();
  await fence(stored, format);
  await znodes.ensure(donePath);
  return true;
}

/** A worker whose session has ended may only be frozen. It must neither get a partition again, nor commit in one that it had. */
async function fence(stored: StoredDefinition, format: number): Promise<void> {
  const { config, services, entries } = stored;
  const groups = [config.storedName, ...(format === DEFINITIONS_FORMAT ? [handlerPipelineOf(config.storedName)] : [])];
  const { znodes, seams: time, draining: signal } = services;
  await updateJson({ znodes, path: ROUNDS_PATH, time, signal }, (json) => {
    const rounds = propertiesOf(json);
    return { ...rounds, ...Object.fromEntries(groups.map((group) => [group, fenced(rounds[group], format)])) };
  });
  for (const { storedName, place, earlier } of entries.filter((entry) => groups.includes(entry.storedName))) {
    const places = [place ?? [], earlier].flat().filter((one) => stored.topics.canReach(one));
    for (const one of places) await releaseOffsets({ group: storedName, place: one, needed: format }, stored);
  }
}

/** A member commits only while the offset's znode names it. */
async function releaseOffsets(
  { group, place, needed }: { group: string; place: TopicPlace; needed: number },
  { topics, znodes }: StoredDefinition,
): Promise<void> {
  const parent = await topics.use(place, async (topic) => topic.offsetsPath(group));
  for (let isDone = parent === null; !isDone; ) {
    const paths = (await znodes.children(`${parent}`)).map((partition) => `${parent}/${partition}`);
    const found = await znodes.readMany(paths);
    const current = (await liveProcesses(znodes)).filter(({ format }) => format >= needed);
    const ops = paths.flatMap((path, at): ZnodeOp[] => {
      const stored = found[at];
      const offset = stored && parseOffset(path, stored.data);
      if (!stored || !offset?.member.includes('@')) return [];
      if (current.some(({ id }) => offset.member.endsWith(`@${id}`))) return [];
      return [{ type: 'set', path, data: encodeOffset({ ...offset, member: RELEASED }), version: stored.version }];
    });
    isDone = ops.length === 0 || (await znodes.commit(ops)) === 'committed';
  }
}
