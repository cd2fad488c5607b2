/** The defaults that apps, jobs and workflows have in place of a setting's own. They are read from real ones, so they cannot go stale. */

import { isDeepStrictEqual } from 'node:util';
import { defineJob, defineWorkflow } from 'threadkeeper/workflow';
import { EVENT_RETRY_SETTINGS } from '../../core/events/scheduling/poison.ts';
import type { Plugin } from '../../core/hooks/define.ts';
import { HookTable } from '../../core/hooks/plugin-hooks.ts';
import type { Field, Fields } from '../../core/kit/fields.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { taskOf } from '../../plugins/runs/attempts.ts';
import { loadConfig } from '../../runtime/app/config/load.ts';
import { adjustFor } from '../../runtime/app/start/define-app/app-config.ts';
import { ENSEMBLE_SETTINGS } from '../../runtime/ensemble/replica/ensemble-config.ts';
import { HANDLER_SETTINGS, TOPIC_SETTINGS } from '../../runtime/pipelines/base/config/pipeline-config.ts';
import { hostOn } from '../support/plugin-host.ts';

export interface OwnDefault {
  readonly field: Field<unknown>;
  /** Such as `in an app`. */
  readonly where: string;
  readonly value: unknown;
}

export const OWN_DEFAULTS: readonly OwnDefault[] = [
  ...(await defaultsOfApp()),
  ...defaultsOfDefinition('for a job', defineJob({ name: 'job', run: () => null })),
  ...defaultsOfDefinition('for a workflow', defineWorkflow({ name: 'workflow', version: 1, run: async () => null })),
  ...differing('for a job or a step', EVENT_RETRY_SETTINGS, taskOf({}, {}).retry),
];

async function defaultsOfApp(): Promise<readonly OwnDefault[]> {
  // This folder has no data directory, whose replicas an app would keep.
  const options = { inline: {}, env: {}, cwd: import.meta.dirname };
  const handlers = [{ name: 'orders', topic: 'orders', use: './orders.js' }];
  const adjust = adjustFor({ handlers, plugins: [] }, await loadConfig(options));
  const { ensemble, pipelines } = propertiesOf(adjust({}));
  const { use: _, ...handler } = propertiesOf(propertiesOf([pipelines].flat()[0]).handler);
  return [
    ...differing('in an app', ENSEMBLE_SETTINGS, ensemble),
    ...differing("for an app's worker threads", HANDLER_SETTINGS, handler),
  ];
}

function defaultsOfDefinition(where: string, plugin: Plugin): readonly OwnDefault[] {
  const hooks = new HookTable((error) => {
    throw error;
  });
  plugin.apply(hostOn(hooks, plugin.name));
  const recipe = hooks.handler.recipeOf(plugin.name);
  return [
    ...differing(where, HANDLER_SETTINGS, { ...recipe?.defaults, concurrency: recipe?.concurrency }),
    ...differing(where, TOPIC_SETTINGS, { keepHandledMs: recipe?.keepHandledMs }),
  ];
}

function differing(where: string, settings: Fields, values: unknown): readonly OwnDefault[] {
  return Object.entries(settings)
    .map(([name, field]) => ({ field, where, value: propertiesOf(values)[name] }))
    .filter(({ field, value }) => value !== undefined && !isDeepStrictEqual(value, field.otherwise?.value));
}
