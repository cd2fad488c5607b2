/**
 * Takes the data of an earlier release to today's format, before a start opens it (E122).
 *
 *     check each step ─▶ write the format ─▶ fence ─▶ convert in each step ─▶ note that it is done
 *
 * A refusal has changed nothing. The format comes before the conversions, so that no earlier release opens half-converted data. Its znode
 * says what is left to do, and which process does it, so the next start continues after a crash.
 */

import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { DATA_FORMAT, formatChildOf, withCurrentFormat } from '../../../../core/events/topics/data-format.ts';
import { jsonBytes, parseJsonZnode } from '../../../../core/events/topics/json-znode.ts';
import { PRODUCER_IDS_PATH } from '../../../../core/events/topics/names.ts';
import { ConfigError } from '../../../../core/kit/errors.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { CATALOG_PATH, readCatalog } from '../catalog/catalog-znodes.ts';
import { isGuardName } from '../catalog/old-guards.ts';
import { PROCESSES_PATH, readLiveProcesses } from '../health/process-facts.ts';
import { refuseOlderWorkers } from './older-processes.ts';
import type { Upgrade } from './step.ts';

const FORMAT_PATH = `${CATALOG_PATH}/${formatChildOf(DATA_FORMAT)}`;
/** Format 18 has the same steps, and later ones only add to what is stored. */
const FORMAT_18_PATH = `${CATALOG_PATH}/${formatChildOf(18)}`;
const LOOK_MS = 250;

/** What is left to do. */
interface Remainder {
  /** Whether no start has completed the steps yet. */
  readonly isFirst: boolean;
  /** The stored names of the pipelines that an earlier release has run last. */
  readonly earlier: readonly string[];
  /** The id of the process that runs the steps. */
  readonly by?: string | undefined;
}

/** Its version is null until the data has today's format. */
type StoredRemainder = Remainder & { readonly version: number | null };

export interface UpgradeHost extends Pick<Upgrade, 'config' | 'checked' | 'hooks' | 'znodes' | 'log' | 'nowMs'> {
  readonly topics: () => Promise<Upgrade['topics']>;
  /** The configuration's name in a refusal. */
  readonly origin: string;
  /** Undefined unless other processes share the ensemble. */
  readonly ownId: string | undefined;
  /** @throws when the process stops */
  readonly wait: (ms: number) => Promise<void>;
}

/** @throws ConfigError if a step refuses; Error if a worker of an earlier release has started meanwhile */
export async function upgradeData(host: UpgradeHost): Promise<void> {
  const { znodes, checked } = host;
  const own = checked.pipelines.map(({ config }) => config.storedName);
  // A server for other workers leaves that to them, because only they fence the old ones.
  if (own.length === 0 && host.ownId === undefined && (await znodes.read(PROCESSES_PATH)) !== null) return;
  let awaited: string | undefined;
  for (;;) {
    const stored = (await readRemainder(znodes)) ?? (await surveyData(znodes));
    if (!stored.isFirst && !stored.earlier.some((name) => own.includes(name))) {
      // A plain ensemble has no znodes of ours.
      if (stored.version !== null || checked.topics.length === 0 || (await store(znodes, stored))) return;
      continue;
    }
    const other = await findConverter(stored, host);
    if (other === undefined && (await runSteps(stored, host))) return;
    if (other !== undefined && other !== awaited)
      host.log.info(`waiting for process ${other}, which converts the data`);
    awaited = other;
    await host.wait(LOOK_MS);
  }
}

/** @returns the name of another live process that runs the steps */
async function findConverter({ by }: Remainder, { znodes, ownId }: UpgradeHost): Promise<string | undefined> {
  if (by === undefined || by === ownId) return undefined;
  return (await readLiveProcesses(znodes)).find(({ id }) => id === by)?.name;
}

