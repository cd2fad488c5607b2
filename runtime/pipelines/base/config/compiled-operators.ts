/** Compiles the operators of an rc file into steps (plugins/streams/rc). That code loads only for a pipeline that needs it. */

import type { Operator } from '../../../../core/hooks/operator.ts';
import type { Generator } from '../../../../core/hooks/steps.ts';
import { type ConfigProblem, messageOf } from '../../../../core/kit/errors.ts';
import { builtInUrl } from '../plugins/built-in.ts';
import type { CheckedStep } from './checked-step.ts';
import { writtenTopicOf } from './merged-operators.ts';
import type { PipelineConfig } from './pipeline-config.ts';

type Listed = readonly CheckedStep<Operator>[];

/** What the compiled steps depend on, beside the operators. */
export interface OperatorsPlace {
  readonly pipeline: string;
  readonly topic: string;
  readonly hasTaker: boolean;
}

export function placeOfOperators({ name, topic, generator, to, handler }: PipelineConfig): OperatorsPlace {
  return { pipeline: name, topic: writtenTopicOf({ topic, generator }), hasTaker: to !== null || handler !== null };
}

/** A user's own operator may have the name of a built-in one. */
export function isBuiltInOperator({ name, source }: CheckedStep<Operator>): boolean {
  return source !== undefined && source.url === builtInUrl('operator', name);
}

/** @returns the operators as they run @throws TypeError for tables that cannot work */
export async function compile(listed: Listed, place: OperatorsPlace): Promise<Listed> {
  if (!listed.some((one) => (one.name === 'keep' || one.name === 'groupBy') && isBuiltInOperator(one))) return listed;
  const { withTables } = await import('../../../../plugins/streams/rc/tables.ts');
  return withTables(described(listed), place);
}

export async function compiledOperators(
  listed: Listed,
  config: PipelineConfig,
  { origin, key }: Pick<ConfigProblem, 'origin' | 'key'>,
  problems: ConfigProblem[],
): Promise<Listed> {
  try {
    return await compile(listed, placeOfOperators(config));
  } catch (error) {
    const expected = 'operators that give right tables';
    problems.push({ origin, key: `${key}.operators`, expected, found: `that ${messageOf(error)}` });
    return listed;
  }
}

/** The generator that merges the partitions for these operators. Unlike the user's `merge`, it stores no copies. */
export async function withOrderFor(
  merge: CheckedStep<Generator>,
  listed: Listed,
  config: PipelineConfig,
): Promise<CheckedStep<Generator>> {
  const { orderedPartitions } = await import('../../../../plugins/streams/rc/inputs.ts');
  const recipe = orderedPartitions(placeOfOperators(config).topic, described(listed));
  return { ...merge, recipe, flow: recipe.flow?.(undefined) };
}

function described(listed: Listed) {
  return listed.map((one, position) => ({ ...one, position, isBuiltIn: isBuiltInOperator(one) }));
}
