/** What the hold needs to know of a pipeline's loaded steps: what they do with types, and whether their code is still the same. */

import { pathToFileURL } from 'node:url';
import { BUILT_IN_TYPES, type StepTypes, type TypeFlow } from '../../../../core/events/plan/type-flows.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { builtInUrl } from '../plugins/built-in.ts';
import { codeFiles, digestsFrom, type PluginSource } from '../plugins/plugin-code.ts';
import { digestOf, programFiles } from '../plugins/source-files.ts';
import type { CheckedPipeline, CheckedStep } from './check-pipelines.ts';

type LoadedStep = Pick<CheckedStep<unknown>, 'name' | 'options' | 'flow' | 'source'>;

export function typeFlowOf({ config, operators, handler }: CheckedPipeline): TypeFlow {
  const last = handler === null ? [] : [typesOf('handler', handler.step)];
  return { steps: [...operators.map((step) => typesOf('operator', step)), ...last], to: config.to };
}

function typesOf(kind: 'operator' | 'handler', step: LoadedStep): StepTypes | null {
  // A user's own step may have the name of a built-in one.
  if (!isBuiltIn(kind, step)) return step.flow?.types ?? null;
  return BUILT_IN_TYPES.get(step.name)?.(propertiesOf(step.options)) ?? null;
}

function isBuiltIn(kind: 'operator' | 'handler', { name, source }: LoadedStep): boolean {
  return source !== undefined && source.url === builtInUrl(kind, name);
}

/** It changes with the code and the options of the operators and the handler, but not with their folder. It may read files. */
export function codeDigestOf({ config, operators, handler }: CheckedPipeline): string {
  const code = [
    ...operators.map((step) => (isBuiltIn('operator', step) ? [] : codeOf(step.source))),
    handler === null || isBuiltIn('handler', handler.step) ? [] : codeOf(handler.step.source),
  ];
  const settings = [...config.operators, config.handler].map((step) => [step?.use, textOf(step?.options)]);
  return digestOf(JSON.stringify([code, settings]));
}

function codeOf(source: PluginSource | undefined): readonly string[] {
  if (source === undefined) return [];
  const { code, inline, url } = source;
  if (code !== undefined) return Array.from(code.files.values(), digestOf).sort();
  if (inline === undefined) return filesFrom(url);
  const functions = (inline.functions ?? []).map(String);
  const { handlerFile: file } = inline;
  if (file !== undefined)
    return [...functions, ...filesFrom(file.startsWith('file:') ? file : pathToFileURL(file).href)];
  // Nothing says which module has defined it, or what its functions call.
  return [...functions, ...programDigests(), ...[...codeFiles().values()].sort()];
}

let ofProgram: readonly string[] | undefined;

function programDigests(): readonly string[] {
  ofProgram ??= programFiles().flatMap((path) => filesFrom(pathToFileURL(path).href));
  return ofProgram;
}

function filesFrom(url: string): readonly string[] {
  return digestsFrom(url)
    .map(([, digest]) => digest)
    .sort();
}

function textOf(options: unknown): string {
  try {
    return JSON.stringify([options], (_, value) => (typeof value === 'function' ? String(value) : value));
  } catch {
    return ''; // It has a cycle or a BigInt, so a program has made it, and that program's code counts.
  }
}
