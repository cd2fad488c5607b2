/**
 * Finds two streams that give the same ids to their events in one topic, if something drops a repeated id there. A start refuses them:
 * nothing shows whether their filters can both accept an event, and a lost event would leave no trace.
 */

import { type FlowShape, fieldOf, flowOf, isReader, type PipelineShape, topicsOf } from './config-shape.ts';

export interface IdWarning {
  readonly code: 'same-ids';
  readonly key: string;
  readonly message: string;
  readonly isSure: true;
}

export function idWarnings(flow: FlowShape): readonly IdWarning[] {
  const { pipelines } = flow;
  const topics = new Set(pipelines.flatMap(writesOf).map(({ topic }) => topic));
  return [...topics].flatMap((topic) => {
    const pairs = pairsIn(topic, pipelines);
    const dropper = pairs.length === 0 ? null : dropperOf(topic, flow);
    if (dropper === null) return [];
    return pairs.map(([first, second]): IdWarning => {
      const problem = `pipelines ${first.name} and ${second.name} derive the same ids from the same events, and write them to topic ${topic}`;
      const advice = 'Set the option id of to in one of them, to a function that returns other ids';
      const message = `${problem}. If both write for one event, ${dropper} drops the second as a duplicate. ${advice}`;
      return { code: 'same-ids', key: `pipelines[${pipelines.indexOf(second)}]`, message, isSure: true };
    });
  });
}

function writesOf({ operators }: PipelineShape) {
  return operators.flatMap((step) => flowOf(step).ids?.writes ?? []);
}

function pairsIn(
  topic: string,
  pipelines: readonly PipelineShape[],
): readonly (readonly [PipelineShape, PipelineShape])[] {
  const writers = pipelines
    .map((pipeline) => ({ pipeline, ids: idsIn(topic, pipeline, pipelines) }))
    .filter(({ ids }) => ids.length > 0);
  return writers.flatMap((first, at) =>
    writers
      .slice(at + 1)
      .filter(({ ids }) => ids.some((id) => first.ids.includes(id)))
      .map((second) => [first.pipeline, second.pipeline] as const),
  );
}

/** The ids that a pipeline writes to a topic, each as the topic of an earlier event, and the suffixes that follow that event's id. */
function idsIn(topic: string, writer: PipelineShape, pipelines: readonly PipelineShape[]): readonly string[] {
  const others = pipelines.filter((one) => one !== writer);
  return writesOf(writer)
    .filter((one) => one.topic === topic)
    .flatMap(({ from, suffixes }) => {
      const earlier = [`${from} `, ...others.flatMap((other) => idsIn(from, other, others))];
      return earlier.map((id) => id + suffixes);
    });
}

/** Null if nothing drops a repeated id. */
function dropperOf(topic: string, flow: FlowShape): string | null {
  if (Number(fieldOf(topicsOf(flow).get(topic)?.options, 'dedupeMs')) > 0) return 'its dedupeMs';
  const reader = flow.pipelines.find((pipeline) => {
    const flows = [...pipeline.operators, pipeline.handler].map(flowOf);
    const readsIt = isReader(pipeline) && pipeline.topic === topic;
    const deduped = flows.flatMap(({ ids, skipsRepeats }) => (skipsRepeats ? null : (ids?.dedupes ?? [])));
    return deduped.includes(topic) || (readsIt && deduped.includes(null));
  });
  return reader === undefined ? null : `pipeline ${reader.name}`;
}
