/** Finds the workers of release 0.1.2 that run a definition, and keeps them away from it once they have left. */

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
import { RELEASED } from '../../events/topics/groups/previous-owners.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import { ROUNDS_PATH } from '../../pipelines/running/lifecycle/rounds.ts';
import { guardNameOf, guardOf, withHiddenNames } from '../app/guarded-names.ts';
import { DEFINITIONS_FORMAT } from '../events/data-format.ts';
import { fenced } from '../pipelines/fenced-rounds.ts';
import type { ConversionStep, StoredDefinition } from './step.ts';

/** A worker that is still starting has not said which pipelines it has, so it counts too. */
export async function olderWorkersOf(config: PipelineConfig, znodes: EventZnodes): Promise<readonly string[]> {
  const names = [config.name, ...config.formerNames];
  return (await liveProcesses(znodes))
    .filter(
      ({ format, pipelines = names }) => format < DEFINITIONS_FORMAT && pipelines.some((one) => names.includes(one)),
    )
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
export async function guardNames(storedName: string, znodes: EventZnodes): Promise<void> {
  for (;;) {
    const { entries, versions, guards } = await readCatalog(znodes);
    const [entry, version] = [entries.find((one) => one.storedName === storedName), versions.get(storedName)];
    if (entry === undefined || version === undefined) return;
    const missing = [entry.name, ...entry.formerNames].filter((name) => !guards.has(guardNameOf(name)));
    if (missing.length === 0) return;
    const path = `${CATALOG_PATH}/${storedName}`;
    const hiding: ZnodeOp = { type: 'set', path, data: jsonBytes({ ...withHiddenNames(entry) }), version };
    if ((await znodes.commit([hiding, ...missing.map((name) => creationOf(guardOf(name, entry)))])) === 'committed')
      return;
  }
}

function creationOf(guard: CatalogEntry): ZnodeOp {
  return { type: 'create', path: `${CATALOG_PATH}/${guard.storedName}`, data: jsonBytes({ ...guard }) };
}

/** A worker whose session has ended may only be frozen. It must neither get a partition again, nor commit in one that it had. */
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
  async run(conversion) {
    const { config, services, entries } = conversion;
    const groups = [config.storedName, handlerPipelineOf(config.storedName)];
    const { znodes, seams: time, draining: signal } = services;
    await updateJson({ znodes, path: ROUNDS_PATH, time, signal }, (json) => {
      const rounds = propertiesOf(json);
      return { ...rounds, ...Object.fromEntries(groups.map((group) => [group, fenced(rounds[group])])) };
    });
    for (const { storedName, place, earlier } of entries.filter((entry) => groups.includes(entry.storedName))) {
      const places = [place ?? [], earlier].flat().filter((one) => conversion.topics.canReach(one));
      for (const one of places) await releaseOffsets(storedName, one, conversion);
    }
  },
};

/** A member commits only while the offset's znode names it. */
async function releaseOffsets(group: string, place: TopicPlace, { topics, znodes }: StoredDefinition): Promise<void> {
  const parent = await topics.use(place, async (topic) => topic.offsetsPath(group));
  for (let isDone = parent === null; !isDone; ) {
    const paths = (await znodes.children(`${parent}`)).map((partition) => `${parent}/${partition}`);
    const found = await znodes.readMany(paths);
    const current = (await liveProcesses(znodes)).filter(({ format }) => format >= DEFINITIONS_FORMAT);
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
