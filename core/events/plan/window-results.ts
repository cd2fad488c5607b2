/**
 * Finds a window that would count the results of another pipeline's window wrongly: it gets its early or amended results through no
 * filter, or it splits its windows. A start refuses it. order-warnings.ts has the cases in which both are operators of the rc file.
 */

import { isoTime } from '../../kit/iso-time.ts';
import { flowOf, type PipelineShape } from './config-shape.ts';
import type { ResultFlow } from './step-flow.ts';

export interface ResultWarning {
  readonly code: 'early-input' | 'window-time';
  readonly key: string;
  readonly message: string;
  readonly isSure: true;
}

const ADVICE =
  'Give it the values themselves, or put a filter between the two windows that passes only the results with final and without revision';

export function resultWarnings(pipelines: readonly PipelineShape[]): readonly ResultWarning[] {
  return pipelines.flatMap((reader, index) => {
    const warning = (code: ResultWarning['code']) => (message: string) =>
      ({ code, key: `pipelines[${index}]`, message, isSure: true }) as const;
    return [
      ...repeatsIn(reader, pipelines).map(warning('early-input')),
      ...splitsIn(reader, pipelines).map(warning('window-time')),
    ];
  });
}

function repeatsIn(reader: PipelineShape, pipelines: readonly PipelineShape[]): readonly string[] {
  return [...new Set(resultsOf(reader).counts)].flatMap((topic) => {
    const writer = repeaterOf(topic, pipelines);
    if (writer === undefined || ![reader, writer].some(isStream)) return [];
    return `a window of pipeline ${reader.name} would count the early or amended results that pipeline ${writer.name} sends to topic ${topic} several times. ${ADVICE}`;
  });
}

function splitsIn(reader: PipelineShape, pipelines: readonly PipelineShape[]): readonly string[] {
  return resultsOf(reader).divides.flatMap(({ topic, boundsMs }) =>
    pipelines.flatMap((writer) => {
      const ends = resultsOf(writer).writes.flatMap((write) => (write.topic === topic ? write.ends : []));
      const boundMs = boundsMs.find((ms) => ends.some(({ periodMs, phasesMs }) => !phasesMs.includes(ms % periodMs)));
      return boundMs === undefined
        ? []
        : splitText(`a window of pipeline ${reader.name}`, `pipeline ${writer.name}`, boundMs);
    }),
  );
}

export function splitText(outer: string, inner: string, boundMs: number): string {
  const problem = `${outer} has a bound at ${isoTime(boundMs)}, inside a window of ${inner}, whose result would count whole on one side`;
  return `${problem}. Give it the values themselves, or let the earlier windows end at each of its bounds: those of 15 minutes fit the days of every zone`;
}

/** The pipeline whose repeated results all reach this topic. */
function repeaterOf(topic: string, pipelines: readonly PipelineShape[]): PipelineShape | undefined {
  const topics = new Set([topic]);
  for (const one of topics)
    for (const pipeline of pipelines)
      for (const { repeats, from } of resultsOf(pipeline).writes.filter((write) => write.topic === one)) {
        if (repeats) return pipeline;
        for (const input of from) topics.add(input);
      }
  return undefined;
}

function isStream({ operators }: PipelineShape): boolean {
  return operators.some((step) => flowOf(step).results !== undefined);
}

function resultsOf({ topic, operators, to, handler }: PipelineShape): ResultFlow {
  const flows = operators.map(flowOf);
  const declared = flows.find(({ results }) => results !== undefined)?.results;
  if (declared !== undefined) return declared;
  const [first, last] = [flows.find(({ passesAll }) => !passesAll), flows.findLast(({ passesAll }) => !passesAll)];
  const write = { topic: to ?? '', repeats: last?.isEarly === true, from: last === undefined ? [topic] : [], ends: [] };
  return { writes: to === null || handler !== null ? [] : [write], counts: first?.addsUp ? [topic] : [], divides: [] };
}
