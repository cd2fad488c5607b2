/**
 * Takes the data of an earlier release to today's format, before a start opens it (E122).
 *
 *     check each step ─▶ write the format ─▶ convert in each step ─▶ note that it is done
 *
 * A refusal has changed nothing. The format comes before the conversions, so that no earlier release opens half-converted data. Its znode
 * says what is left to do, so the next start continues after a crash.
 */

import type { ZnodeOp } from '../../../../../core/events/results/znode-op.ts';
import { jsonBytes, parseJsonZnode } from '../../../../../core/events/topics/json-znode.ts';
import { PRODUCER_IDS_PATH } from '../../../../../core/events/topics/names.ts';
import { ConfigError } from '../../../../../core/kit/errors.ts';
import { DATA_FORMAT, FORMAT_CHILD, withCurrentFormat } from '../../../../compat/events/data-format.ts';
import type { EventZnodes } from '../../../../events/shared/event-znodes.ts';
import { HISTORY_PATH } from '../../../config/live/config-history.ts';
import { CATALOG_PATH, readCatalog } from '../catalog-znodes.ts';
import type { Upgrade } from './steps.ts';

const FORMAT_PATH = `${CATALOG_PATH}/${FORMAT_CHILD}`;

/** What is left to do. */
interface Remainder {
  /** Whether no start has completed the steps yet. */
  readonly isFirst: boolean;
  /** The stored names of the pipelines that an earlier release has run last. */
  readonly earlier: readonly string[];
}

const NOTHING_LEFT: Remainder = { isFirst: false, earlier: [] };

export interface UpgradeHost extends Pick<Upgrade, 'config' | 'checked' | 'znodes' | 'log'> {
  readonly topics: () => Promise<Upgrade['topics']>;
  /** The configuration's name in a refusal. */
  readonly origin: string;
}

/** @throws ConfigError if a step refuses */
export async function upgradeData(host: UpgradeHost): Promise<void> {
  const { znodes, checked } = host;
  const stored = await readRemainder(znodes);
  const remainder = stored ?? (await surveyData(znodes));
  const pipelines = checked.pipelines.filter(({ config }) => remainder.earlier.includes(config.storedName));
  if (!remainder.isFirst && pipelines.length === 0) {
    // A plain ensemble has no znodes of ours.
    if (stored === null && checked.topics.length > 0) await writeFormat(znodes, remainder);
    return;
  }
  const { UPGRADE_STEPS } = await import('./steps.ts');
  const { entries } = await readCatalog(znodes);
  // A pipeline that was forgotten meanwhile is a new one.
  const known = pipelines.filter(({ config }) => entries.some(({ storedName }) => storedName === config.storedName));
  const upgrade: Upgrade = { ...host, pipelines: known, entries, topics: await host.topics() };
  const refusals = [];
  for (const step of UPGRADE_STEPS) refusals.push(...((await step.check?.(upgrade)) ?? []));
  if (refusals.length > 0) throw new ConfigError(refusals.map((refusal) => ({ origin: host.origin, ...refusal })));
  if (stored === null) {
    await writeFormat(znodes, remainder);
    host.log.info(`the data has format ${DATA_FORMAT} now, which earlier releases cannot open`);
  }
  for (const step of UPGRADE_STEPS) await step.convert?.(upgrade);
  await noteDone(znodes, new Set(pipelines.map(({ config }) => config.storedName)));
}

/** @returns null if the data does not have today's format yet */
async function readRemainder(znodes: EventZnodes): Promise<(Remainder & { readonly version: number }) | null> {
  const found = await znodes.read(FORMAT_PATH);
  if (found === null) return null;
  const { isFirst, earlier } = parseJsonZnode(FORMAT_PATH, found.data);
  return { isFirst: isFirst === true, earlier: Array.isArray(earlier) ? earlier : [], version: found.version };
}

async function surveyData(znodes: EventZnodes): Promise<Remainder> {
  const [{ entries, format }, history, ids] = await Promise.all([
    readCatalog(znodes),
    znodes.children(HISTORY_PATH),
    znodes.read(PRODUCER_IDS_PATH),
  ]);
  // Another process has been faster, and these entries may be its own.
  if (format === DATA_FORMAT) return (await readRemainder(znodes)) ?? NOTHING_LEFT;
  const hasOldLog = ids !== null && parseJsonZnode(PRODUCER_IDS_PATH, ids.data).format !== DATA_FORMAT;
  const earlier = entries.map(({ storedName }) => storedName);
  return { isFirst: hasOldLog || history.length > 0 || earlier.length > 0, earlier };
}

/** Writes it to the catalog and to the event log at once. */
async function writeFormat(znodes: EventZnodes, { isFirst, earlier }: Remainder): Promise<void> {
  await znodes.ensure(CATALOG_PATH);
  for (;;) {
    const [written, ids] = await znodes.readMany([FORMAT_PATH, PRODUCER_IDS_PATH]);
    if (written != null) return;
    const ops: ZnodeOp[] = [{ type: 'create', path: FORMAT_PATH, data: jsonBytes({ isFirst, earlier }) }];
    if (ids != null) {
      const data = jsonBytes(withCurrentFormat(parseJsonZnode(PRODUCER_IDS_PATH, ids.data)));
      ops.push({ type: 'set', path: PRODUCER_IDS_PATH, data, version: ids.version });
    }
    if ((await znodes.commit(ops)) === 'committed') return;
  }
}

async function noteDone(znodes: EventZnodes, converted: ReadonlySet<string>): Promise<void> {
  for (;;) {
    const stored = await readRemainder(znodes);
    if (stored === null) return;
    const data = jsonBytes({ isFirst: false, earlier: stored.earlier.filter((name) => !converted.has(name)) });
    const op = { type: 'set', path: FORMAT_PATH, data, version: stored.version } as const;
    if ((await znodes.commit([op])) === 'committed') return;
  }
}
