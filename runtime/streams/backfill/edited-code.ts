/**
 * Says in the log which tables have other code than at the last start. An edited function applies only from then on, because it may be
 * meant so. A changed constant changes no function's text, so this goes by the stream's whole module.
 */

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
  const now = {
    digest: await moduleDigestOf(checked, seams.clock),
    tables: keptTablesOf(checked).map((one) => one.name),
  };
  const { digest, tables } = propertiesOf(jsonIn((await znodes.read(path))?.data ?? null));
  if (digest === now.digest) return;
  const older = Array.isArray(tables) ? now.tables.filter((table) => tables.includes(table)) : [];
  if (older.length > 0) seams.log.info(`${name}: ${editedText(older.map((table) => tableNameOf(name, table)))}`);
  await updateJson({ znodes, path, time: seams, signal }, () => now);
}