/** @returns false if another process was faster */
async function runSteps(stored: StoredRemainder, host: UpgradeHost): Promise<boolean> {
  const { znodes, checked, origin, ownId } = host;
  const { UPGRADE_STEPS } = await import('./steps.ts');
  const { entries } = await readCatalog(znodes);
  const own = checked.pipelines.map(({ config }) => config.storedName);
  // A pipeline that was forgotten meanwhile is a new one.
  const known = stored.earlier.filter((name) => entries.some(({ storedName }) => storedName === name));
  const pipelines = checked.pipelines.filter(({ config }) => known.includes(config.storedName));
  const upgrade: Upgrade = { ...host, pipelines, entries, topics: await host.topics() };

  const refusals = [];
  for (const step of UPGRADE_STEPS) refusals.push(...((await step.check?.(upgrade)) ?? []));
  if (refusals.length > 0) {
    // The checks may have seen what another process has half converted.
    if (((await readRemainder(znodes))?.version ?? null) !== stored.version) return false;
    throw new ConfigError(refusals.map((refusal) => ({ origin, ...refusal })));
  }

  if (!(await store(znodes, { ...stored, by: ownId }))) return false;
  if (stored.version === null) host.log.info(`the data has format ${DATA_FORMAT} now, which earlier releases refuse`);
  const claimed = { ...stored, by: undefined, version: (stored.version ?? -1) + 1 };
  try {
    if (stored.isFirst) await lockOut(stored, host);
    for (const step of UPGRADE_STEPS) await step.convert?.(upgrade);
  } catch (error) {
    // After a failed reload, this process lives on, and others must not wait for it.
    await Promise.allSettled([store(znodes, claimed)]);
    throw error;
  }
  return await store(znodes, { ...claimed, isFirst: false, earlier: known.filter((name) => !own.includes(name)) });
}

async function lockOut({ earlier }: Remainder, { znodes, ownId }: UpgradeHost): Promise<void> {
  if (ownId !== undefined) {
    // One that has started since our own start has either read the format, or is listed by now.
    await refuseOlderWorkers(znodes);
    await (await import('./fence.ts')).fenceOlderWorkers(znodes, earlier);
  }
  for (const child of (await znodes.children(CATALOG_PATH)).filter(isGuardName))
    await znodes.removeTree(`${CATALOG_PATH}/${child}`);
}

async function readRemainder(znodes: EventZnodes, path = FORMAT_PATH): Promise<StoredRemainder | null> {
  const found = await znodes.read(path);
  if (found === null) return null;
  const { isFirst, earlier, by } = parseJsonZnode(path, found.data);
  return {
    isFirst: isFirst === true,
    earlier: Array.isArray(earlier) ? earlier : [],
    by: typeof by === 'string' ? by : undefined,
    version: found.version,
  };
}

async function surveyData(znodes: EventZnodes): Promise<StoredRemainder> {
  const begun = await readRemainder(znodes, FORMAT_18_PATH);
  if (begun !== null) return { isFirst: true, earlier: begun.earlier, version: null };
  const [{ entries }, ids] = await Promise.all([readCatalog(znodes), znodes.read(PRODUCER_IDS_PATH)]);
  const hasOldLog = ids !== null && parseJsonZnode(PRODUCER_IDS_PATH, ids.data).format !== DATA_FORMAT;
  const earlier = entries.map(({ storedName }) => storedName);
  return { isFirst: hasOldLog || earlier.length > 0, earlier, version: null };
}

/** The first call writes the format, to the catalog and to the event log at once. @returns false if another process was faster */
async function store(znodes: EventZnodes, { version, ...remainder }: StoredRemainder): Promise<boolean> {
  const data = jsonBytes(remainder);
  if (version !== null)
    return (await znodes.commit([{ type: 'set', path: FORMAT_PATH, data, version }])) === 'committed';
  const [ids] = await Promise.all([znodes.read(PRODUCER_IDS_PATH), znodes.ensure(CATALOG_PATH)]);
  const ops: ZnodeOp[] = [{ type: 'create', path: FORMAT_PATH, data }];
  if (ids !== null) {
    const fields = withCurrentFormat(parseJsonZnode(PRODUCER_IDS_PATH, ids.data));
    ops.push({ type: 'set', path: PRODUCER_IDS_PATH, data: jsonBytes(fields), version: ids.version });
  }
  return (await znodes.commit(ops)) === 'committed';
}
