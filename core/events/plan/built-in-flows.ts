/**
 * The `flow` of the built-in operators and handlers. It is here, and not in their definitions, because `events move` and a process
 * without pipelines need a configuration's topics, and load no operator. So these functions take options that nobody has checked.
 */

import { propertiesOf } from '../../kit/properties.ts';
import type { StepFlow, StepOutput } from './step-flow.ts';

type Options = Readonly<Record<string, unknown>>;

export const BUILT_IN_FLOWS = new Map<string, (options: Options) => StepFlow>([
  ['dedupe', ({ by }) => ({ stateBy: textsIn(by) })],
  ['filter', ({ otherwise }) => ({ outputs: outputs(otherwise, 'otherwise', 'filtered') })],
  ['forward', ({ topic }) => ({ outputs: outputs(topic, 'topic', 'all') })],
  ['join', discarding],
  ['lookup', (options) => ({ ...discarding(options), passesAll: true })],
  ['map', () => ({ passesAll: true, reshapes: true })],
  ['route', routing],
  ['split', () => ({ reshapes: true })],
  ['tee', copying],
  ['window', discarding],
]);

function discarding({ by, discarded, late }: Options): StepFlow {
  return {
    stateBy: textsIn(by),
    outputs: [...outputs(discarded, 'discarded', 'discarded'), ...outputs(late, 'late', 'discarded')],
  };
}

function routing({ rules, otherwise }: Options): StepFlow {
  const ofRules = [rules].flat().flatMap((rule, index) => outputs(propertiesOf(rule).to, `rules[${index}].to`, 'some'));
  return { outputs: [...ofRules, ...outputs(otherwise, 'otherwise', 'some')] };
}

function copying({ to, where, pass }: Options): StepFlow {
  return { outputs: outputs(to, 'to', where === undefined ? 'all' : 'some'), passesAll: pass !== false };
}

function outputs(topics: unknown, option: string, gets: StepOutput['gets']): readonly StepOutput[] {
  return textsIn(topics).map((topic) => ({ topic, option, gets }));
}

function textsIn(value: unknown): readonly string[] {
  return [value].flat().filter((one) => typeof one === 'string');
}
