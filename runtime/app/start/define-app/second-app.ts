/** Decides whether another evaluation of `defineApp` replaces the running one, and which pipelines that would leave without a handler. */

import { isProduction } from '../../../kit/production.ts';
import { hasPipelines, type Start } from '../join/succession.ts';
import type { Definition } from './definition.ts';

type Evaluation = Start & { readonly definition: Definition };

/** @param latest  the newest definition that runs, or is about to */
export function compareApps(
  next: Evaluation,
  inForce: Evaluation,
  latest: Definition,
): { readonly takesOver: boolean; readonly lost: readonly string[] } {
  const { options, number } = next.definition;
  const isNewer = number >= latest.number;
  if (!hasPipelines(inForce)) {
    // A second call that says nothing of tables only makes calls.
    const losesTables = hasTables(inForce) && !hasTables(next) && options.tables === undefined;
    const isEdit = isNewer && !isProduction() && latest === inForce.definition && !losesTables;
    return { takesOver: hasPipelines(next) || (hasTables(next) && !hasTables(inForce)) || isEdit, lost: [] };
  }
  const isEmptied = options.handlers?.length === 0 && options.pipelines !== false && !isProduction();
  if (!hasPipelines(next) && !isEmptied) return { takesOver: false, lost: [] };
  if (!isNewer) return { takesOver: false, lost: missingIn(inForce, next) };
  return { takesOver: !isProduction() || outlineOf(next) !== outlineOf(inForce), lost: missingIn(next, inForce) };
}

/** The pipelines that `other` runs, and that `app` neither has nor has renamed. */
export function missingIn(app: Start, other: Start): readonly string[] {
  const known = app.loaded.config.pipelines.flatMap(({ name, formerNames }) => [name, ...formerNames]);
  const names = hasPipelines(other) ? other.loaded.config.pipelines.map(({ name }) => name) : [];
  return names.filter((name) => !known.includes(name));
}

export function outlineOf({ loaded }: Start): string {
  const { pipelines, tables = {} } = loaded.config;
  return JSON.stringify([pipelines.map(({ name, topic }) => [name, topic]), Object.keys(tables)]);
}

function hasTables({ loaded }: Start): boolean {
  return loaded.config.tables !== undefined;
}
