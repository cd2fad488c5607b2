/** Completes and checks the section `tables`. What needs SQLite or a running topic is checked in runtime/tables. */

import { readFileSync } from 'node:fs';
import { extname, resolve } from 'node:path';
import { EMPTY_REGISTRY } from '../../../core/events/registry/registry-state.ts';
import { type Columns, columnsIn } from '../../../core/events/tables/schema-columns.ts';
import type { TableSettings } from '../../../core/events/tables/settings.ts';
import { CHOOSE_ROWS, type Report, repeatedIn, specOf, type TableSpec } from '../../../core/events/tables/spec.ts';
import { needsAllKeys } from '../../../core/events/tables/topic-position.ts';
import type { ConfigProblem } from '../../../core/kit/errors.ts';
import { parseJsonConfig } from '../../../core/kit/json-text.ts';
import { decodeText } from '../../../core/kit/saved-text.ts';
import { splitTableName } from '../../../core/kit/table-names.ts';
import type { Config } from '../../pipelines/base/config/pipeline-config.ts';
import { retentionIn } from './topics.ts';

type Flow = Pick<Config, 'ensemble' | 'topics' | 'pipelines' | 'schemas'>;

interface Place {
  readonly origin: string;
  readonly directory: string;
  readonly problems: ConfigProblem[];
}

export async function completeTables(
  given: Readonly<Record<string, TableSettings>>,
  flow: Flow,
  { origin, directory, problems }: Place,
): Promise<Pick<Config, 'tables'>> {
  const tables: (readonly [string, TableSettings])[] = [];
  for (const [name, written] of Object.entries(given)) {
    const report: Report = (key, expected, found) =>
      void problems.push({ origin, key: `tables.${name}.${key}`, expected, found });
    const schema = written.rows === undefined ? undefined : flow.schemas[written.from ?? name];
    const columns = written.columns ?? (await columnsOfSchema(schema, directory));
    if (columns === undefined)
      report(
        'columns',
        'the types of the columns, such as { "total": "integer" }, because no schema gives them',
        'nothing',
      );
    const settings = { ...written, columns: columns ?? {} };
    const spec = specOf(name, settings, report);
    if (written.rows !== undefined || written.from !== undefined) checkSource(spec, flow, report);
    tables.push([name, settings]);
  }
  const twice = repeatedIn(tables.flatMap(([name, { summaries = {} }]) => [name, ...Object.keys(summaries)]));
  if (twice !== undefined)
    problems.push({ origin, key: 'tables', expected: 'a name of its own for each table and summary', found: twice });
  return tables.length === 0 ? {} : { tables: Object.fromEntries(tables) };
}

/** A file that cannot be read is the schema's own problem. A registry gives no columns: its schemas change while the table runs. */
async function columnsOfSchema(
  config: Flow['schemas'][string] | undefined,
  directory: string,
): Promise<Columns | undefined> {
  if (typeof config?.schema !== 'string') return columnsIn(config?.schema);
  try {
    const schema = decodeText(readFileSync(resolve(directory, config.schema)));
    if (extname(config.schema).toLowerCase() !== '.proto') return columnsIn(parseJsonConfig(schema));
    const { candidateOf } = await import('../../events/registry/schema-registry.ts');
    const { parsed } = await candidateOf(EMPTY_REGISTRY, { schemaType: 'PROTOBUF', schema, references: [] });
    return columnsIn(parsed.outlineOf?.(config.message ?? null));
  } catch {
    return undefined;
  }
}

function checkSource({ kind, source }: TableSpec, { ensemble, topics, pipelines }: Flow, report: Report): void {
  if (kind === 'state' || kind === 'history') {
    // A web process, or a pool with other handlers, may share the definition.
    if (pipelines.length === 0 || ensemble.connect !== null) return;
    const [pipeline] = splitTableName(source);
    if (!pipelines.some(({ name }) => name === pipeline))
      report('from', `the name of a pipeline. For a topic, set rows to ${CHOOSE_ROWS}`, source);
    return;
  }
  const propagator = topics[source]?.propagator;
  if (propagator?.use === 'memory')
    report('from', 'a topic that keeps its events, with the propagator log or kafka', `${source}, which is in memory`);
  const retention = kind === 'latest' && propagator !== undefined ? retentionIn(propagator) : undefined;
  if (retention !== undefined) report('rows', `"all", or ${needsAllKeys(source)}`, `"latest" with ${retention}`);
}
