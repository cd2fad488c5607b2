/** What the check of a configuration makes of a generator, an operator, a handler or a propagator. */

import type { StepFlow } from '../../../../core/events/plan/step-flow.ts';
import type { StepRecipe } from '../../../../core/hooks/steps.ts';
import type { PluginSource } from '../plugins/plugin-code.ts';

/** A step that can be created: its plugin, its recipe, its validated options. */
export interface CheckedStep<Step> {
  readonly name: string;
  readonly plugin: string;
  readonly recipe: StepRecipe<Step>;
  readonly options: unknown;
  /** Its options before the schema has read them, for a thread that checks them itself. */
  readonly givenOptions?: unknown;
  readonly flow?: StepFlow | undefined;
  readonly source?: PluginSource | undefined;
  /** For an operator: see `OperatorLink`. */
  readonly position?: number | undefined;
}
