/**
 * Takes the data of an earlier release to today's format, before a start opens it (E122).
 *
 *     check each step ─▶ write the format ─▶ fence ─▶ convert in each step ─▶ note that it is done
 *
 * A refusal has changed nothing. The format comes before the conversions, so that no earlier release opens half-converted data. Its znode
 * says what is left to do, and which process does it, so the next start continues after a crash.
 */

import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import {
  DATA_FORMAT,
  formatAmong,
  formatChildOf,
  withCurrentFormat,
} from '../../../../core/events/topics/data-format.ts';
import { jsonBytes, parseJsonZnode } from '../../../../core/events/topics/json-znode.ts';
import { PRODUCER_IDS_PATH } from '../../../../core/events/topics/names.ts';
import { ConfigError } from '../../../../core/kit/errors.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { CATALOG_PATH, readCatalog } from '../catalog/catalog-znodes.ts';
import { isGuardName } from '../catalog/old-guards.ts';
import { PROCESSES_PATH, readLiveProcesses } from '../health/process-facts.ts';
import { refuseOlderWorkers } from './older-processes.ts';
import type { Upgrade } from './step.ts';

const FORMAT_PATH = formatPathOf(DATA_FORMAT);
/** The last format of 0.1.x. It stands for the earlier ones too: they need the same steps, and their znodes list no pipelines. */
const FORMAT_OF_0_1 = 17;
const LOOK_MS = 250;

/** A pipeline that an earlier release has run last. */
interface EarlierPipeline {
  readonly storedName: string;
  /** It has had the steps up to this format. */
  readonly format: number;
}

/** What is left to do. */
interface Remainder {
  /** Whether no start has completed the steps yet. */
  readonly isFirst: boolean;
  readonly earlier: readonly EarlierPipeline[];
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
    if (!stored.isFirst && !stored.earlier.some(({ storedName }) => own.includes(storedName))) {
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
  const known = stored.earlier.filter((one) => entries.some(({ storedName }) => storedName === one.storedName));
  const topics = await host.topics();
  const work = UPGRADE_STEPS.flatMap(({ format, steps }) => {
    const behind = new Set(known.filter((one) => one.format < format).map(({ storedName }) => storedName));
    const pipelines = checked.pipelines.filter(({ config }) => behind.has(config.storedName));
    const upgrade: Upgrade = { ...host, pipelines, entries, topics };
    return steps.map((step) => ({ step, upgrade }));
  });

  const refusals = [];
  for (const { step, upgrade } of work) refusals.push(...((await step.check?.(upgrade)) ?? []));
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
    for (const { step, upgrade } of work) await step.convert?.(upgrade);
  } catch (error) {
    // After a failed reload, this process lives on, and others must not wait for it.
    await Promise.allSettled([store(znodes, claimed)]);
    throw error;
  }
  const earlier = known.filter(({ storedName }) => !own.includes(storedName));
  return await store(znodes, { ...claimed, isFirst: false, earlier });
}

async function lockOut({ earlier }: Remainder, { znodes, ownId, wait }: UpgradeHost): Promise<void> {
  if (ownId !== undefined) {
    // One that has started since our own start has either read the format, or is listed by now.
    await refuseOlderWorkers(znodes, wait);
    const pipelines = earlier.map(({ storedName }) => storedName);
    await (await import('./fence.ts')).fenceOlderWorkers(znodes, pipelines);
  }
  for (const child of (await znodes.children(CATALOG_PATH)).filter(isGuardName))
    await znodes.removeTree(`${CATALOG_PATH}/${child}`);
}

function formatPathOf(format: number): string {
  return `${CATALOG_PATH}/${formatChildOf(format)}`;
}

async function readRemainder(znodes: EventZnodes, format = DATA_FORMAT): Promise<StoredRemainder | null> {
  const path = formatPathOf(format);
  const found = await znodes.read(path);
  if (found === null) return null;
  const { isFirst, earlier, by } = parseJsonZnode(path, found.data);
  return {
    isFirst: isFirst === true,
    // Formats 18 and 19 list only the names of what 0.1.x has left.
    earlier: (Array.isArray(earlier) ? earlier : []).map((one) =>
      typeof one === 'string' ? { storedName: one, format: FORMAT_OF_0_1 } : one,
    ),
    by: typeof by === 'string' ? by : undefined,
    version: found.version,
  };
}

/** Takes over what the last upgrade has left. Every other pipeline of the catalog has that upgrade's format. */
async function surveyData(znodes: EventZnodes): Promise<StoredRemainder> {
  const [{ entries }, ids] = await Promise.all([readCatalog(znodes), znodes.read(PRODUCER_IDS_PATH)]);
  const hasOldLog = ids !== null && parseJsonZnode(PRODUCER_IDS_PATH, ids.data).format !== DATA_FORMAT;
  const format = Math.max(FORMAT_OF_0_1, formatAmong(await znodes.children(CATALOG_PATH)));
  const last = format > FORMAT_OF_0_1 ? await readRemainder(znodes, format) : null;
  const earlier = entries.map(
    ({ storedName }) => last?.earlier.find((one) => one.storedName === storedName) ?? { storedName, format },
  );
  return { isFirst: last !== null || hasOldLog || earlier.length > 0, earlier, version: null };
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
