/**
 * Says in the log which tables have other code than at the last start. An edited function applies only from then on, because it may be
 * meant so. A changed constant changes no function's text, so this goes by the stream's whole module.
 */

import { addedParts } from '../../../core/events/backfill/added-tables.ts';
import { tablesIn } from '../../../core/events/backfill/branch.ts';
import { editedText } from '../../../core/events/plan/step-changes.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { tableNameOf } from '../../../core/kit/table-names.ts';
import { jsonIn, updateJson } from '../../events/shared/znodes.ts';
import { type CheckedPipeline, keptTablesOf } from '../../pipelines/base/config/check-pipelines.ts';
import { moduleDigestOf } from '../../pipelines/base/config/step-facts.ts';
import type { PipelineServices } from '../../pipelines/lifecycle/make-pipeline.ts';

export async function reportEditedCode(checked: CheckedPipeline, services: PipelineServices): Promise<void> {
  const { znodes, seams, draining: signal } = services;
  const { name, storedName } = checked.config;
  const path = `/threadkeeper/pipelines/${storedName}/module`;
  // Always as merged, because that alone changes no table.
  const recipe = checked.operators[0]?.recipe.backfill?.(true);
  const now = {
    digest: await moduleDigestOf(checked, seams.clock),
    tables: keptTablesOf(checked).map((one) => one.name),
    list: recipe?.listIn({ stored: undefined, hasHadEvents: false }, 0),
  };
  const { digest, tables, list } = propertiesOf(jsonIn((await znodes.read(path))?.data ?? null));
  if (digest === now.digest) return;
  const next = recipe?.listIn({ stored: list, hasHadEvents: true }, 0);
  const parts = recipe !== undefined && typeof next === 'object' ? addedParts(recipe.graph, [next]) : [];
  // Those get the new code's past anyway.
  const due = parts.flatMap(({ branch }) => tablesIn(branch.stored));
  const older = now.tables.filter((table) => Array.isArray(tables) && tables.includes(table) && !due.includes(table));
  if (older.length > 0) seams.log.info(`${name}: ${editedText(older.map((table) => tableNameOf(name, table)))}`);
  await updateJson({ znodes, path, time: seams, signal }, () => now);
}
