/** The catalog of pipelines in znodes: `/threadkeeper/catalog/<stored name>` has each entry as JSON. */

import { CATALOG_PATH, type CatalogChange, type CatalogEntry } from '../../../../core/events/plan/catalog.ts';
import { isSame } from '../../../../core/events/plan/differences.ts';
import { checkFormat, FORMAT_NAME, formatAmong } from '../../../../core/events/topics/data-format.ts';
import { jsonBytes, parseJsonZnode } from '../../../../core/events/topics/json-znode.ts';
import { type Report, readSetting } from '../../../../core/kit/config-problems.ts';
import { ConfigError } from '../../../../core/kit/errors.ts';
import { flag, list, number, object, optional, text, textLike } from '../../../../core/kit/fields.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { fromHistory } from '../../config/live/old-history.ts';
import { isGuardName, withRealNames } from './old-guards.ts';

export { CATALOG_PATH };

/** How many znodes one request reads, or one transaction writes. */
const AT_ONCE = 100;

export type CatalogReader = Pick<EventZnodes, 'read' | 'readMany' | 'children'>;

const count = number({ min: 0, whole: true });
const TOPIC = { topic: text(), propagator: text() };
export const PLACE = { ...TOPIC, letters: optional(object(TOPIC)) };
export const PREFIX = optional(textLike({ expected: 'a string', pattern: /^/ }));
const operatorKeys = number({ min: 0, whole: true, otherwise: 0 });
const COUNTS = { unhandled: count, keys: count, operatorKeys, timers: count, waiting: count, deadLetters: count };
const ENTRY = object({
  storedName: text(),
  name: text(),
  formerNames: list(text()),
  topic: text(),
  place: optional(object(PLACE)),
  earlier: list(
    object({ ...PLACE, left: optional(object({ hasRead: flag(), partitions: optional(count), ...COUNTS })) }),
  ),
  prefix: PREFIX,
});

export interface StoredCatalog {
  readonly entries: readonly CatalogEntry[];
  /** By stored name. An entry without a version comes from the history. */
  readonly versions: ReadonlyMap<string, number>;
  readonly isComplete: boolean;
}

/** @throws EventZnodeError or ConfigError for a znode that is not an entry */
export async function readCatalog(znodes: CatalogReader): Promise<StoredCatalog> {
  const root = await znodes.read(CATALOG_PATH);
  const names = root === null ? [] : await znodes.children(CATALOG_PATH);
  checkFormat(formatAmong(names));
  const pipelines = names.filter((name) => !FORMAT_NAME.test(name) && !isGuardName(name));
  const found = await readChildren(znodes, CATALOG_PATH, pipelines);
  const stored = found.map(({ path, data, version }) => ({ entry: parseCatalogEntry(path, data), version }));
  const versions = new Map(stored.map(({ entry, version }) => [entry.storedName, version]));
  const isComplete = root !== null && root.data.length > 0;
  const older = isComplete ? [] : (await fromHistory(znodes)).filter(({ storedName }) => !versions.has(storedName));
  return { entries: [...stored.map(({ entry }) => entry), ...older], versions, isComplete };
}

/**
 * Writes the entries that differ. @returns false if another process has changed one of them: read the catalog again
 * @param first  further operations, which count at the latest when an entry does
 */
export async function writeCatalog(
  znodes: EventZnodes,
  { versions, isComplete }: StoredCatalog,
  changes: readonly Pick<CatalogChange, 'before' | 'after'>[],
  first: Parameters<EventZnodes['commit']>[0] = [],
): Promise<boolean> {
  const ops = changes.flatMap(({ before, after }) => {
    const [path, version] = [`${CATALOG_PATH}/${after.storedName}`, versions.get(after.storedName)];
    const data = jsonBytes({ ...after });
    if (version === undefined) return { type: 'create', path, data } as const;
    return isSame(before, after) ? [] : ({ type: 'set', path, data, version } as const);
  });
  if (ops.length === 0 && (isComplete || changes.length === 0)) return true;
  const { version } = await znodes.ensure(CATALOG_PATH);
  const completion = { type: 'set', path: CATALOG_PATH, data: jsonBytes({}), version } as const;
  const all = [...first, ...ops, ...(isComplete ? [] : [completion])];
  for (let at = 0; at < all.length; at += AT_ONCE)
    if ((await znodes.commit(all.slice(at, at + AT_ONCE))) === 'conflict') return false;
  return true;
}

function parseCatalogEntry(path: string, data: Uint8Array): CatalogEntry {
  const report: Report = { problems: [], originOf: () => path };
  const entry = readSetting(ENTRY, parseJsonZnode(path, data), { key: '', report });
  if (entry === undefined || report.problems.length > 0) throw new ConfigError(report.problems);
  const { prefix, ...rest } = entry;
  return withRealNames(prefix === null ? rest : entry);
}

async function readChildren(znodes: CatalogReader, parent: string, names: readonly string[]) {
  const found = [];
  for (let at = 0; at < names.length; at += AT_ONCE) {
    const paths = names.slice(at, at + AT_ONCE).map((name) => `${parent}/${name}`);
    const values = await znodes.readMany(paths);
    found.push(...paths.flatMap((path, index) => (values[index] == null ? [] : { path, ...values[index] })));
  }
  return found;
}
