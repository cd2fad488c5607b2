import type { PipelineShape, StepShape } from '../../../../../core/events/plan/config-shape.ts';
import { flowWarnings } from '../../../../../core/events/plan/config-warnings.ts';
import { callsOf } from '../../../../../plugins/streams/builder.ts';
import { graphOf } from '../../../../../plugins/streams/graph.ts';
import { idFlowOf } from '../../../../../plugins/streams/ids.ts';
import type { From } from '../../../../../plugins/streams/index.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/plan/id-warnings');

function pipeline(name: string, topic: string, operator: StepShape): PipelineShape {
  const propagator = { use: 'log', options: {} };
  const limits = { inFlightMax: 1, overflow: 'wait', overflowMax: 1, handling: { deadLetter: null } };
  return { name, topic, propagator, operators: [operator], generator: null, handler: null, to: null, ...limits };
}

function defined(name: string, build: (from: From) => unknown): PipelineShape {
  const { nodes, inputs } = graphOf(callsOf(build));
  return pipeline(name, inputs[0] ?? '', { use: name, options: {}, flow: { ids: idFlowOf(nodes) } });
}

const first = defined('first', (from) => from('in').map(String).to('out'));
const copy = defined('second', (from) => from('in').to('out'));
const deduping = defined('reader', (from) => from('out').dedupe().keep());
const second = (build: (from: From) => unknown) => [defined('second', build), deduping];
const SECOND = { tumbling: { sizeMs: 1000 } };

const CASES: readonly (readonly [title: string, others: readonly PipelineShape[], isRefused: boolean])[] = [
  ['a definition drops duplicates there', [copy, deduping], true],
  ['the operator dedupe does', [copy, pipeline('reader', 'out', { use: 'dedupe', options: {} })], true],
  [
    'one gets the ids through a third definition',
    [...second((from) => from('between').to('out')), defined('third', (from) => from('in').to('between'))],
    true,
  ],
  ['nothing drops duplicates', [copy], false],
  ['dedupe goes by the values', [copy, defined('reader', (from) => from('out').dedupe({ by: String }).keep())], false],
  ['they read different topics', second((from) => from('other').to('out')), false],
  ['one has the option id', second((from) => from('in').to('out', { id: String })), false],
  ['one merges', second((from) => from('in').merge(from('other')).to('out')), false],
  ['one writes the results of a window', second((from) => from('in').window(SECOND).aggregate({}).to('out')), false],
];

for (const [title, others, isRefused] of CASES) {
  t(`two definitions that write to one topic are ${isRefused ? 'refused' : 'accepted'} if ${title}`, () => {
    const found = flowWarnings([first, ...others]).filter(({ code }) => code === 'same-ids');
    assert.equal(
      found.map(
        ({ message, isSure }) =>
          isSure && /first and second .* topic out.* pipeline reader drops .* option id/.test(message),
      ),
      isRefused ? [true] : [],
    );
  });
}

t.run();
