/** Raises the data format, just before a feature stores its first record (E122). From then on, older releases refuse to start. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { ZnodeOp } from '../../../core/events/results/znode-op.ts';
import { jsonBytes, parseJsonZnode } from '../../../core/events/topics/json-znode.ts';
import { PRODUCER_IDS_PATH } from '../../../core/events/topics/names.ts';
import type { PluginLog } from '../../../core/hooks/steps.ts';
import { hasCode } from '../../../core/kit/errors.ts';
import { JOIN_FOLDER, JoinFolder } from '../../app/data/directory/join-folder.ts';
import { CATALOG_PATH } from '../../app/services/catalog/catalog-znodes.ts';
import { PROCESSES_PATH, parseFacts } from '../../app/services/health/process-facts.ts';
import type { EventZnodes } from '../../events/shared/event-znodes.ts';
import { formatAmong, formatFieldsOf, formatOfTicket, READABLE_FORMAT } from '../events/data-format.ts';
import { tooOld } from './older-peers.ts';

export interface FormatRequest {
  readonly format: number;
  /** What needs it, as the user has written it. */
  readonly feature: string;
}

export interface FormatHost {
  readonly znodes: EventZnodes;
  readonly log: PluginLog;
  /** Whether this process only stands in for a worker that has used the data. */
  readonly hasWorkersData: boolean;
  /** The data directory that this process owns, if any. */
  readonly dataDir: string | null;
  /** `isNew`: only this run has used the data, so no rollback depends on its format. Meeting an older process ends that. */
  readonly data: { isNew: boolean };
}

/** Idempotent. @throws RangeError with the code `WORKER_TOO_OLD` if a process could not read that format */
export async function raiseFormat(request: FormatRequest, host: FormatHost): Promise<void> {
  try {
    await raise(request, host);
  } catch (error) {
    if (hasCode(error, 'WORKER_TOO_OLD')) host.data.isNew = false;
    throw error;
  }
}

async function raise(request: FormatRequest, host: FormatHost): Promise<void> {
  const { format, feature } = request;
  const { znodes, log } = host;
  if (format > READABLE_FORMAT) throw tooOld('the worker', request.feature);
  while (formatAmong(await znodes.children(CATALOG_PATH)) < format) {
    await refuseOlderProcesses(request, znodes);
    await refuseOlderGuests(request, host);
    const ofEventLog = await raiseInEventLog(request, host);
    await znodes.ensure(CATALOG_PATH);
    // The error of an earlier release shows this path, so its name says what to do.
    const path = `${CATALOG_PATH}/@format-${format}-needs-a-newer-threadkeeper`;
    const ofCatalog: ZnodeOp = { type: 'create', path, data: jsonBytes({ format }) };
    if ((await znodes.commit([...ofEventLog, ofCatalog])) === 'conflict') continue;
    if (host.data.isNew) return;
    return log.info(`${feature} has raised the data format to ${format}, which older releases cannot open`);
  }
}

async function refuseOlderProcesses(request: FormatRequest, znodes: EventZnodes): Promise<void> {
  for (const name of await znodes.children(PROCESSES_PATH)) {
    const path = `${PROCESSES_PATH}/${name}`;
    const found = await znodes.read(path);
    if (found === null || parseFacts(name, found.data) === null) continue;
    const { readableFormat = 0 } = parseJsonZnode(path, found.data);
    if (Number(readableFormat) < request.format) throw tooOld(`process ${name}`, request.feature);
  }
}

/** A guest opens the data itself whenever the owner is away. */
async function refuseOlderGuests({ format, feature }: FormatRequest, { dataDir }: FormatHost): Promise<void> {
  if (dataDir === null || !existsSync(join(dataDir, JOIN_FOLDER))) return;
  const older = await new JoinFolder(dataDir).countGuestsWhose((name) => formatOfTicket(name) < format);
  if (older > 0) throw tooOld(`another process of data directory ${dataDir}`, feature);
}

/** @returns no operation if the ensemble has no event log */
async function raiseInEventLog(request: FormatRequest, { znodes, hasWorkersData }: FormatHost): Promise<ZnodeOp[]> {
  const path = PRODUCER_IDS_PATH;
  const found = await znodes.read(path);
  if (found === null) return [];
  const fields = parseJsonZnode(path, found.data);
  const { workerReads = 0, free = fields.next } = fields;
  if (hasWorkersData && Number(workerReads) < request.format) throw tooOld('the last worker', request.feature);
  const data = jsonBytes({ ...fields, free, ...formatFieldsOf(request.format) });
  return [{ type: 'set', path, data, version: found.version }];
}
